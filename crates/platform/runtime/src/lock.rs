//! Handling of locks poisoned by a panic.
//!
//! A thread that panics while it holds a lock can leave inconsistent state behind. The standard
//! library then marks the lock as poisoned. A panic in the task of a connection or request is only
//! logged, so the process would continue with that state. There are three cases:
//!
//! | state | after a panic |
//! |---|---|
//! | the log and role of a partition | the broker closes the partition until it restarts |
//! | leaders, committed records, stored data | [`abort_if_poisoned`] ends the process |
//! | metrics, caches, hints: any value is valid or soon replaced | it stays in use |

use std::sync::LockResult;

/// Returns the lock guard, or aborts the process if a thread panicked while holding the lock. After
/// a restart, the process reloads its state from disk or from other nodes.
pub fn abort_if_poisoned<G>(locked: LockResult<G>) -> G {
    match locked {
        Ok(guard) => guard,
        Err(_) => {
            tracing::error!(
                event = "lock.poisoned",
                "a thread panicked while it changed shared state; the process exits because the state may \
                 be inconsistent"
            );
            crate::telemetry::finish();
            // Abort rather than `exit`, which would run destructors that could persist inconsistent
            // state.
            std::process::abort()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        process::Command,
        sync::{Arc, Mutex},
        thread,
    };

    use super::*;

    /// The environment variable that marks the child process.
    const CHILD: &str = "DMQ_TEST_POISONED_LOCK";

    #[test]
    fn the_process_exits_if_a_lock_is_poisoned() {
        if std::env::var_os(CHILD).is_none() {
            let name = "lock::tests::the_process_exits_if_a_lock_is_poisoned";
            let mut child = Command::new(std::env::current_exe().unwrap());
            let ended = child.args(["--exact", name, "--nocapture"]).env(CHILD, "1").output().unwrap();
            let printed = String::from_utf8_lossy(&ended.stdout);
            assert!(!ended.status.success() && !printed.contains("still running"), "{ended:?}");
            return;
        }
        let state = Arc::new(Mutex::new((1, 1)));
        *abort_if_poisoned(state.lock()) = (2, 2);
        let shared = Arc::clone(&state);
        let panicked = thread::spawn(move || {
            let mut state = shared.lock().unwrap();
            state.0 = 3;
            panic!("between two changes");
        });
        assert!(panicked.join().is_err());
        let inconsistent = *abort_if_poisoned(state.lock());
        println!("still running with {inconsistent:?}");
    }
}

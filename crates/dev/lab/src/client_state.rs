//! [`ClientState`]: the state that the clients of a job queue or a share group have in common.

use std::{
    fmt,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU8, Ordering},
    },
    time::Duration,
};

use drill::DEADLINE;
use tokio::time::{Instant, sleep};

use crate::rest_client::RestClient;

/// Pause between two checks of the remaining work.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The phases of a workload.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum Phase {
    /// Producers add work. Workers fail and crash at random.
    Disturbed,
    /// Producers stop. Workers finish all work that can be finished.
    Draining,
    /// All clients stop.
    Ended,
}

/// The state of a workload on the queue or group `T`, with a history of type `H`.
pub(crate) struct ClientState<T, H> {
    pub(crate) rest: RestClient,
    pub(crate) target: T,
    phase: AtomicU8,
    history: Mutex<H>,
    /// Errors that a retry cannot resolve.
    errors: Mutex<Vec<String>>,
}

impl<T, H: Default> ClientState<T, H> {
    pub(crate) fn new(rest: RestClient, target: T) -> Self {
        let phase = AtomicU8::new(Phase::Disturbed as u8);
        Self { rest, target, phase, history: Mutex::default(), errors: Mutex::default() }
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, H> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn errors(&self) -> MutexGuard<'_, Vec<String>> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.phase.load(Ordering::Relaxed) >= Phase::Draining as u8
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.phase.load(Ordering::Relaxed) >= Phase::Ended as u8
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }

    /// Records an error of a client.
    pub(crate) fn report(&self, client: &str, error: &impl fmt::Display) {
        self.errors().push(format!("{client}: {error}"));
    }

    /// Removes and returns the history and the errors.
    pub(crate) fn take_results(&self) -> (H, Vec<String>) {
        (std::mem::take(&mut *self.history()), std::mem::take(&mut *self.errors()))
    }
}

/// Waits until no work is left, or until the backlog has not shrunk for a long time. The history
/// checker then reports the remaining work.
///
/// # Errors
/// Returns an error if `count_left` fails.
pub(crate) async fn wait_until_drained<E, F>(mut count_left: impl FnMut() -> F) -> Result<(), E>
where
    F: Future<Output = Result<usize, E>>,
{
    let mut fewest = usize::MAX;
    let mut last_progress = Instant::now();
    loop {
        let left = count_left().await?;
        if left < fewest {
            (fewest, last_progress) = (left, Instant::now());
        }
        if left == 0 || last_progress.elapsed() >= DEADLINE {
            return Ok(());
        }
        sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the duration of a wait, if these amounts are left one after the other. The last one
    /// remains.
    async fn measure_wait(amounts: &[usize]) -> Duration {
        let begun = Instant::now();
        let mut checks = 0;
        let count_left = || {
            let left = amounts[checks.min(amounts.len() - 1)];
            checks += 1;
            std::future::ready(Ok::<_, String>(left))
        };
        wait_until_drained(count_left).await.unwrap();
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_without_work_or_without_progress() {
        assert_eq!(measure_wait(&[0]).await, Duration::ZERO);
        // The clock of tokio has a resolution of 1 ms.
        let finished = measure_wait(&[2, 2, 1, 0]).await;
        assert!(finished >= 3 * CHECK_INTERVAL && finished < 4 * CHECK_INTERVAL, "{finished:?}");
        let stuck = measure_wait(&[3, 2, 1]).await;
        assert!(stuck >= DEADLINE + 2 * CHECK_INTERVAL && stuck < 2 * DEADLINE, "{stuck:?}");
        assert_eq!(wait_until_drained(|| std::future::ready(Err("refused"))).await, Err("refused"));
    }
}

//! Waits for a condition with a deadline. The error says what is still missing.

use std::{fmt::Display, time::Duration};

use thiserror::Error;
use tokio::time::Instant;

/// Shortest and longest pause between two checks.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Returns the pause before the next check, given the time waited so far. The pause grows over
/// time, because checks consume CPU. As a result, measured times are overestimated by at most 5% or
/// 5 ms.
pub(crate) fn pause_after(waited: Duration) -> Duration {
    (waited / 20).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// The condition was not met in time.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what}: not within {} ms; last: {last}", .deadline.as_millis())]
pub struct WaitError {
    /// The condition.
    pub what: String,
    /// The time limit.
    pub deadline: Duration,
    /// The result of the last check.
    pub last: String,
}

/// Repeats `check` until it returns a value. The errors from `check` describe what is still
/// missing. A check that hangs is canceled at the deadline.
///
/// # Errors
/// Returns an error if all checks fail until `deadline`.
pub async fn wait_for<T, E: Display>(
    what: &str,
    deadline: Duration,
    mut check: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, WaitError> {
    let begun = Instant::now();
    let until = begun + deadline;
    let mut last = "no check was completed".to_owned();
    loop {
        let left = until.saturating_duration_since(Instant::now());
        match tokio::time::timeout(left, check()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(missing)) => last = missing.to_string(),
            Err(_) => return Err(WaitError { what: what.to_owned(), deadline, last }),
        }
        if Instant::now() >= until {
            return Err(WaitError { what: what.to_owned(), deadline, last });
        }
        tokio::time::sleep(pause_after(begun.elapsed())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_error_contains_the_last_check() {
        let mut checks = 0;
        let error = wait_for("a hundred checks", Duration::from_millis(15), async || {
            checks += 1;
            if checks < 100 { Err(format!("check {checks}")) } else { Ok(()) }
        });
        let error = error.await.unwrap_err();
        assert!(error.to_string().starts_with("a hundred checks: not within 15 ms; last: check "), "{error}");
        let hangs = wait_for("never", Duration::from_millis(5), std::future::pending::<Result<(), String>>);
        assert!(hangs.await.is_err());
    }
}

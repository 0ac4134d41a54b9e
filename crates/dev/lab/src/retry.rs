//! [`retry`]: repeats a check until a deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Repeats `check` until it succeeds. Returns its last error after `deadline`.
///
/// Unlike with `local_cluster::wait_for`, the future is `Send` even if `check` borrows. Simulations
/// require this.
pub(crate) async fn retry<T, E, F>(deadline: Duration, mut check: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    let end = Instant::now() + deadline;
    loop {
        let result = check().await;
        if result.is_ok() || Instant::now() >= end {
            return result;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_last_error_is_returned_after_the_deadline() {
        let mut checks = 0;
        let mut count = || {
            checks += 1;
            std::future::ready(if checks < 3 { Err(checks) } else { Ok(checks) })
        };
        assert_eq!(retry(Duration::ZERO, &mut count).await, Err(1));
        assert_eq!(retry(Duration::from_secs(60), &mut count).await, Ok(3));
    }
}

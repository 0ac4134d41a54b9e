//! Repeats the reads that Raft needs, because any error in them ends the process.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::{database::DatabaseError, writer::RECONNECT_BACK_OFF};

/// Repeats `read` after [`DatabaseError::Lost`], until `timeout` has passed since the first one.
///
/// The time before the first error does not count. A pause of the process can cause that error,
/// because the wait for a connection then times out.
pub(super) async fn read_with_retries<'a, T>(
    timeout: Duration,
    read: impl Fn() -> BoxFuture<'a, Result<T, DatabaseError>>,
) -> Result<T, DatabaseError> {
    let mut first_failure: Option<Instant> = None;
    let mut failures: u32 = 0;
    loop {
        match read().await {
            Err(DatabaseError::Lost(_)) if first_failure.is_none_or(|first| first.elapsed() < timeout) => {}
            result => return result,
        }
        first_failure.get_or_insert_with(Instant::now);
        failures = failures.saturating_add(1);
        sleep(RECONNECT_BACK_OFF.pause(failures)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns the result and the number of attempts. Each failed attempt takes a minute.
    async fn read(error: &DatabaseError, failures: u32) -> (bool, u32) {
        let attempts = AtomicU32::new(0);
        let result = read_with_retries(TIMEOUT, || {
            let has_recovered = attempts.fetch_add(1, Ordering::Relaxed) >= failures;
            Box::pin(async move {
                if has_recovered {
                    return Ok(());
                }
                sleep(Duration::from_secs(60)).await;
                Err(error.clone())
            })
        });
        (result.await.is_ok(), attempts.load(Ordering::Relaxed))
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_survives_a_long_pause_but_not_a_lasting_failure() {
        let lost = DatabaseError::Lost("timeout".to_owned());
        assert_eq!(read(&lost, 1).await, (true, 2));
        assert_eq!(read(&lost, 9).await, (false, 2));
        assert_eq!(read(&DatabaseError::Damaged("page".to_owned()), 1).await, (false, 1));
    }
}

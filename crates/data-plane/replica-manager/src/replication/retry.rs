//! The back-off and the timer for work that replication retries later.

use std::time::Duration;

use common::BackOff;
use tokio::time::Instant;

/// The back-off after a failure (`replica.fetch.backoff.ms`). A new leader epoch ends it.
pub(super) const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(20), Duration::from_secs(1));

/// Waits until `deadline`, or forever without one.
pub(super) async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

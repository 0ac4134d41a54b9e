//! Limits how often a warning is logged whose cause can repeat at any rate.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// The minimum time between two warnings of one kind.
const INTERVAL: Duration = Duration::from_secs(10);

/// Allows one warning every 10 seconds.
#[derive(Debug, Default)]
pub struct WarningLimit(Mutex<Option<Instant>>);

impl WarningLimit {
    /// Returns whether the warning may be logged now. If so, the next interval begins.
    pub fn try_acquire(&self) -> bool {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = last.is_none_or(|last| last.elapsed() >= INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn suppressed_warnings_do_not_extend_the_interval() {
        let limit = WarningLimit::default();
        let mut allowed = Vec::new();
        for _ in 0..5 {
            allowed.push(limit.try_acquire());
            tokio::time::advance(INTERVAL / 2).await;
        }
        assert_eq!(allowed, [true, false, true, false, true]);
    }
}

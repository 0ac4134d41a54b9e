//! [`SessionClock`]: the clock of the sessions and keys that the controller ends.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use runtime::{RunningClock, lock::abort_if_poisoned};
use tokio::time::Instant;

/// A [`RunningClock`] that also stops while this node leads and no majority responds. Clones share
/// one clock.
///
/// The lease of a slow quorum can be longer than a session. A leader that is cut off receives no
/// renewals, and would propose the end of all sessions, which takes effect when the network heals.
#[derive(Debug, Clone)]
pub(crate) struct SessionClock {
    running: RunningClock,
    gaps: Arc<Mutex<Gaps>>,
}

#[derive(Debug, Default)]
struct Gaps {
    /// The total time for which the clock has stopped before.
    skipped: Duration,
    /// The reading of the running clock at which this one stops.
    stop: Option<Duration>,
}

impl Gaps {
    fn skipped_at(&self, running: Duration) -> Duration {
        self.skipped + self.stop.map_or(Duration::ZERO, |stop| running.saturating_sub(stop))
    }
}

impl SessionClock {
    pub(crate) fn new(running: RunningClock) -> Self {
        Self { running, gaps: Arc::default() }
    }

    /// Returns the current time. It never decreases.
    pub(crate) fn now(&self) -> Duration {
        let gaps = abort_if_poisoned(self.gaps.lock());
        let running = self.running.now();
        running.saturating_sub(gaps.skipped_at(running))
    }

    /// Returns the earliest instant at which the clock can reach `time`.
    pub(crate) fn earliest(&self, time: Duration) -> Instant {
        Instant::now() + time.saturating_sub(self.now())
    }

    /// Lets the clock run for this time from now on, or without a limit.
    pub(super) fn run_for(&self, limit: Option<Duration>) {
        let mut gaps = abort_if_poisoned(self.gaps.lock());
        let running = self.running.now();
        *gaps = Gaps { skipped: gaps.skipped_at(running), stop: limit.map(|limit| running + limit) };
    }
}

#[cfg(test)]
mod tests {
    use runtime::Tasks;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clock_stops_at_its_limit_and_continues_without_a_jump() {
        let tasks = Tasks::new();
        let clock = SessionClock::new(tasks.running_clock());
        let start = clock.now();
        for (limit_ms, elapsed_ms) in [(None, 1_000), (Some(300), 1_300), (Some(2_000), 2_300), (None, 3_300)]
        {
            let before = clock.now();
            clock.run_for(limit_ms.map(Duration::from_millis));
            assert_eq!(clock.now(), before);
            sleep(Duration::from_secs(1)).await;
            assert_eq!(clock.now() - start, Duration::from_millis(elapsed_ms));
        }
    }
}

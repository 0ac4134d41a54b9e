//! The metrics of the writer.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use runtime::{RecentSamples, lock::abort_if_poisoned};
use tokio::time::Instant;

/// Receives the writer's measurements after each commit. The module that exposes metrics implements
/// it.
pub trait StoreObserver: Send + Sync + 'static {
    /// A transaction with `rows` written rows was committed.
    fn committed(&self, elapsed: Duration, rows: usize);
    /// The connection was restored after it broke.
    fn reconnected(&self);
}

/// Ignores all measurements.
impl StoreObserver for () {
    fn committed(&self, _elapsed: Duration, _rows: usize) {}
    fn reconnected(&self) {}
}

/// The current gauges of the store.
#[derive(Debug, Default)]
pub struct StoreGauges {
    pub(super) queued: AtomicU64,
    pub(super) projected_index: AtomicU64,
    /// The time of the first commit, and the durations of the recent ones, including probes.
    commits: Mutex<Option<(Instant, RecentSamples)>>,
    last_commit_us: AtomicU64,
    /// The time since which each commit has been slow.
    slow_since: Mutex<Option<Instant>>,
}

/// A database is reported if each commit has taken this long, for this time.
const SLOW_COMMIT: Duration = Duration::from_millis(100);
const SLOW_FOR: Duration = Duration::from_secs(8);

impl StoreGauges {
    pub(super) fn record_commit(&self, began: Instant) {
        let mut commits = abort_if_poisoned(self.commits.lock());
        let (first, times) = commits.get_or_insert_with(|| (began, RecentSamples::default()));
        times.add_duration(first.elapsed(), began.elapsed());
        self.last_commit_us
            .store(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        let mut since = abort_if_poisoned(self.slow_since.lock());
        *since = since.or(Some(Instant::now())).filter(|_| began.elapsed() >= SLOW_COMMIT);
    }

    /// The duration of commits in milliseconds, if all have been slow for several seconds.
    pub fn slow_commit_ms(&self) -> Option<u64> {
        abort_if_poisoned(self.slow_since.lock()).filter(|since| since.elapsed() >= SLOW_FOR)?;
        Some(self.commit_us()? / 1_000)
    }

    /// The mean duration of the recent commits without the longest one, in microseconds. If they
    /// are too slow to be several, that of the last one.
    pub fn commit_us(&self) -> Option<u64> {
        let (first, times) = (*abort_if_poisoned(self.commits.lock()))?;
        times
            .summary(first.elapsed())
            .trimmed_mean()
            .or_else(|| Some(self.last_commit_us.load(Ordering::Relaxed)))
    }

    /// The number of operations in the writer's queue.
    pub fn queue_length(&self) -> u64 {
        self.queued.load(Ordering::Relaxed)
    }

    /// The last log index whose changes are in the projection.
    pub fn projected_index(&self) -> u64 {
        self.projected_index.load(Ordering::Relaxed)
    }
}

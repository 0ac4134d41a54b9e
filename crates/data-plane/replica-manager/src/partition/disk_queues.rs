//! The work that waits for one disk. Each data directory has its own queues and threads, so a disk
//! that hangs stops only its own partitions.

use std::{
    path::Path,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use commit_log::{
    DiskError,
    journal::{Journal, JournalLink},
};
use metadata_core::health::DiskReport;
use runtime::{RecentSamples, RunningClock, clock::as_ms, lock::abort_if_poisoned};
use tokio::sync::{Notify, Semaphore};

use super::sync_queues::SyncQueue;
use crate::directories::read_log_id;

/// The number of [checks](DiskQueues::check_progress) in a session timeout.
pub(crate) const STALL_CHECKS: u32 = 6;

/// The number of threads that requests can occupy. The disks have equal shares.
pub(crate) const REQUEST_THREADS: usize = 128;

/// A disk without a sync for this long gets a probe.
const PROBE_AFTER: Duration = Duration::from_millis(500);

/// The number of checks without progress for which an append waits for room. It then fails.
#[derive(Debug, Clone, Copy)]
#[repr(u32)]
pub(crate) enum Patience {
    /// Until the disk is stalled.
    Producer = STALL_CHECKS,
    /// Brief, because the wait stops the replication to all disks.
    Follower = 1,
}

type JournaledDisk<T> = (Arc<Journal>, Arc<DiskQueues<T>>);

/// The queues of all disks.
#[derive(Debug)]
pub(crate) struct SyncQueues<T> {
    disks: OnceLock<Vec<JournaledDisk<T>>>,
    /// Stands in until the threads have started.
    unserved: Arc<DiskQueues<T>>,
}

impl<T> SyncQueues<T> {
    pub(super) fn new() -> Self {
        Self {
            disks: OnceLock::new(),
            unserved: Arc::new(DiskQueues::new(usize::MAX, REQUEST_THREADS, RunningClock::default())),
        }
    }

    /// Adds the data directories. This must precede the opening of logs.
    pub(crate) fn set_disks(&self, disks: Vec<JournaledDisk<T>>) {
        self.disks.get_or_init(|| disks);
    }

    pub(crate) fn journals(&self) -> impl Iterator<Item = &Arc<Journal>> {
        self.disks.get().into_iter().flatten().map(|(journal, _)| journal)
    }

    pub(crate) fn is_any_stalled(&self) -> bool {
        self.disks.get().into_iter().flatten().any(|(_, disk)| disk.is_stalled())
    }

    /// Returns the measurements of the disks in use, without waiting for any of them.
    pub(crate) fn reports(&self) -> Vec<DiskReport> {
        let disks = self.disks.get().into_iter().flatten();
        let in_use = disks.filter(|(_, disk)| !disk.is_abandoned.load(Relaxed));
        in_use.map(|(journal, disk)| disk.report(journal.data_dir())).collect()
    }

    /// Returns the data directories whose latest probe has failed.
    pub(crate) fn failing(&self) -> impl Iterator<Item = &Path> {
        let disks = self.disks.get().into_iter().flatten();
        let failing = disks.filter(|(_, disk)| abort_if_poisoned(disk.progress.lock()).error.is_some());
        failing.map(|(journal, _)| journal.data_dir())
    }

    /// Records that a data directory is not used again before a restart.
    pub(crate) fn abandon(&self, data_dir: &Path) {
        let disks = self.disks.get().into_iter().flatten();
        for (_, disk) in disks.filter(|(journal, _)| journal.data_dir() == data_dir) {
            disk.is_abandoned.store(true, Relaxed);
        }
    }

    pub(crate) fn is_any_busy(&self) -> bool {
        self.disks.get().into_iter().flatten().any(|(_, disk)| disk.is_busy.load(Relaxed))
    }

    /// Returns the index of the disk with the log in `dir`.
    pub(super) fn index_of(&self, dir: &Path) -> Option<usize> {
        self.journals().position(|journal| dir.parent() == Some(journal.data_dir()))
    }

    pub(super) fn disk(&self, index: usize) -> &Arc<DiskQueues<T>> {
        self.disks.get().and_then(|disks| disks.get(index)).map_or(&self.unserved, |(_, disk)| disk)
    }

    /// Returns the link for the log in `dir`. `None` if the log has no id. Blocks.
    pub(crate) fn journal_link(&self, dir: &Path) -> Result<Option<JournalLink>, DiskError> {
        let Some(journal) = self.index_of(dir).and_then(|index| self.journals().nth(index)) else {
            return Ok(None);
        };
        let failed = |error| DiskError { action: "identify", path: dir.to_owned(), source: Arc::new(error) };
        let log = read_log_id(dir).map_err(failed)?;
        Ok(log.map(|log| JournalLink { journal: Arc::clone(journal), log }))
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct DiskQueues<T> {
    /// For the next group of the journal.
    pub(crate) group: Arc<SyncQueue<T>>,
    /// For logs that sync their own files.
    pub(crate) flushes: Arc<SyncQueue<T>>,
    /// For logs whose segments lack batches.
    pub(crate) writes: Arc<SyncQueue<T>>,
    pub(crate) checkpoints: Arc<SyncQueue<T>>,
    /// The memory of these batches.
    pub(crate) unwritten_bytes: Arc<AtomicUsize>,
    pub(super) request_threads: Arc<Semaphore>,
    /// Whether the journal pauses between groups, and its last group had many partitions.
    pub(crate) is_busy: AtomicBool,
    is_abandoned: AtomicBool,
    unwritten_bytes_max: usize,
    room: Notify,
    progress: Mutex<Progress>,
    /// The number of checks without progress.
    idle_checks: AtomicU64,
    long_operations: AtomicUsize,
    /// The size of the records that were appended since the last check.
    pub(crate) appended_bytes: AtomicU64,
    clock: RunningClock,
}

/// No time includes the pauses of the process, so that it does not blame its disk for them.
#[derive(Debug, Default)]
struct Progress {
    /// The number of checks.
    now: u64,
    /// The start of each unfinished operation, oldest first, in checks and on the clock.
    operations: Vec<(u64, Duration)>,
    /// The last check at which there was room, or the unwritten bytes decreased.
    drained: u64,
    /// The time since which there has been no room.
    full_since: Option<Duration>,
    synced_at: Option<Duration>,
    /// The error of the latest probe.
    error: Option<String>,
    sync_times: RecentSamples,
    operation_times: RecentSamples,
    appended_bytes: RecentSamples,
}

impl Progress {
    /// Counts a time without room like one operation. A slow disk can complete each of its own
    /// operations, and still block all appends.
    fn note_room(&mut self, has_room: bool, now: Duration) {
        if !has_room {
            self.full_since.get_or_insert(now);
        } else if let Some(since) = self.full_since.take() {
            self.operation_times.add_duration(now, now.saturating_sub(since));
        }
    }
}

/// An operation for which clients may wait. It ends when this is dropped.
pub(crate) struct Operation<'a, T> {
    disk: &'a DiskQueues<T>,
    started: (u64, Duration),
    unwritten_bytes: usize,
    is_sync: bool,
}

impl<T> Drop for Operation<'_, T> {
    fn drop(&mut self) {
        let disk = self.disk;
        let now = disk.clock.now();
        let elapsed = now.saturating_sub(self.started.1);
        let mut progress = abort_if_poisoned(disk.progress.lock());
        progress.operations.extract_if(.., |it| *it == self.started).next();
        progress.operation_times.add_duration(now, elapsed);
        if self.is_sync {
            progress.sync_times.add_duration(now, elapsed);
            progress.synced_at = Some(now);
        }
        progress.note_room(disk.has_room(), now);
        if disk.has_room() || disk.unwritten_bytes.load(Relaxed) < self.unwritten_bytes {
            progress.drained = progress.now;
        }
        drop(progress);
        if disk.has_room() {
            disk.room.notify_waiters();
        }
    }
}

impl<T> DiskQueues<T> {
    pub(crate) fn new(unwritten_bytes_max: usize, request_threads: usize, clock: RunningClock) -> Self {
        Self {
            group: Arc::default(),
            flushes: Arc::default(),
            writes: Arc::default(),
            checkpoints: Arc::default(),
            unwritten_bytes: Arc::default(),
            request_threads: Arc::new(Semaphore::new(request_threads)),
            unwritten_bytes_max,
            is_busy: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            room: Notify::new(),
            progress: Mutex::default(),
            idle_checks: AtomicU64::new(0),
            long_operations: AtomicUsize::new(0),
            appended_bytes: AtomicU64::new(0),
            clock,
        }
    }

    /// Whether logs must write their batches without waiting for more.
    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.unwritten_bytes.load(Relaxed) > self.unwritten_bytes_max / 2
    }

    fn has_room(&self) -> bool {
        self.unwritten_bytes.load(Relaxed) < self.unwritten_bytes_max
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.has_exhausted(Patience::Producer)
    }

    fn has_exhausted(&self, patience: Patience) -> bool {
        self.idle_checks.load(Relaxed) > patience as u64
    }

    /// Whether an append has to [wait](Self::wait_for_room).
    pub(crate) fn is_congested(&self, patience: Patience) -> bool {
        !self.has_room() && !self.has_exhausted(patience)
    }

    pub(crate) fn refuses_appends(&self, patience: Patience) -> bool {
        self.has_exhausted(patience) && !self.has_room()
    }

    /// Waits until the disk has room for an append, or refuses it. Cancel safe.
    pub(crate) async fn wait_for_room(&self, patience: Patience) {
        while self.is_congested(patience) {
            let changed = self.room.notified();
            if self.is_congested(patience) {
                changed.await;
            }
        }
    }

    /// Runs an operation for which clients may wait. Blocks.
    pub(crate) fn watch<R>(&self, operation: impl FnOnce() -> R) -> R {
        let _operation = self.begin();
        operation()
    }

    pub(crate) fn begin(&self) -> Operation<'_, T> {
        let mut progress = abort_if_poisoned(self.progress.lock());
        let started = (progress.now, self.clock.now());
        progress.operations.push(started);
        Operation { disk: self, started, unwritten_bytes: self.unwritten_bytes.load(Relaxed), is_sync: false }
    }

    pub(crate) fn begin_sync(&self) -> Operation<'_, T> {
        let mut operation = self.begin();
        operation.is_sync = true;
        operation
    }

    fn report(&self, data_dir: &Path) -> DiskReport {
        let now = self.clock.now();
        let ago_ms = |time: Duration| as_ms(now.saturating_sub(time));
        let mut progress = abort_if_poisoned(self.progress.lock());
        progress.note_room(self.has_room(), now);
        let oldest = progress.operations.first().map(|(_, started)| *started);
        DiskReport {
            path: data_dir.display().to_string(),
            sync_us: progress.sync_times.summary(now).typical_duration_us(),
            synced_ago_ms: progress.synced_at.map(ago_ms),
            waiting_ms: oldest.into_iter().chain(progress.full_since).min().map_or(0, ago_ms),
            longest_ms: progress.operation_times.summary(now).max / 1_000,
            bytes_per_second: progress.appended_bytes.rate(now),
            error: progress.error.clone(),
        }
    }

    /// Runs an operation that can take long on a working disk, such as a repair. Blocks.
    pub(crate) fn probe_during<R>(&self, operation: impl FnOnce() -> R) -> R {
        self.long_operations.fetch_add(1, Relaxed);
        let result = operation();
        self.long_operations.fetch_sub(1, Relaxed);
        result
    }

    /// Whether a small write must be watched in place of a long operation, or of real syncs. An
    /// idle disk needs that only if the controller compares it with those of other brokers.
    pub(crate) fn needs_probe(&self, has_peers: bool) -> bool {
        let progress = abort_if_poisoned(self.progress.lock());
        self.long_operations.load(Relaxed) > 0
            || progress.error.is_some()
            || has_peers && progress.synced_at.is_none_or(|at| self.clock.now() >= at + PROBE_AFTER)
    }

    /// Records the result of a probe. Logs that are only read would not report a failed disk.
    pub(crate) fn note_probe(&self, error: Option<String>) {
        abort_if_poisoned(self.progress.lock()).error = error;
    }

    /// Decides whether the disk is stalled. Returns the result if it has changed.
    pub(crate) fn check_progress(&self) -> Option<bool> {
        let mut progress = abort_if_poisoned(self.progress.lock());
        progress.now += 1;
        progress.appended_bytes.add(self.clock.now(), self.appended_bytes.swap(0, Relaxed));
        // The batches of fenced logs can take all room without any running operation.
        if self.has_room() {
            progress.drained = progress.now;
        }
        let oldest = progress.operations.first().map_or(progress.drained, |it| progress.drained.min(it.0));
        let was_stalled = self.is_stalled();
        self.idle_checks.store(progress.now - oldest, Relaxed);
        let is_stalled = self.is_stalled();
        self.room.notify_waiters();
        (is_stalled != was_stalled).then_some(is_stalled)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn changes_within_timeout(disk: &DiskQueues<()>) -> Vec<bool> {
        (0..=STALL_CHECKS).filter_map(|_| disk.check_progress()).collect()
    }

    #[test]
    fn one_hanging_operation_is_a_stall_but_many_slow_ones_are_not() {
        let disk = DiskQueues::new(100, 1, RunningClock::default());
        for _ in 0..3 {
            disk.watch(|| assert!((0..STALL_CHECKS).all(|_| disk.check_progress().is_none())));
        }
        disk.watch(|| {
            disk.watch(|| ());
            assert_eq!(changes_within_timeout(&disk), [true]);
            assert!(!disk.refuses_appends(Patience::Producer));
        });
        assert_eq!(disk.check_progress(), Some(false));
    }

    #[tokio::test(start_paused = true)]
    async fn a_time_without_room_is_reported_although_operations_end() {
        let disk = DiskQueues::<()>::new(100, 1, RunningClock::default());
        disk.unwritten_bytes.store(200, Relaxed);
        for _ in 0..3 {
            let _sync = disk.begin_sync();
            tokio::time::advance(Duration::from_millis(50)).await;
        }
        assert_eq!(disk.report(Path::new("")).waiting_ms, 100);
        disk.watch(|| disk.unwritten_bytes.store(99, Relaxed));
        let report = disk.report(Path::new(""));
        assert_eq!((report.waiting_ms, report.longest_ms), (0, 100));
    }

    #[test]
    fn appends_wait_for_room_and_fail_without_progress() {
        for drains in [true, false] {
            let disk = DiskQueues::new(100, 1, RunningClock::default());
            disk.unwritten_bytes.store(100, Relaxed);
            let mut wait = Box::pin(disk.wait_for_room(Patience::Producer));
            assert!((&mut wait).now_or_never().is_none());
            if drains {
                disk.watch(|| disk.unwritten_bytes.store(99, Relaxed));
            } else {
                assert_eq!(changes_within_timeout(&disk), [true]);
            }
            assert!(wait.now_or_never().is_some());
            assert_eq!(disk.refuses_appends(Patience::Producer), !drains);
        }
    }
}

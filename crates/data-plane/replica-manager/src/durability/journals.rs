//! The journals of a broker, one for each data directory, and their background work.
//!
//! One task creates files and another one runs checkpoints, so that a slow checkpoint does not
//! keep a journal from growing. A journal without room makes logs sync their own files.

use std::{path::Path, sync::Arc, time::Duration};

use commit_log::{
    disk::Disk,
    journal::{Journal, JournalOptions},
};
use futures_util::FutureExt as _;
use runtime::{RunningClock, StopSignal, TaskKind, Tasks, blocking, memory::MemoryShare};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until, timeout_at},
};
use uuid::Uuid;

use super::waits;
use crate::{
    disk_space::{DiskSpace, disks::Disks},
    partition::{
        Partition, Services,
        disk_queues::{DiskQueues, REQUEST_THREADS, STALL_CHECKS},
    },
};

/// The maximum size of a journal. It also takes at most 1/64 of its disk.
const BYTES_MAX: u64 = 128 << 20;

const PACED_PARTITIONS: usize = 48;

/// A simulation has little load, but must also reuse files and pace groups.
const SIMULATED_BYTES: usize = 256 << 10;
const SIMULATED_PACED_PARTITIONS: usize = 4;

/// A checkpoint starts when this much of the journal is used.
const CHECKPOINT_PERCENT: usize = 40;

/// A checkpoint pauses after each log until this much is used.
const HURRY_PERCENT: usize = 80;

/// A checkpoint with less time for each log hurries from the start, with this many threads. A full
/// journal would cost far more syncs.
const STEP_MIN: Duration = Duration::from_millis(5);
const HURRY_THREADS: usize = 8;

/// The longest time between two syncs of a checkpoint, and for all of them.
const STEP_MAX: Duration = Duration::from_millis(25);
const SPREAD_MAX: Duration = Duration::from_secs(10);

/// The longest time between checkpoints. Linux has written the segments by then anyway.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

/// The pause after background work has failed, or could free nothing.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The journal of one data directory.
#[derive(Debug)]
pub(super) struct DirectoryJournal {
    pub(super) journal: Arc<Journal>,
    pub(super) disk: Arc<DiskQueues<Arc<Partition>>>,
    /// The number of recently written partitions at which groups are paced.
    pub(super) paced_partitions: usize,
    file_needed: Notify,
    checkpoint_needed: Notify,
}

impl DirectoryJournal {
    pub(super) fn new(
        data_dir: &Path,
        disk: Arc<dyn Disk>,
        disk_count: usize,
        clock: RunningClock,
    ) -> Arc<Self> {
        let (bytes_max, paced_partitions) = if blocking::has_threads() {
            let share = DiskSpace::read(data_dir).map_or(BYTES_MAX, |disk| disk.total_bytes / 64);
            (usize::try_from(share.min(BYTES_MAX)).unwrap_or_default(), PACED_PARTITIONS)
        } else {
            (SIMULATED_BYTES, SIMULATED_PACED_PARTITIONS)
        };
        // A sample of the free space misses these bytes, so they must fit into the reserve.
        let unwritten_bytes_max = (MemoryShare::LogCache.bytes() / 3 / disk_count).min(bytes_max / 4);
        let (high, low) = Uuid::new_v4().as_u64_pair();
        Arc::new(Self {
            journal: Arc::new(Journal::new(data_dir, disk, JournalOptions::within(bytes_max), high ^ low)),
            disk: Arc::new(DiskQueues::new(unwritten_bytes_max, REQUEST_THREADS / disk_count, clock)),
            paced_partitions,
            file_needed: Notify::new(),
            checkpoint_needed: Notify::new(),
        })
    }

    pub(super) fn start_maintenance(self: &Arc<Self>, tasks: &Tasks, services: &Arc<Services>) {
        let disks = &services.disks;
        tasks.spawn(TaskKind::Background, "disk.progress", |stop| {
            Arc::clone(self).detect_stalls(services.settings.session_timeout, stop)
        });
        let (this, services) = (Arc::clone(self), Arc::clone(services));
        tasks.spawn(TaskKind::Background, "disk.probe", |stop| async move {
            stop.or(this.probe(&services)).await;
        });
        tasks.spawn(TaskKind::Background, "journal.files", |stop| {
            Arc::clone(self).grow(Arc::clone(disks), stop)
        });
        tasks.spawn(TaskKind::Background, "journal.checkpoint", |stop| Arc::clone(self).free(stop));
    }

    /// Wakes the tasks that have work after a group.
    pub(super) fn request_maintenance(&self) {
        if self.journal.needs_file() {
            self.file_needed.notify_one();
        }
        if self.journal.used_percent() >= CHECKPOINT_PERCENT {
            self.checkpoint_needed.notify_one();
        }
    }

    /// Syncs a small file whenever the disk has no other work that shows its state.
    async fn probe(self: Arc<Self>, services: &Services) {
        loop {
            sleep(services.settings.session_timeout / STALL_CHECKS).await;
            if !self.disk.needs_probe(services.config.image().read(|state| state.broker_count() > 1)) {
                continue;
            }
            let this = Arc::clone(&self);
            let write = async move {
                let _operation = this.disk.begin_sync();
                waits::before_sync().await;
                let _scope = blocking::allow();
                let error = data_dirs::check_disk(this.journal.data_dir(), true).err();
                this.disk.note_probe(error.filter(|it| !it.is_shortage()).map(|it| it.to_string()));
            };
            if blocking::has_threads() {
                blocking::run(move || write.now_or_never()).await;
            } else {
                write.await;
            }
        }
    }

    async fn detect_stalls(self: Arc<Self>, timeout: Duration, stop: StopSignal) {
        while stop.or(sleep(timeout / STALL_CHECKS)).await.is_some() {
            let path = self.journal.data_dir().display();
            match self.disk.check_progress() {
                Some(true) => tracing::error!(
                    event = "data_dir.hangs", %path,
                    "a read or write has waited for more than {timeout:?}; in-sync replicas take over where they can",
                ),
                Some(false) => tracing::info!(event = "data_dir.responds", %path, "the disk responds again"),
                None => {}
            }
        }
    }

    async fn grow(self: Arc<Self>, disks: Arc<Disks>, stop: StopSignal) {
        let mut has_failed = false;
        while stop.or(self.file_needed.notified()).await.is_some() {
            while self.journal.needs_file() && !disks.is_full(self.journal.data_dir()) {
                let journal = Arc::clone(&self.journal);
                let result = blocking::run(move || journal.grow()).await;
                let was_logged = std::mem::replace(&mut has_failed, result.is_err());
                let Err(error) = result else { continue };
                if !was_logged {
                    tracing::warn!(event = "journal.cannot_grow", "{error}");
                }
                stop.or(sleep(RETRY_PAUSE)).await;
                break;
            }
        }
    }

    async fn free(self: Arc<Self>, stop: StopSignal) {
        let mut started = Instant::now();
        let mut due = started + CHECKPOINT_INTERVAL;
        while let Some(request) = stop.or(timeout_at(due, self.checkpoint_needed.notified())).await {
            if request.is_ok() && self.journal.used_percent() < CHECKPOINT_PERCENT {
                continue;
            }
            // A burst of syncs would delay the groups. With a constant load, this pace ends the
            // checkpoint shortly before the next one is due.
            let spread = std::mem::replace(&mut started, Instant::now()).elapsed() * 3 / 4;
            // Files that wait for a log can keep the journal above the threshold.
            if !self.checkpoint(spread.min(SPREAD_MAX), &stop).await || self.journal.awaits_logs() {
                stop.or(sleep(RETRY_PAUSE)).await;
            }
            due = Instant::now() + CHECKPOINT_INTERVAL;
        }
    }

    /// Runs a checkpoint within about `spread`. Returns whether it was completed.
    async fn checkpoint(&self, spread: Duration, stop: &StopSignal) -> bool {
        let Some(mut checkpoint) = self.journal.start_checkpoint() else { return false };
        let logs = u32::try_from(checkpoint.log_count()).unwrap_or(u32::MAX);
        let step = (spread / logs.max(1)).min(STEP_MAX);
        let mut has_more = step >= STEP_MIN;
        let mut due = Instant::now();
        while has_more && self.journal.used_percent() < HURRY_PERCENT {
            due = (due + step).max(Instant::now());
            if stop.or(sleep_until(due)).await.is_none() {
                return false;
            }
            (has_more, checkpoint) = blocking::run(move || (checkpoint.step(), checkpoint)).await;
        }
        let result = blocking::run(move || {
            blocking::map_in_parallel(&[(); HURRY_THREADS], HURRY_THREADS, |()| while checkpoint.step() {});
            checkpoint.finish()
        })
        .await;
        result.inspect_err(|error| tracing::warn!(event = "journal.no_checkpoint", "{error}")).is_ok()
    }
}

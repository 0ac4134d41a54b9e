//! Samples the free space. Each disk has its own task, because a failed one may not respond.

use std::{path::Path, sync::Arc, time::Duration};

use runtime::{StopSignal, TaskKind, Tasks, blocking, clock::MonotonicClock, lock::abort_if_poisoned};
use tokio::time::timeout;

use super::{
    ballast,
    disks::DiskBudget,
    handover,
    rules::{SpaceLevel, SpaceVerdict, Supply},
    sample::DiskSpace,
};
use crate::{Partitions, Services};

/// The longest time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// Takes the first samples and starts the tasks. This must precede the opening of logs.
pub async fn start(tasks: &Tasks, partitions: &Partitions) {
    let all = partitions.clone();
    tasks.spawn(TaskKind::Background, "disk-space.handover", move |stop| async move {
        stop.or(handover::run(all)).await;
    });
    let services = partitions.services();
    let min_free_bytes = services.settings.min_free_bytes;
    if min_free_bytes == 0 {
        return;
    }
    let new = partitions.log_dirs().available().into_iter().map(DiskBudget::new).map(Arc::new);
    for disk in services.disks.all.get_or_init(|| new.collect()) {
        let disk = Arc::clone(disk);
        let clock = MonotonicClock::start();
        let partitions = partitions.clone();
        let monitor =
            SpaceMonitor { disk, partitions, clock, min_free_bytes, is_full: false, has_ballast: false };
        let monitor = blocking::run(move || monitor.sample()).await;
        tasks.spawn(TaskKind::Background, "disk-space.monitor", move |stop| monitor.run(stop));
    }
}

/// Makes room for the files that a broker writes when it opens a data directory. Blocks.
pub fn release_ballast_if_needed(data_dir: &Path, min_free_bytes: u64) {
    if read_verdict(data_dir, min_free_bytes).releases_ballast() {
        release_ballast(data_dir);
    }
}

/// Whether a disk is still short of space after all removed files were freed. A purge cannot be
/// undone, so it does not rely on the latest sample.
pub(crate) async fn confirm_shortage(services: &Services, data_dir: &Path) -> bool {
    let is_short =
        |disk| SpaceVerdict::decide(disk, services.settings.min_free_bytes).level() > SpaceLevel::Plenty;
    services.is_short_of_space(data_dir)
        && services.files.removed().count() == 0
        && DiskSpace::query(data_dir).await.is_ok_and(is_short)
}

fn release_ballast(data_dir: &Path) {
    let dir = data_dir.display();
    match ballast::release(data_dir) {
        Ok(true) => tracing::warn!(
            event = "disk.ballast_released", %dir,
            "the reserve of the disk is used up; released the ballast, so that records can be deleted",
        ),
        Ok(false) => {}
        Err(error) => tracing::debug!(event = "disk.ballast_not_released", %dir, "{error}"),
    }
}

fn read_verdict(data_dir: &Path, min_free_bytes: u64) -> SpaceVerdict {
    DiskSpace::read(data_dir).map_or(SpaceVerdict::UNLIMITED, |it| SpaceVerdict::decide(it, min_free_bytes))
}

struct SpaceMonitor {
    disk: Arc<DiskBudget>,
    partitions: Partitions,
    clock: MonotonicClock,
    min_free_bytes: u64,
    is_full: bool,
    has_ballast: bool,
}

impl SpaceMonitor {
    async fn run(mut self, stop: StopSignal) {
        while stop.or(timeout(INTERVAL, self.disk.sample_needed.notified())).await.is_some() {
            let Some(next) = stop.or(blocking::run(move || self.sample())).await else { return };
            self = next;
        }
    }

    fn sample(mut self) -> Self {
        let data_dir = &self.disk.data_dir;
        let verdict = self.disk.update(|| read_verdict(data_dir, self.min_free_bytes));
        let Supply { free, reserve, .. } = verdict.bytes;
        // The maximum stands for an unknown space.
        if free < u64::MAX {
            abort_if_poisoned(self.disk.trend.lock()).record(self.clock.now_ms(), free, reserve);
        }
        if verdict.releases_ballast() {
            release_ballast(data_dir);
            self.has_ballast = false;
        } else if verdict.restores_ballast() && !self.has_ballast {
            // The next sample retries. The disk check reports a disk that fails.
            self.has_ballast =
                ballast::restore(data_dir, verdict.bytes.ballast, verdict.inodes.ballast).is_ok();
        }
        let is_full = verdict.level() == SpaceLevel::Full;
        let dir = data_dir.display();
        if is_full && !self.is_full {
            tracing::error!(
                event = "disk.full", %dir, free_bytes = verdict.bytes.free, free_inodes = verdict.inodes.free,
                "the disk is full, so producers are refused; {}", explain::disk::REMEDY,
            );
        } else if self.is_full && !is_full {
            tracing::info!(event = "disk.has_space", %dir, "the disk accepts producers again");
        }
        if is_full != self.is_full {
            // Idle followers must report this to their leaders, too.
            self.partitions.all().iter().for_each(|partition| partition.wake_readers());
        }
        self.is_full = is_full;
        self
    }
}

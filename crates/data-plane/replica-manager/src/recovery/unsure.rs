//! Replicas that may have lost acknowledged records in a crash (ADR 0010).
//!
//! [`UnsureReplica`] decides when they can lead. The task here visits only these replicas. It ends
//! their wait after `unsure.replica.wait.ms`, and removes their [marks](commit_log::unsure).

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, OnceLock},
    time::Duration,
};

use commit_log::{Log, unsure};
use common::CollectTree;
use futures_util::FutureExt as _;
use replica::{
    FetchPosition, FollowerFetch, LogComparison, PartitionMetadata, Replica, ReplicaSettings, UnsureReplica,
};
use runtime::{StopSignal, TaskKind, Tasks, blocking, clock, lock::abort_if_poisoned};
use settings::broker_config::UNSURE_REPLICA_WAIT_MS;

use crate::{
    Partitions,
    directories::{DirectoryMonitor, PARTITION_METADATA},
    durability::boot_file,
    partition::{
        Partition, PartitionQueue, Services,
        state::{LogView, PartitionState, Stage},
    },
};

const INTERVAL: Duration = Duration::from_secs(1);

/// The unsure replicas of a broker.
#[derive(Debug, Default)]
pub(crate) struct UnsureReplicas {
    /// Replicas that are unsure or still have a mark.
    pub(crate) queue: PartitionQueue,
    marked_dirs: OnceLock<Mutex<Vec<PathBuf>>>,
    problem: Mutex<Option<String>>,
}

impl Services {
    /// Returns the data directories with a mark. It applies to all logs of the broker, because logs
    /// can move to another directory. The first call blocks, and must precede all appends.
    fn marked_dirs(&self) -> MutexGuard<'_, Vec<PathBuf>> {
        let dirs = self.unsure.marked_dirs.get_or_init(|| {
            let available = self.log_dirs().all().into_iter().filter(|dir| dir.error.is_none());
            let is_marked = |dir: &PathBuf| {
                boot_file::record_start(&self.files, dir)
                    || self.syncs.lacks_group(dir)
                    || unsure::is_marked(&self.files, dir)
            };
            Mutex::new(available.map(|dir| dir.path).filter(is_marked).collect())
        });
        abort_if_poisoned(dirs.lock())
    }

    /// Describes the partitions that are unavailable because their leader on this broker is unsure.
    pub fn unsure_leaders(&self) -> Option<String> {
        abort_if_poisoned(self.unsure.problem.lock()).clone()
    }
}

/// The task that watches unsure replicas.
#[derive(Debug)]
pub struct UnsureReplicaTask {
    partitions: Partitions,
    directories: DirectoryMonitor,
    /// The replicas that still need the marks of the data directories, once all are known.
    unconfirmed: Option<Vec<Arc<Partition>>>,
}

impl UnsureReplicaTask {
    pub fn start(tasks: &Tasks, partitions: &Partitions, directories: &DirectoryMonitor) {
        let task =
            Self { partitions: partitions.clone(), directories: directories.clone(), unconfirmed: None };
        tasks.spawn(TaskKind::Background, "partition.unsure", move |stop| task.run(stop));
    }

    async fn run(mut self, stop: StopSignal) {
        while stop.or(tokio::time::sleep(INTERVAL)).await.is_some() {
            let queued = self.partitions.services().unsure.queue.take().now_or_never().unwrap_or_default();
            self = blocking::run(move || {
                self.visit(&queued);
                self.unmark_data_dirs();
                self
            })
            .await;
        }
    }

    fn visit(&self, queued: &[Arc<Partition>]) {
        let mut waiting = queued.iter().filter_map(Partition::check_unsure);
        let problem = waiting.next().map(|example| {
            format!(
                "{} partitions are unavailable until their logs are compared with another replica, because \
                 a crash may have cost them acknowledged records; for example, {example}",
                waiting.count() + 1
            )
        });
        let mut reported = abort_if_poisoned(self.partitions.services().unsure.problem.lock());
        if let (None, Some(problem)) = (&*reported, &problem) {
            tracing::warn!(event = "partition.unsure", "{problem}");
        }
        *reported = problem;
    }

    fn unmark_data_dirs(&mut self) {
        let services = self.partitions.services();
        if !self.directories.status().is_reconciled || services.marked_dirs().is_empty() {
            return;
        }
        let unconfirmed = self.unconfirmed.get_or_insert_with(|| self.partitions.all());
        unconfirmed.retain(|partition| partition.may_be_unsure());
        if !unconfirmed.is_empty() {
            return;
        }
        let dirs = services.log_dirs().available();
        let open_dir = |it: &Arc<Partition>| Some(it.peek().running().ok()?.log.dir().to_owned());
        let open = self.partitions.all().iter().filter_map(open_dir).collect_tree();
        if let Err(error) = dirs.iter().try_for_each(|dir| mark_closed_logs(services, dir, &open)) {
            return tracing::warn!(event = "partition.not_removed", "the file `unsure` must stay: {error}");
        }
        // A topic may have been restored in the meantime.
        unconfirmed.extend(self.partitions.all().into_iter().filter(|it| it.may_be_unsure()));
        if unconfirmed.is_empty() {
            let dirs = std::mem::take(&mut *services.marked_dirs());
            for error in dirs.iter().filter_map(|dir| unsure::unmark(&services.files, dir).err()) {
                tracing::warn!(event = "partition.not_removed", "{error}");
            }
        }
    }
}

/// Gives each log that is not `open` its own mark. Its topic may be restored later.
fn mark_closed_logs(services: &Services, data_dir: &Path, open: &BTreeSet<PathBuf>) -> io::Result<()> {
    let all = fs::read_dir(data_dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
    let mut logs = all.difference(open).filter(|dir| dir.join(PARTITION_METADATA).exists());
    logs.try_for_each(|dir| unsure::mark(&services.files, dir)).map_err(io::Error::other)
}

/// Updates the state of an unsure replica, and returns the metadata that determines its role.
pub(crate) fn role_metadata(
    unsure: &mut Option<Box<UnsureReplica>>,
    settings: &ReplicaSettings,
    metadata: PartitionMetadata,
    now_ms: i64,
) -> PartitionMetadata {
    *unsure = unsure.take().and_then(|unsure| unsure.update(settings, &metadata, now_ms)).map(Box::new);
    match unsure {
        Some(unsure) => unsure.without_leadership(metadata),
        None => metadata,
    }
}

impl Partition {
    /// Returns the state for a log that was just opened, if the log or a data directory has a mark.
    pub(crate) fn unsure_at_start(self: &Arc<Self>, log: &Log) -> Option<Box<UnsureReplica>> {
        let has_marked_dir = !self.services.marked_dirs().is_empty();
        (has_marked_dir || log.is_unsure()).then(|| {
            self.services.unsure.queue.add(self);
            Box::new(UnsureReplica::new(self.services.settings.broker_id))
        })
    }

    /// Returns the position of a follower that can be elected but cannot fetch, for example because
    /// its disk is full. An unsure leader may be waiting for it.
    pub(crate) fn witness_position(&self) -> Option<FetchPosition> {
        let mut state = self.peek();
        let counts = state.data_dir_failure.is_none()
            && state.desired.metadata.relies_on(self.services.settings.broker_id);
        let running =
            state.running().ok().filter(|it| counts && !it.is_older_copy && it.log.fence().is_some())?;
        let Replica::Follower(follower) = &running.replica else { return None };
        follower.position(&LogView(&running.log))
    }

    /// Applies the [position](Self::witness_position) of such a follower.
    pub(crate) fn compare_with_witness(self: &Arc<Self>, fetch: &FollowerFetch) {
        self.compare_if_unsure(&mut self.lock(), fetch);
    }

    /// Lets an unsure replica lead or hand over, depending on the log of a follower.
    pub(crate) fn compare_if_unsure(self: &Arc<Self>, state: &mut PartitionState, fetch: &FollowerFetch) {
        let PartitionState { stage: Stage::Running(running), desired, .. } = state else { return };
        let Some(unsure) = running.unsure.as_mut().filter(|_| !running.is_older_copy) else { return };
        let Some(comparison) = unsure.on_fetch(&desired.metadata, fetch, &LogView(&running.log)) else {
            return;
        };
        if comparison == LogComparison::Complete {
            // A whole leader epoch can be among the lost batches, and followers would truncate it.
            if !running.log.has_unapplied_loss() {
                return self.lead(state);
            }
            running.is_older_copy = true;
        }
        tracing::info!(
            event = "partition.handed_over", partition = %self.name(), follower = %fetch.broker_id,
            log_end = %running.log.log_end(), follower_end = %fetch.fetch_offset,
            "another replica has kept more records in a crash, so this one does not lead",
        );
        self.services.isr_proposals.add(self);
    }

    fn may_be_unsure(&self) -> bool {
        match &self.peek().stage {
            Stage::Running(running) => running.unsure.is_some(),
            Stage::Opening | Stage::Failed(_) => true,
            Stage::Removed => false,
        }
    }

    fn lead(self: &Arc<Self>, state: &mut PartitionState) {
        let Ok(running) = state.running() else { return };
        running.unsure = None;
        let change = self.update_role(state, state.desired.clone());
        self.announce_role(change);
    }

    /// Does the periodic work of a queued replica, and queues it again if there is more. Returns a
    /// description if the partition waits for another replica. Blocks.
    fn check_unsure(self: &Arc<Self>) -> Option<String> {
        let services = &self.services;
        let wait_ms = clock::as_signed_ms(services.config.get(UNSURE_REPLICA_WAIT_MS));
        let mut state = self.lock();
        let PartitionState { stage: Stage::Running(running), desired, .. } = &*state else { return None };
        let Some(unsure) = &running.unsure else {
            drop(state);
            self.unmark();
            return None;
        };
        services.unsure.queue.add(self);
        let waited_ms = services.monotonic_ms().saturating_sub(unsure.elected_ms()?);
        if running.is_older_copy || unsure.handover(&desired.metadata).is_some() {
            services.isr_proposals.add(self);
            return None;
        }
        let witnesses: Vec<_> = unsure.witnesses(&desired.metadata).map(|id| id.to_string()).collect();
        let (partition, witnesses) = (self.name(), witnesses.join(" or "));
        if waited_ms < wait_ms {
            let seconds = (wait_ms - waited_ms) / 1_000;
            return (waited_ms >= clock::as_signed_ms(INTERVAL))
                .then(|| format!("{partition} waits for broker {witnesses} for another {seconds} s"));
        }
        tracing::error!(
            event = "partition.not_compared", %partition, log_end = %running.log.log_end(),
            "broker {witnesses} did not return within `unsure.replica.wait.ms`, so this replica leads; if \
             bit rot has destroyed its newest records, they are lost",
        );
        self.lead(&mut state);
        None
    }

    fn unmark(self: &Arc<Self>) {
        // The mark must not be that of a later recovery. A fenced log may have had one.
        let Some(_opening) = self.try_opening() else { return self.services.unsure.queue.add(self) };
        let dir = match self.lock().running() {
            Ok(it) if it.unsure.is_none() && it.log.is_unsure() && it.log.fence().is_none() => {
                it.log.dir().to_owned()
            }
            _ => return,
        };
        if let Err(error) = unsure::unmark(&self.services.files, &dir) {
            tracing::warn!(event = "partition.not_removed", partition = %self.name(), "{error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::{Disk as _, sim::SimDisk};

    use super::*;
    use crate::testing::leader;

    #[test]
    fn logs_of_deleted_topics_inherit_the_mark_of_their_data_directory() {
        let (disk, root) = (SimDisk::new(), tempfile::tempdir().unwrap());
        let services = Arc::clone(&leader(&disk, &[]).services);
        let dirs = ["open-0", "old-0-delete"].map(|name| root.path().join(name));
        for dir in &dirs {
            disk.create_dir(dir).unwrap();
            fs::create_dir(dir).unwrap();
            fs::write(dir.join(PARTITION_METADATA), "").unwrap();
        }
        mark_closed_logs(&services, root.path(), &[dirs[0].clone()].into()).unwrap();
        assert_eq!(dirs.map(|dir| unsure::is_marked(&services.files, &dir)), [false, true]);
    }
}

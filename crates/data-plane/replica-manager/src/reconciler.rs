//! The task that makes the replicas match the cluster metadata: it opens their logs, assigns their
//! roles and closes them.

use std::{
    collections::{BTreeMap, VecDeque},
    path::{Path, PathBuf},
    sync::Arc,
};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use metadata_cache::{
    changes::{ChangeFeed, Changes},
    image::SharedImage,
};
use replica::{LogExtent, StoredReplica};
use runtime::{
    StopSignal, TaskHandle, TaskKind, Tasks,
    blocking::{self, BlockingWork},
};

use crate::{
    Partitions,
    directories::FEW_LOGS,
    durability::{high_watermarks::HighWatermarks, workers::Durability},
    maintenance::{paced_io, task::MaintenanceTask},
    partition::{
        Partition, Services,
        name::ReplicaId,
        state::{DesiredState, Running},
        table::LogsToOpen,
    },
    recovery::{clean_stop, scrub, task::RecoveryTask},
};

/// Up to this many partitions are handled one by one, and get their roles in the task itself.
const FEW_PARTITIONS: usize = 256;

/// The maximum number of logs that one job opens.
const OPENED_TOGETHER_MAX: usize = 32;

/// Reconciles the replicas of a broker with the cluster metadata.
#[derive(Debug)]
pub struct PartitionReconciler {
    partitions: Partitions,
    services: Arc<Services>,
    durability: Durability,
    image: SharedImage,
    feed: ChangeFeed,
    /// Logs that are waiting to be opened.
    to_open: VecDeque<(Arc<Partition>, PathBuf)>,
    /// The high watermarks that the previous process stored.
    stored: HighWatermarks,
    /// The logs that the previous process has closed, and that this one has not tried to open.
    closed: BTreeMap<ReplicaId, LogExtent>,
    /// The maintenance task. It stores high watermarks, too.
    maintenance: TaskHandle,
    recovery: TaskHandle,
}

impl PartitionReconciler {
    /// Starts the reconciler, the maintenance tasks and the flush threads. `data_dir` is the first
    /// data directory.
    pub fn start(tasks: &Tasks, partitions: &Partitions, image: &SharedImage, data_dir: &Path) {
        let stored = HighWatermarks::read(data_dir, partitions.log_dirs());
        let maintenance = MaintenanceTask::start(tasks, partitions, stored.clone());
        let services = Arc::clone(partitions.services());
        let durability = Durability::start(tasks, &services, &partitions.log_dirs().available());
        partitions.cleaner().start(tasks, partitions);
        paced_io::start(tasks, &services);
        scrub::start(tasks, partitions);
        let reconciler = Self {
            partitions: partitions.clone(),
            image: Arc::clone(image),
            feed: image.subscribe(),
            to_open: VecDeque::new(),
            stored,
            maintenance,
            closed: clean_stop::take(partitions.log_dirs()),
            recovery: RecoveryTask::start(tasks, partitions, Arc::clone(partitions.recovery())),
            services,
            durability,
        };
        tasks.spawn(TaskKind::LogFlush, "partition.reconciler", move |stop| reconciler.run(stop));
    }

    async fn run(mut self, stop: StopSignal) {
        let mut running: FuturesUnordered<BlockingWork<()>> = FuturesUnordered::new();
        loop {
            let threads = self.services.settings.recovery_threads.max(1);
            while running.len() < threads && !self.to_open.is_empty() {
                running.push(self.open_next());
            }
            tokio::select! {
                to_open = self.partitions.next_logs_to_open() => self.schedule(to_open).await,
                (changes, version) = self.feed.next() => {
                    self.assign(self.affected(&changes)).await;
                    self.services.session.set_metadata_version(version);
                }
                Some(()) = running.next(), if !running.is_empty() => {}
                () = stop.requested() => break,
            }
        }
        while let Some(()) = running.next().await {}
        // The maintenance task writes the same file, so it must stop first.
        self.maintenance.ended().await;
        self.recovery.ended().await;
        let closed = self.close_all().await;
        let Self { durability, partitions, stored, .. } = self;
        blocking::run(move || {
            durability.close();
            stored.write_last(closed.iter().map(|(id, it)| (*id, it.high_watermark)).collect());
            let proofs = closed.iter().filter_map(|(id, it)| Some((*id, it.closed_with?)));
            clean_stop::write(partitions.log_dirs(), proofs);
        })
        .await;
    }

    /// Opens the next log, or several if many wait. Most of them then take less time than the
    /// switch to another thread.
    fn open_next(&mut self) -> BlockingWork<()> {
        let count = self.to_open.len().div_ceil(FEW_PARTITIONS).min(OPENED_TOGETHER_MAX);
        let logs = self.to_open.drain(..count).map(|(partition, dir)| {
            let name = partition.name();
            let high_watermark = self.stored.get(name.topic_id, name.partition);
            let at_start = StoredReplica { high_watermark, closed_with: self.closed.remove(&name.id()) };
            (self.partitions.take_deleted(name.id()).unwrap_or(at_start), partition, dir)
        });
        let logs: Vec<_> = logs.collect();
        blocking::run(move || {
            for (stored, partition, dir) in logs {
                partition.open(&dir, stored);
            }
        })
    }

    async fn schedule(&mut self, to_open: LogsToOpen) {
        // The metadata may have changed since the partitions were added.
        self.assign(to_open.iter().map(|(partition, _)| Arc::clone(partition)).collect()).await;
        for (partition, dir) in to_open {
            match dir {
                // The clients of all topics depend on the coordinators.
                Some(dir) if partition.name().topic.is_internal() => {
                    self.to_open.push_front((partition, dir))
                }
                Some(dir) => self.to_open.push_back((partition, dir)),
                None => {}
            }
        }
    }

    /// Gives partitions their current desired states.
    async fn assign(&self, partitions: Vec<Arc<Partition>>) {
        let image = Arc::clone(&self.image);
        let mut defaults = self.services.config.topic_defaults();
        let is_short = partitions.len() <= FEW_PARTITIONS;
        let mut assign = move || {
            for of_topic in partitions.chunk_by(|a, b| a.name().topic_id == b.name().topic_id) {
                let topic = image.read(|state| state.topic_by_id(of_topic.first()?.name().topic_id).cloned());
                let Some(topic) = topic else { continue };
                let config = defaults.shared_config(&topic);
                for partition in of_topic {
                    if let Some(desired) =
                        DesiredState::of(&image, &topic, &config, partition.name().partition)
                    {
                        partition.assign(desired);
                    }
                }
            }
        };
        if is_short { assign() } else { blocking::run(assign).await }
    }

    /// Returns the partitions whose desired state may have changed.
    fn affected(&self, changes: &Changes) -> Vec<Arc<Partition>> {
        if changes.full || changes.topic_defaults || !changes.brokers.is_empty() {
            return self.partitions.all();
        }
        let id_of =
            |name: &common::TopicName| self.image.read(|state| Some(state.topic(name.as_str())?.topic_id));
        let of_topics = changes.topics.iter().filter_map(id_of).flat_map(|id| self.partitions.of_topic(id));
        let single =
            changes.partitions.iter().filter_map(|(topic, id)| self.partitions.get_by_id(*topic, *id));
        of_topics.chain(single).collect()
    }

    /// Closes all logs, so that the next start need not scan them. If there are too many, those
    /// that another replica can repair share one sync instead.
    async fn close_all(&self) -> Vec<(ReplicaId, StoredReplica)> {
        let partitions = self.partitions.all();
        let has_many = partitions.len() > FEW_LOGS;
        let parts = partitions.chunks(partitions.len().div_ceil(CLOSING_MAX).max(1)).map(<[_]>::to_vec);
        let close = move |partition: Arc<Partition>| {
            let mut running = partition.take_log()?;
            let stored = running.to_stored();
            if has_many && has_second_copy(&partition, &running) && running.log.can_skip_close() {
                running.log.cancel_jobs();
            } else if let Err(error) = running.log.close() {
                tracing::warn!(event = "partition.not_closed", partition = %partition.name(), "{error}");
            }
            Some((partition.name().id(), stored?))
        };
        let close_part =
            |part: Vec<_>| blocking::run(move || part.into_iter().filter_map(close).collect::<Vec<_>>());
        join_all(parts.map(close_part)).await.concat()
    }
}

/// Whether a replica that can be elected has all records of this log.
fn has_second_copy(partition: &Partition, running: &Running) -> bool {
    let DesiredState { config, metadata } = &partition.peek().desired;
    !partition.services.replica_settings(config, metadata).committed_may_be_lost
        && running.completeness.witnesses(metadata).next().is_some()
        && running.replica.high_watermark() == running.log.log_end()
}

/// The number of logs that are closed in parallel. Closing a log takes a few syncs, and a disk can
/// do several at a time.
const CLOSING_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::BrokerId;
    use settings::Configs;

    use crate::testing::{ME, partition};

    #[test]
    fn only_a_second_copy_protects_a_log_that_is_not_closed() {
        let both = [ME, BrokerId(2)];
        let is_protected = |topic: &Configs, isr: &[BrokerId]| {
            let partition = partition(&SimDisk::new(), topic, &[], &both, isr);
            super::has_second_copy(&partition, &partition.take_log().unwrap())
        };
        let unclean = Configs::from([("unclean.leader.election.enable".into(), "true".into())]);
        assert!(is_protected(&Configs::new(), &both));
        assert!(!is_protected(&Configs::new(), &[ME]));
        assert!(!is_protected(&unclean, &both));
    }
}

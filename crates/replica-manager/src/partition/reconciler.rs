//! The task that makes the replicas match the cluster metadata: it opens their logs, assigns their
//! roles and closes them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use cluster_link::{
    changes::{ChangeFeed, Changes},
    image::SharedImage,
};
use common::{BrokerStatus, Partition as Metadata, PartitionId, Topic, TopicId};
use futures_util::{StreamExt, stream::FuturesUnordered};
use replica::PartitionMetadata;
use runtime::{
    StopSignal, TaskHandle, TaskKind, Tasks,
    blocking::{self, BlockingWork},
};
use settings::topic_config::TopicConfig;

use super::{
    Partition, Partitions, Services,
    durability::{flush::CHECKPOINT_THREADS, high_watermarks::HighWatermarks, journals::Journals},
    maintenance::{compaction, scrub, segment_age, task::MaintenanceTask},
    state::DesiredState,
    table::LogsToOpen,
};

/// Reconciles the replicas of a broker with the cluster metadata.
#[derive(Debug)]
pub struct PartitionReconciler {
    partitions: Partitions,
    services: Arc<Services>,
    image: SharedImage,
    feed: ChangeFeed,
    /// Logs that are waiting to be opened.
    to_open: Vec<(Arc<Partition>, PathBuf)>,
    /// The high watermarks that the previous process stored.
    stored: HighWatermarks,
    /// The maintenance task. It stores high watermarks, too.
    maintenance: TaskHandle,
}

impl PartitionReconciler {
    /// Starts the reconciler, the maintenance tasks and the flush threads. `data_dir` is the first
    /// data directory.
    pub fn start(tasks: &Tasks, partitions: &Partitions, image: &SharedImage, data_dir: &Path) {
        let stored = HighWatermarks::read(data_dir, partitions.services().log_dirs());
        let maintenance = MaintenanceTask::start(tasks, partitions, stored.clone());
        let services = Arc::clone(partitions.services());
        services.flush.start(tasks, "partition.flush", services.settings.flush_threads, Partition::flush);
        services.checkpoints.start(tasks, "partition.checkpoint", CHECKPOINT_THREADS, Partition::checkpoint);
        Journals::start(tasks, &services);
        compaction::start(tasks, partitions);
        scrub::start(tasks, partitions);
        segment_age::start(tasks, partitions);
        let reconciler = Self {
            partitions: partitions.clone(),
            image: Arc::clone(image),
            feed: image.subscribe(),
            to_open: Vec::new(),
            stored,
            maintenance,
            services,
        };
        tasks.spawn(TaskKind::LogFlush, "partition.reconciler", move |stop| reconciler.run(stop));
    }

    async fn run(mut self, stop: StopSignal) {
        let mut running: FuturesUnordered<BlockingWork<()>> = FuturesUnordered::new();
        loop {
            while running.len() < self.services.settings.recovery_threads.max(1)
                && let Some((partition, dir)) = self.to_open.pop()
            {
                let name = partition.name();
                let high_watermark = self.stored.get(name.topic_id, name.partition);
                running.push(blocking::run(move || partition.open(&dir, high_watermark)));
            }
            tokio::select! {
                to_open = self.partitions.next_logs_to_open() => self.schedule(to_open),
                (changes, version) = self.feed.next() => {
                    self.apply(&changes);
                    self.services.set_metadata_version(version);
                }
                Some(()) = running.next(), if !running.is_empty() => {}
                () = stop.requested() => break,
            }
        }
        while let Some(()) = running.next().await {}
        // The maintenance task writes the same file, so it must stop first.
        self.maintenance.ended().await;
        let high_watermarks = self.stored.current(&self.partitions);
        self.close_all().await;
        self.services.journals.close().await;
        let mut stored = self.stored;
        blocking::run(move || stored.write(high_watermarks)).await;
    }

    fn schedule(&mut self, to_open: LogsToOpen) {
        // The metadata may have changed since the partitions were added.
        let topics = to_open.iter().map(|(partition, _)| partition.name().topic.clone()).collect();
        self.to_open.extend(to_open.into_iter().filter_map(|(partition, dir)| Some((partition, dir?))));
        self.apply(&Changes { topics, ..Changes::default() });
    }

    fn apply(&self, changes: &Changes) {
        for (partition, desired) in self.affected(changes) {
            partition.assign(desired);
        }
    }

    /// Returns the partitions that `changes` affects, with their new desired states.
    fn affected(&self, changes: &Changes) -> Vec<(Arc<Partition>, DesiredState)> {
        let everything = changes.full || changes.configs || !changes.brokers.is_empty();
        let is_affected = |topic: &Topic, desired: &DesiredState| {
            let replicas = &desired.metadata.partition.replicas;
            changes.full
                || changes.configs
                || changes.topics.contains(&topic.topic_name)
                || replicas.iter().any(|replica| changes.brokers.contains(replica))
        };
        let ids: BTreeSet<TopicId> = if everything {
            self.partitions.topic_ids()
        } else {
            let id_of = |name: &common::TopicName| {
                self.image.read(|state| state.topic(name.as_str()).map(|topic| topic.topic_id))
            };
            changes.topics.iter().filter_map(id_of).collect()
        };
        let defaults = self.services.config.topic_defaults();
        let mut affected = Vec::new();
        for id in ids {
            let Some(topic) = self.image.read(|state| state.topic_by_id(id).cloned()) else { continue };
            let config = Arc::new(defaults.apply_to(&topic));
            for partition in self.partitions.of_topic(id) {
                let desired = desired_state(&self.image, &topic, &config, partition.name().partition);
                if let Some(desired) = desired.filter(|desired| is_affected(&topic, desired)) {
                    affected.push((partition, desired));
                }
            }
        }
        affected
    }

    /// Closes all logs, so that the next start need not scan them.
    async fn close_all(&self) {
        let mut closing = FuturesUnordered::new();
        let mut partitions = self.partitions.all().into_iter();
        loop {
            while closing.len() < CLOSING_MAX
                && let Some(partition) = partitions.next()
            {
                closing.push(blocking::run(move || {
                    if let Err(error) = partition.close() {
                        let name = partition.name();
                        tracing::warn!(event = "partition.not_closed", partition = %name, "{error}");
                    }
                }));
            }
            if closing.next().await.is_none() {
                return;
            }
        }
    }
}

/// The number of logs that are closed in parallel. Closing a log takes a few syncs, and a disk can
/// do several at a time.
const CLOSING_MAX: usize = 16;

/// Returns the desired state of partition `id` of `topic`. `config` holds the topic's settings.
pub(super) fn desired_state(
    image: &SharedImage,
    topic: &Topic,
    config: &Arc<TopicConfig>,
    id: PartitionId,
) -> Option<DesiredState> {
    let index = usize::try_from(id.0).ok()?;
    let partition: &Metadata = topic.partitions.get(index)?;
    let online = image.read(|state| {
        let online = |id: &common::BrokerId| {
            let broker = state.broker(*id).filter(|broker| broker.status == BrokerStatus::Online)?;
            Some((*id, broker.broker_epoch))
        };
        partition.replicas.iter().filter_map(online).collect()
    });
    let metadata = PartitionMetadata { partition: partition.clone(), online };
    Some(DesiredState { metadata, config: Arc::clone(config) })
}

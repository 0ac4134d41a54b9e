//! The public handle of a consumer. It has at most one fetch per leader in flight, even while the
//! caller processes records.

use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
};

use common::{BrokerId, Offset, PartitionId};
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::time::sleep_until;

use super::{
    ConsumeError, ConsumerOptions, FetchedRecords, IsolationLevel, StartAt,
    assigned_partition::AssignedPartition,
    leaders::{ConsumerEvent, LeaderState},
};
use crate::{
    cluster::{Cluster, ClusterError, MetadataRefresher},
    offsets::{OffsetSpec, TopicPartition},
};

/// Reads assigned partitions. It makes progress only while [`next`](Self::next) is being awaited.
pub struct Consumer {
    pub(super) cluster: Cluster,
    pub(super) options: ConsumerOptions,
    /// The keys are never reused, so a late response cannot affect another partition.
    pub(super) partitions: BTreeMap<usize, AssignedPartition>,
    /// The key for the next partition to be assigned.
    next_key: usize,
    pub(super) leaders: BTreeMap<BrokerId, LeaderState>,
    /// Whether anything has changed since the consumer last tried to start fetches.
    pub(super) has_changed: bool,
    pub(super) ready: VecDeque<FetchedRecords>,
    pub(super) ready_bytes: usize,
    /// Errors to return from [`next`](Self::next).
    pub(super) errors: VecDeque<ConsumeError>,
    pub(super) metadata: MetadataRefresher,
    /// Rotates the order of partitions, so that each fetch begins with a different one.
    pub(super) turn: usize,
    pub(super) events: FuturesUnordered<BoxFuture<'static, ConsumerEvent>>,
}

impl Consumer {
    /// Creates a consumer without partitions.
    pub fn new(cluster: Cluster, options: ConsumerOptions) -> Self {
        Self {
            metadata: MetadataRefresher::new(cluster.clone()),
            cluster,
            options,
            partitions: BTreeMap::new(),
            next_key: 0,
            leaders: BTreeMap::new(),
            has_changed: false,
            ready: VecDeque::new(),
            ready_bytes: 0,
            errors: VecDeque::new(),
            turn: 0,
            events: FuturesUnordered::new(),
        }
    }

    /// Adds partitions, which must not be assigned yet. If all start positions are explicit
    /// offsets, this does not wait for partition leaders.
    ///
    /// # Errors
    /// Returns an error if a partition does not exist or its start offset cannot be looked up.
    pub async fn assign(
        &mut self,
        starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<(), ConsumeError> {
        for (topic_partition, position) in
            start_offsets(&self.cluster, starts, self.options.isolation_level).await?
        {
            let assigned = AssignedPartition {
                topic: topic_partition.topic.into(),
                partition: topic_partition.partition,
                position,
                is_fetching: false,
                is_stopped: false,
                fetch_alone: false,
                retry_at: None,
                failure: None,
            };
            self.partitions.insert(self.next_key, assigned);
            self.next_key += 1;
        }
        self.has_changed = true;
        Ok(())
    }

    /// Removes a partition and drops its buffered records.
    pub fn release(&mut self, topic: &str, partition: PartitionId) {
        self.drop_ready(topic, partition);
        self.partitions.retain(|_, assigned| !assigned.is(topic, partition));
    }

    /// Moves a partition's position to another offset and drops its buffered records.
    pub fn seek(&mut self, topic: &str, partition: PartitionId, position: Offset) {
        self.drop_ready(topic, partition);
        for assigned in self.partitions.values_mut().filter(|assigned| assigned.is(topic, partition)) {
            (assigned.position, assigned.is_stopped, assigned.failure) = (position, false, None);
        }
    }

    fn drop_ready(&mut self, topic: &str, partition: PartitionId) {
        self.has_changed = true;
        self.ready.retain(|records| !records.is_from(topic, partition));
        self.ready_bytes = self.ready.iter().map(FetchedRecords::bytes).sum();
    }

    /// The offset of the next record that [`next`](Self::next) returns for a partition.
    pub fn position(&self, topic: &str, partition: PartitionId) -> Option<Offset> {
        // Buffered records have advanced the position but have not been returned yet.
        let ready = self.ready.iter().find(|records| records.is_from(topic, partition));
        let assigned = self.partitions.values().find(|assigned| assigned.is(topic, partition));
        ready.map(|ready| ready.from).or_else(|| assigned.map(|assigned| assigned.position))
    }

    /// Returns the next records from any partition, waiting until some are available. Cancel safe.
    ///
    /// # Errors
    /// Returns an error if a partition cannot be read. The other partitions continue.
    pub async fn next(&mut self) -> Result<FetchedRecords, ConsumeError> {
        loop {
            // Nothing new can be started while records are buffered and nothing has changed.
            let wake = if self.has_changed || self.ready.is_empty() { self.start_fetches() } else { None };
            if let Some(records) = self.ready.pop_front() {
                let was_full = self.is_full();
                self.ready_bytes -= records.bytes();
                self.has_changed |= was_full;
                return Ok(records);
            }
            if let Some(error) = self.errors.pop_front() {
                return Err(error);
            }
            tokio::select! {
                Some(event) = self.events.next() => self.handle(event),
                () = async {
                    match wake {
                        Some(at) => sleep_until(at).await,
                        None => pending().await,
                    }
                } => {}
            }
        }
    }
}

/// Resolves each partition's start offset. This is a free function because the future must not
/// borrow the consumer.
async fn start_offsets(
    cluster: &Cluster,
    starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    isolation: IsolationLevel,
) -> Result<Vec<(TopicPartition, Offset)>, ConsumeError> {
    let mut positions = Vec::new();
    let mut listed = Vec::new();
    for (topic_partition, start) in starts {
        match start {
            StartAt::Offset(offset) => {
                let topic = cluster.topic_with(&topic_partition.topic, topic_partition.partition).await?;
                if topic.partition(topic_partition.partition).is_none() {
                    let TopicPartition { topic: name, partition } = topic_partition;
                    let partitions = topic.partitions.len();
                    return Err(ClusterError::UnknownPartition { topic: name, partition, partitions }.into());
                }
                positions.push((topic_partition, offset));
            }
            StartAt::Listed(spec) => listed.push((topic_partition, spec)),
        }
    }
    let mut at_end = Vec::new();
    for (topic_partition, offset) in cluster.offsets_as(isolation, listed).await? {
        match offset {
            Some(offset) => positions.push((topic_partition, offset)),
            None => at_end.push((topic_partition, OffsetSpec::Latest)),
        }
    }
    let ends = cluster.offsets_as(isolation, at_end).await?;
    positions.extend(ends.into_iter().map(|(partition, end)| (partition, end.unwrap_or_default())));
    Ok(positions)
}

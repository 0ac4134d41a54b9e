//! The queues of all partitions to which a producer writes.

use std::{collections::HashMap, sync::Arc};

use common::{BrokerId, PartitionId};
use record_batch::{BatchBuilder, NewRecord};
use tokio::time::Instant;

use super::{
    Delivery, ProducerOptions,
    delivery::{BatchCompletion, BufferUsage},
    partitioner::{StickyPartitioner, partition_of_key},
    queue::{PartitionQueue, ProducerIdentity},
};
use crate::{
    cluster::{ClusterError, TopicMetadata},
    offsets::TopicPartition,
};

/// Identifies the queue of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct QueueId {
    pub(super) topic: usize,
    pub(super) partition: usize,
}

/// The queues of all topics.
#[derive(Debug, Default)]
pub(super) struct Accumulator {
    index: HashMap<Arc<str>, usize>,
    topics: Vec<TopicQueues>,
    /// Chooses the initial partition for records without a key.
    random: fastrand::Rng,
    /// Whether the batches belong to transactions.
    is_transactional: bool,
}

#[derive(Debug)]
pub(super) struct TopicQueues {
    pub(super) metadata: Arc<TopicMetadata>,
    /// Indexed by partition id.
    pub(super) queues: Vec<PartitionQueue>,
    partitioner: StickyPartitioner,
}

impl Accumulator {
    pub(super) fn new(is_transactional: bool) -> Self {
        Self { is_transactional, ..Self::default() }
    }

    /// Queues a record of about `size` bytes. `None` means that the topic is not
    /// [registered](Self::register) yet. The flag is true if the sender must be woken.
    pub(super) fn append(
        &mut self,
        topic: &str,
        partition: Option<PartitionId>,
        record: &NewRecord<'_>,
        size: usize,
        options: &ProducerOptions,
        buffer: &Arc<BufferUsage>,
    ) -> Option<Result<(Delivery, bool), ClusterError>> {
        let topic = self.topics.get_mut(*self.index.get(topic)?)?;
        let partition = topic.choose_partition(partition, record, size, options.batch_bytes);
        let name = &topic.metadata.name;
        let queue = usize::try_from(partition.0).ok().and_then(|index| topic.queues.get_mut(index));
        let Some(queue) = queue else {
            let partitions = topic.metadata.partitions.len();
            let topic = name.to_string();
            return Some(Err(ClusterError::UnknownPartition { topic, partition, partitions }));
        };
        let completion = || BatchCompletion::new(name.clone(), partition, buffer.clone());
        let is_transactional = self.is_transactional;
        let builder = || {
            let builder = BatchBuilder::new(options.compression);
            if is_transactional { builder.transactional() } else { builder }
        };
        let limit = options.batch_bytes;
        let now = Instant::now();
        Some(Ok(queue.append(record, size, limit, builder, now, completion)))
    }

    /// Adds a topic or updates its metadata.
    pub(super) fn register(&mut self, metadata: Arc<TopicMetadata>) {
        let next = self.topics.len();
        let index = *self.index.entry(metadata.name.clone()).or_insert(next);
        if index == next {
            let partitioner = StickyPartitioner::new(self.random.u32(..));
            self.topics.push(TopicQueues { metadata: metadata.clone(), queues: Vec::new(), partitioner });
        }
        let Some(topic) = self.topics.get_mut(index) else { return };
        let count = metadata.partitions.len().max(topic.queues.len());
        topic.queues.resize_with(count, PartitionQueue::default);
        topic.metadata = metadata;
    }

    /// Resets the sequence numbers of all partitions, see [`PartitionQueue::forget_sequence`].
    pub(super) fn forget_sequences(&mut self, checked: Option<ProducerIdentity>) {
        self.queues().for_each(|(_, _, queue)| queue.forget_sequence(checked));
    }

    pub(super) fn names(&self) -> Vec<Arc<str>> {
        self.topics.iter().map(|topic| topic.metadata.name.clone()).collect()
    }

    pub(super) fn topic(&self, queue_id: QueueId) -> Option<&Arc<TopicMetadata>> {
        self.topics.get(queue_id.topic).map(|topic| &topic.metadata)
    }

    pub(super) fn topic_partition(&self, queue_id: QueueId) -> Option<TopicPartition> {
        let partition = PartitionId(i32::try_from(queue_id.partition).ok()?);
        Some(TopicPartition::new(&*self.topic(queue_id)?.name, partition))
    }

    pub(super) fn queue(&mut self, queue_id: QueueId) -> Option<&mut PartitionQueue> {
        self.topics.get_mut(queue_id.topic)?.queues.get_mut(queue_id.partition)
    }

    /// All queues with the leaders of their partitions.
    pub(super) fn queues(
        &mut self,
    ) -> impl Iterator<Item = (QueueId, Option<BrokerId>, &mut PartitionQueue)> {
        self.topics.iter_mut().enumerate().flat_map(|(topic, TopicQueues { metadata, queues, .. })| {
            queues.iter_mut().enumerate().map(move |(partition, queue)| {
                let leader = metadata.partitions.get(partition).and_then(|partition| partition.leader);
                (QueueId { topic, partition }, leader.map(|leader| leader.broker), queue)
            })
        })
    }
}

impl TopicQueues {
    fn choose_partition(
        &mut self,
        partition: Option<PartitionId>,
        record: &NewRecord<'_>,
        size: usize,
        batch_bytes: usize,
    ) -> PartitionId {
        let partitions = &self.metadata.partitions;
        let by_key = || record.key.and_then(|key| partition_of_key(key, partitions.len()));
        let has_leader =
            |index: usize| partitions.get(index).is_some_and(|partition| partition.leader.is_some());
        partition
            .or_else(by_key)
            .or_else(|| self.partitioner.next(size, batch_bytes, partitions.len(), has_leader))
            // A topic without partitions has no queues, so the caller reports the error.
            .unwrap_or_default()
    }
}

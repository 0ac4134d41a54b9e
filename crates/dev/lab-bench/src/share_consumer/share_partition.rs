//! The partitions of a share group in requests.

use std::sync::Arc;

use common::PartitionId;
use kafka_client::offsets::TopicPartition;
use uuid::Uuid;

/// A partition that the consumer reads. In a sorted collection, the partitions of a topic are
/// adjacent.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SharePartition {
    pub(super) topic_id: Uuid,
    pub(super) partition: PartitionId,
    pub(super) topic: Arc<str>,
}

impl SharePartition {
    /// The partition without the topic id.
    pub(super) fn name(&self) -> TopicPartition {
        TopicPartition::new(&*self.topic, self.partition)
    }
}

/// Combines adjacent items of the same topic.
pub(super) fn group_by_topic<T>(items: impl IntoIterator<Item = (Uuid, T)>) -> Vec<(Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for (topic_id, item) in items {
        match topics.last_mut() {
            Some((last, items)) if *last == topic_id => items.push(item),
            _ => topics.push((topic_id, vec![item])),
        }
    }
    topics
}

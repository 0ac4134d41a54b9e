//! The identity of a partition.

use std::fmt;

use common::{PartitionId, TopicId, TopicName};

/// Identifies a replica of this broker.
pub type ReplicaId = (TopicId, PartitionId);

/// The identity of a partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionName {
    pub topic: TopicName,
    /// The topic's id. A topic that is deleted and recreated gets a new id.
    pub topic_id: TopicId,
    /// The index of the partition in the topic.
    pub partition: PartitionId,
}

impl PartitionName {
    pub(crate) fn id(&self) -> ReplicaId {
        (self.topic_id, self.partition)
    }
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

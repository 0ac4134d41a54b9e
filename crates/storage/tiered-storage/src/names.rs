//! The names of the objects.
//!
//! | name | content |
//! |---|---|
//! | `tier/TOPIC_ID/PARTITION/FIRST_OFFSET-LEADER_EPOCH-ID` | a log object |
//! | `tier/TOPIC_ID/PARTITION/manifest-LEADER_EPOCH-ID` | the list of log objects |
//! | `tier-topics/TOPIC_ID` | the name of a topic that has objects |
//! | `tier-clusters/QUORUM_ID` | the identity of the store that a cluster uses |
//!
//! Topic ids are random, so several clusters can share an object store, and requests are spread
//! over its partitions.

use std::fmt;

use common::{LeaderEpoch, Offset, PartitionId, QuorumId, TierPointer, TopicId};
use uuid::Uuid;

use crate::manifest::TierObject;

/// The directory that lists the topics that have objects.
pub(crate) const TOPICS: &str = "tier-topics";

/// A partition in object storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierPartition {
    pub topic_id: TopicId,
    /// The index of the partition in the topic.
    pub partition: PartitionId,
}

impl TierPartition {
    pub(crate) fn directory(&self) -> String {
        format!("{}/{}", topic_directory(self.topic_id), self.partition)
    }

    pub(crate) fn manifest(&self, pointer: &TierPointer) -> String {
        ObjectName {
            partition: *self,
            start: None,
            leader_epoch: pointer.manifest_epoch,
            id: pointer.manifest,
        }
        .to_string()
    }

    pub(crate) fn log_object(&self, object: &TierObject) -> String {
        let TierObject { start, leader_epoch, id, .. } = *object;
        ObjectName { partition: *self, start: Some(start), leader_epoch, id }.to_string()
    }
}

/// The name of a log object or a manifest.
pub(crate) struct ObjectName {
    partition: TierPartition,
    /// The first offset of a log object. `None` for a manifest.
    pub(crate) start: Option<Offset>,
    /// The epoch in which the object was written.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) id: Uuid,
}

impl ObjectName {
    /// Returns `None` unless a broker could have written exactly this name. Other objects, such as
    /// an operator's copies, must never be deleted.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [_, topic_id, partition, file] = name.split('/').collect::<Vec<_>>()[..] else { return None };
        let (start, rest) = file.split_once('-')?;
        let (leader_epoch, id) = rest.rsplit_once('-')?;
        let parsed = Self {
            partition: TierPartition { topic_id: topic_id.parse().ok()?, partition: partition.parse().ok()? },
            start: start.parse().ok().map(Offset),
            leader_epoch: leader_epoch.parse().ok()?,
            id: id.parse().ok()?,
        };
        (parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = self.start.map_or_else(|| "manifest".to_owned(), |start| format!("{:020}", start.0));
        write!(f, "{}/{start}-{}-{}", self.partition.directory(), self.leader_epoch, self.id.simple())
    }
}

pub(crate) fn topic_directory(topic_id: TopicId) -> String {
    format!("tier/{topic_id}")
}

pub(crate) fn topic_marker(topic_id: TopicId) -> String {
    format!("{TOPICS}/{topic_id}")
}

pub(crate) fn store_identity(quorum_id: QuorumId) -> String {
    format!("tier-clusters/{quorum_id}")
}

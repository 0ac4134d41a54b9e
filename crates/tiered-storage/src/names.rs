//! The names of the objects.
//!
//! | name | content |
//! |---|---|
//! | `tier/TOPIC_ID/PARTITION/FIRST_OFFSET-LEADER_EPOCH-ID` | a log object |
//! | `tier/TOPIC_ID/PARTITION/manifest-LEADER_EPOCH-ID` | the list of log objects |
//! | `tier-topics/TOPIC_ID` | the name of a topic that has objects |
//!
//! Topic ids are random, so several clusters can share an object store, and requests are spread
//! over its partitions.

use common::{LeaderEpoch, PartitionId, TierPointer, TopicId};
use uuid::Uuid;

use crate::manifest::TierObject;

/// The directory that lists the topics that have objects.
pub(crate) const TOPICS: &str = "tier-topics";

/// A partition in object storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierPartition {
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The index of the partition in the topic.
    pub partition: PartitionId,
}

impl TierPartition {
    pub(crate) fn directory(&self) -> String {
        format!("{}/{}", topic_directory(self.topic_id), self.partition)
    }

    pub(crate) fn manifest(&self, pointer: &TierPointer) -> String {
        format!("{}/manifest-{}-{}", self.directory(), pointer.manifest_epoch, pointer.manifest.simple())
    }

    pub(crate) fn log_object(&self, object: &TierObject) -> String {
        let TierObject { start, leader_epoch, id, .. } = object;
        format!("{}/{:020}-{leader_epoch}-{}", self.directory(), start.0, id.simple())
    }
}

pub(crate) fn topic_directory(topic_id: TopicId) -> String {
    format!("tier/{topic_id}")
}

pub(crate) fn topic_marker(topic_id: TopicId) -> String {
    format!("{TOPICS}/{topic_id}")
}

/// Returns the leader epoch and the id of a manifest. `None` for other objects.
pub(crate) fn manifest_id(name: &str) -> Option<(LeaderEpoch, Uuid)> {
    let (epoch, id) = name.rsplit('/').next()?.strip_prefix("manifest-")?.split_once('-')?;
    Some((epoch.parse().ok()?, id.parse().ok()?))
}

/// Returns the leader epoch in which an object was written.
pub(crate) fn leader_epoch_of(name: &str) -> Option<LeaderEpoch> {
    name.rsplit('/').next()?.split('-').nth(1)?.parse().ok()
}

//! Deleted topics that can still be restored.

use std::sync::Arc;

use common::{
    BrokerEpoch, BrokerId, CowMap, MetadataVersion, Topic, TopicId,
    limits::{DELETED_PARTITIONS_MAX, DELETED_TOPICS_MAX},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::digest::{self, Digest};

/// A deleted topic. Brokers keep its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DeletedTopic {
    /// The topic as it was when deleted, excluding brokers that have since been removed.
    pub topic: Arc<Topic>,
    /// The metadata version of the deletion.
    pub deleted_at: MetadataVersion,
    /// The time until which the topic can be restored, in Unix milliseconds.
    pub restorable_until_ms: u64,
}

impl DeletedTopic {
    /// Whether a broker with this last loss of a disk still has its records of the topic.
    pub fn survives(&self, disk_lost_at: Option<BrokerEpoch>) -> bool {
        disk_lost_at.is_none_or(|lost| u64::try_from(lost.0).is_ok_and(|lost| lost < self.deleted_at.0))
    }
}

/// The deleted topics that can be restored. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DeletedTopics {
    topics: CowMap<(MetadataVersion, TopicId), DeletedTopic>,
    /// The version at which each topic was deleted.
    deleted_at: CowMap<TopicId, MetadataVersion>,
}

impl DeletedTopics {
    pub fn get(&self, id: TopicId) -> Option<&DeletedTopic> {
        self.topics.get(&(*self.deleted_at.get(&id)?, id))
    }

    /// The deleted topics. The oldest deletion comes first.
    pub fn iter(&self) -> impl Iterator<Item = &DeletedTopic> {
        self.topics.values()
    }

    pub fn len(&self) -> usize {
        self.topics.len()
    }

    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The total number of partitions in deleted topics.
    pub fn partition_count(&self) -> usize {
        self.iter().map(|deleted| deleted.topic.partitions.len()).sum()
    }

    pub(crate) fn insert(&mut self, deleted: DeletedTopic) {
        self.deleted_at.insert(deleted.topic.topic_id, deleted.deleted_at);
        self.topics.insert((deleted.deleted_at, deleted.topic.topic_id), deleted);
    }

    pub(crate) fn remove(&mut self, id: TopicId) -> Option<DeletedTopic> {
        let deleted_at = self.deleted_at.remove(&id)?;
        self.topics.remove(&(deleted_at, id))
    }

    /// Removes a broker's replicas, because its disk may be empty if it registers again.
    pub(crate) fn remove_broker(&mut self, broker: BrokerId) {
        let has_replica =
            |deleted: &&DeletedTopic| deleted.topic.partitions.iter().any(|it| it.replicas.contains(&broker));
        let affected: Vec<DeletedTopic> = self.iter().filter(has_replica).cloned().collect();
        for mut deleted in affected {
            for partition in &mut Arc::make_mut(&mut deleted.topic).partitions {
                partition.replicas.retain(|id| *id != broker);
                partition.isr.retain(|id| *id != broker);
                partition.eligible_leader_replicas.retain(|id| *id != broker);
                partition.leader = partition.leader.filter(|id| *id != broker);
            }
            self.insert(deleted);
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let add = |hash: Digest, deleted: &DeletedTopic| {
            let hash = hash.word(digest::topic(&deleted.topic));
            let partitions = deleted.topic.partitions.iter();
            partitions
                .fold(hash, |hash, it| hash.word(digest::partition(deleted.topic.topic_id, it)))
                .word(deleted.deleted_at.0)
                .word(deleted.restorable_until_ms)
        };
        self.iter().fold(Digest::new(9), add).finish()
    }

    /// Checks the limits, and that no deleted topic shares its id with an existing topic.
    pub(crate) fn check(&self, exists: impl Fn(TopicId) -> bool) -> Result<(), String> {
        let (topics, partitions) = (self.len(), self.partition_count());
        if topics > DELETED_TOPICS_MAX || partitions > DELETED_PARTITIONS_MAX {
            return Err(format!(
                "{topics} deleted topics with {partitions} partitions exceed the maximum of \
                 {DELETED_TOPICS_MAX} topics or {DELETED_PARTITIONS_MAX} partitions"
            ));
        }
        match self.iter().find(|deleted| exists(deleted.topic.topic_id)) {
            Some(both) => Err(format!("topic {} exists, but is also deleted", both.topic.topic_name)),
            None => Ok(()),
        }
    }
}

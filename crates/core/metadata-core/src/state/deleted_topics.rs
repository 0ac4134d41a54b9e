//! Deleted topics that can still be restored.

use std::sync::Arc;

use common::{
    Broker, BrokerEpoch, BrokerId, CowMap, MetadataVersion, Partition, PartitionId, Topic, TopicId,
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
    /// The brokers of the topic that have registered with another or an older disk since the
    /// deletion. Their replicas are not in sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_disks: Vec<LostDisk>,
}

/// The first registration in which a broker lacked the disk that it had at a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LostDisk {
    pub broker_id: BrokerId,
    pub broker_epoch: BrokerEpoch,
}

impl LostDisk {
    /// Returns the loss that a registration shows. A loss that a running broker reports affects
    /// only single replicas.
    pub(crate) fn of_registration(before: &Broker, after: &Broker) -> Option<Self> {
        let Broker { broker_id, broker_epoch, disk_lost_at, .. } = *after;
        (broker_epoch != before.broker_epoch && disk_lost_at == Some(broker_epoch))
            .then_some(Self { broker_id, broker_epoch })
    }
}

impl DeletedTopic {
    /// Whether the `leaving` brokers may have the last copy of a record. Any replica may have it,
    /// unless a complete replica remains. `broker` returns a registration.
    pub fn needs_brokers<'a>(
        &self,
        leaving: &[BrokerId],
        broker: impl Fn(BrokerId) -> Option<&'a Broker>,
    ) -> bool {
        let remains = |id| !leaving.contains(&id) && broker(id).is_some_and(|it| self.is_intact(it));
        self.topic.partitions.iter().any(|partition| {
            partition.replicas.iter().any(|id| leaving.contains(id))
                && !self.electable(partition).any(remains)
        })
    }

    /// Returns a partition if its replica on `broker` counts as a complete copy.
    pub fn complete_partition(&self, id: PartitionId, broker: &Broker) -> Option<&Partition> {
        if !self.is_intact(broker) {
            return None;
        }
        let partition = self.topic.partitions.iter().find(|it| it.id == id)?;
        self.electable(partition).any(|it| it == broker.broker_id).then_some(partition)
    }

    /// Returns the partitions whose complete replicas were all on disks that are now lost.
    pub fn lost_partitions(&self) -> impl Iterator<Item = PartitionId> {
        let is_lost = |partition: &&Partition| {
            partition.replicas.iter().any(|id| self.has_lost_disk(*id))
                && self.electable(partition).next().is_none()
        };
        self.topic.partitions.iter().filter(is_lost).map(|partition| partition.id)
    }

    fn is_intact(&self, broker: &Broker) -> bool {
        // A loss can have happened at any time between its epoch and the next registration.
        let epoch = broker.broker_epoch;
        broker.disk_lost_at.is_none_or(|lost| lost < epoch && self.is_deleted_after(epoch))
    }

    /// Returns the ISR members and eligible replicas that are not on a lost disk.
    pub(crate) fn electable(&self, partition: &Partition) -> impl Iterator<Item = BrokerId> {
        let former = partition.isr.iter().chain(&partition.eligible_leader_replicas);
        former.copied().filter(|id| !self.has_lost_disk(*id))
    }

    /// Whether the deletion is later than the registration with this epoch.
    pub(crate) fn is_deleted_after(&self, epoch: BrokerEpoch) -> bool {
        u64::try_from(epoch.0).is_ok_and(|epoch| epoch < self.deleted_at.0)
    }

    fn has_lost_disk(&self, broker: BrokerId) -> bool {
        self.lost_disks.iter().any(|lost| lost.broker_id == broker)
    }

    fn has_replica(&self, broker: BrokerId) -> bool {
        self.topic.partitions.iter().any(|partition| partition.replicas.contains(&broker))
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
        let affected: Vec<_> = self.iter().filter(|it| it.has_replica(broker)).cloned().collect();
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

    pub(crate) fn add_lost_disk(&mut self, lost: LostDisk) {
        let is_first =
            |it: &&DeletedTopic| it.has_replica(lost.broker_id) && !it.has_lost_disk(lost.broker_id);
        let affected: Vec<_> = self.iter().filter(is_first).cloned().collect();
        for mut deleted in affected {
            deleted.lost_disks.push(lost);
            self.insert(deleted);
        }
    }

    pub(crate) fn remove_lost_disk(&mut self, lost: LostDisk) {
        let affected: Vec<_> = self.iter().filter(|it| it.lost_disks.contains(&lost)).cloned().collect();
        for mut deleted in affected {
            deleted.lost_disks.retain(|other| *other != lost);
            self.insert(deleted);
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let add = |hash: Digest, deleted: &DeletedTopic| {
            let hash = hash.word(digest::topic(&deleted.topic));
            let lost = deleted.lost_disks.iter();
            let hash = lost.fold(hash, |hash, it| hash.int(it.broker_id.0).int(it.broker_epoch.0));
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
        let topics = self.len();
        let partitions = self.partition_count();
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

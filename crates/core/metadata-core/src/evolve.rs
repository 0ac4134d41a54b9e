//! Applying events to the state. Events are not checked, because they have already been decided.

use std::sync::Arc;

use access::AclBinding;
use common::{Broker, MetadataVersion, Partition, PartitionId, Topic, TopicId, TopicName};

use crate::{
    Event, PreviousValue, State,
    state::{DeletedTopic, Delta, LostDisk},
};

impl State {
    /// Applies an event. This never fails, and repeating it has no effect. An event about an
    /// unknown object changes only the version.
    pub fn evolve(&mut self, version: MetadataVersion, event: &Event) {
        self.replace(version, event);
    }

    /// Like [`evolve`](Self::evolve), but returns the value that the event replaced.
    pub(crate) fn replace(&mut self, version: MetadataVersion, event: &Event) -> PreviousValue {
        self.version = version;
        self.replace_known(event).unwrap_or(PreviousValue::Nothing)
    }

    fn replace_known(&mut self, event: &Event) -> Option<PreviousValue> {
        match event {
            Event::TopicCreated { topic } => {
                let before = self.deleted_topics.remove(topic.topic_id);
                self.remove_topic(&topic.topic_name);
                self.insert_topic(Arc::clone(topic));
                before.map(PreviousValue::DeletedTopic)
            }
            Event::TopicDeleted { topic_name, topic_id, restorable_until_ms } => {
                self.delete_topic(topic_name, *topic_id, *restorable_until_ms).map(PreviousValue::Topic)
            }
            Event::TopicPurged { topic_id, .. } => {
                self.deleted_topics.remove(*topic_id).map(PreviousValue::DeletedTopic)
            }
            Event::TopicConfigsChanged { topic_name, topic_id, configs } => {
                self.topics.set_configs(topic_name, *topic_id, configs.clone()).map(PreviousValue::Configs)
            }
            Event::PartitionsAdded { topic_name, topic_id, partitions } => {
                self.add_partitions(topic_name, *topic_id, partitions)
            }
            Event::PartitionsChanged { topic_name, topic_id, partitions } => {
                self.change_partitions(topic_name, *topic_id, partitions)
            }
            Event::BrokerRegistered { broker } => self.register_broker(broker),
            Event::BrokerStatusChanged { broker_id, broker_epoch, status } => {
                self.brokers.set_status(*broker_id, *broker_epoch, *status).map(PreviousValue::Status)
            }
            Event::BrokerDemotionChanged { broker_id, broker_epoch, demotion } => {
                let broker = self.brokers.get(*broker_id).filter(|it| it.broker_epoch == *broker_epoch)?;
                self.register_broker(&Broker { demotion: demotion.clone().map(Box::new), ..broker.clone() })
            }
            Event::BrokerConfigsChanged { broker_id, configs } => {
                if let Some(id) = broker_id {
                    self.brokers.get(*id)?;
                }
                Some(PreviousValue::Configs(self.broker_configs.set(*broker_id, configs.clone())))
            }
            Event::GroupConfigsChanged { group_id, configs } => {
                Some(PreviousValue::Configs(self.group_configs.set(group_id, configs.clone())))
            }
            Event::AclsChanged { added, removed } => {
                self.change_acls(added, removed);
                None
            }
            Event::UserChanged { name, user } => {
                self.access.users.set(name, user.clone()).map(PreviousValue::User)
            }
            Event::DecoyKeyCreated { secret } => {
                self.access.users.set_decoy_key(secret.clone());
                None
            }
            Event::QuotasChanged { entity, limits } => {
                Some(PreviousValue::Quotas(self.access.quotas.set(entity, limits.clone())))
            }
            Event::BrokerRemoved { broker_id } => {
                self.broker_configs.remove(*broker_id);
                self.deleted_topics.remove_broker(*broker_id);
                self.brokers.remove(*broker_id).map(|before| PreviousValue::Broker(Box::new(before)))
            }
            Event::ProducerIdsAllocated { next_producer_id, .. } => {
                let before = std::mem::replace(&mut self.producer_ids.next, *next_producer_id);
                Some(PreviousValue::NextProducerId(before))
            }
            Event::FeatureLevelChanged { level } => {
                Some(PreviousValue::FeatureLevel(std::mem::replace(&mut self.features.level, *level)))
            }
            Event::QuorumIdAssigned { quorum_id } => {
                self.quorum_id = Some(*quorum_id);
                None
            }
        }
    }

    fn register_broker(&mut self, broker: &Broker) -> Option<PreviousValue> {
        let before = self.brokers.insert(broker.clone())?;
        if let Some(lost) = LostDisk::of_registration(&before, broker) {
            self.deleted_topics.add_lost_disk(lost);
        }
        Some(PreviousValue::Broker(Box::new(before)))
    }

    /// Adds a deleted topic to a state that is being built from an image.
    pub fn insert_deleted_topic(&mut self, deleted: DeletedTopic) {
        self.deleted_topics.insert(deleted);
    }

    fn change_acls(&mut self, added: &[AclBinding], removed: &[AclBinding]) {
        let acls = &mut self.access.acls;
        for binding in removed {
            acls.remove(binding);
        }
        for binding in added {
            acls.insert(binding);
        }
    }

    pub(crate) fn insert_topic(&mut self, topic: Arc<Topic>) {
        let mut delta = Delta::default();
        topic.partitions.iter().for_each(|partition| delta.add(topic.topic_id, partition));
        self.partitions.apply(&topic.topic_name, delta);
        self.topics.insert(topic);
    }

    /// Removes a topic, and adds it to the deleted topics if it can be restored.
    fn delete_topic(
        &mut self,
        name: &TopicName,
        id: TopicId,
        restorable_until_ms: Option<u64>,
    ) -> Option<Arc<Topic>> {
        self.topics.get(name.as_str()).filter(|topic| topic.topic_id == id)?;
        let topic = self.remove_topic(name)?;
        if let Some(restorable_until_ms) = restorable_until_ms {
            let topic = Arc::clone(&topic);
            let deleted_at = self.version;
            let lost_disks = Vec::new();
            self.deleted_topics.insert(DeletedTopic { topic, deleted_at, restorable_until_ms, lost_disks });
        }
        Some(topic)
    }

    pub(crate) fn remove_topic(&mut self, name: &TopicName) -> Option<Arc<Topic>> {
        let topic = self.topics.remove(name)?;
        let mut delta = Delta::default();
        topic.partitions.iter().for_each(|partition| delta.remove(topic.topic_id, partition));
        self.partitions.apply(name, delta);
        Some(topic)
    }

    fn add_partitions(
        &mut self,
        name: &TopicName,
        id: TopicId,
        added: &[Partition],
    ) -> Option<PreviousValue> {
        let topic = self.topics.get_mut(name, id)?;
        let before = topic.partitions.len();
        let mut delta = Delta::default();
        for partition in added {
            // Skip partitions that already exist, because this event may have been applied before.
            if position(partition.id) == Some(topic.partitions.len()) {
                delta.add(id, partition);
                topic.partitions.push(partition.clone());
            }
        }
        self.partitions.apply(name, delta);
        Some(PreviousValue::NumPartitions(before))
    }

    pub(crate) fn change_partitions(
        &mut self,
        name: &TopicName,
        id: TopicId,
        changed: &[Partition],
    ) -> Option<PreviousValue> {
        let topic = self.topics.get_mut(name, id)?;
        let mut before = Vec::with_capacity(changed.len());
        let mut delta = Delta::default();
        for partition in changed {
            let slot = position(partition.id).and_then(|position| topic.partitions.get_mut(position));
            if let Some(slot) = slot {
                let old = std::mem::replace(slot, partition.clone());
                delta.remove(id, &old);
                delta.add(id, partition);
                before.push(old);
            }
        }
        self.partitions.apply(name, delta);
        Some(PreviousValue::Partitions(before))
    }
}

/// The index of a partition in its topic. `None` for a negative id.
pub(crate) fn position(id: PartitionId) -> Option<usize> {
    usize::try_from(id.0).ok()
}

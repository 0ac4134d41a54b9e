//! Undoing events to reconstruct past states. The history contains the value that each event
//! replaced.

use std::sync::Arc;

use access::{User, users::DecoyKey};
use common::{Broker, MetadataVersion, Partition, Topic, TopicId, TopicName};
use serde::Deserialize;

use crate::{Event, LostDisk, PreviousValue, State, state::Delta};

impl PreviousValue {
    /// Reads the JSON form of the value that `event` replaced. Its type depends on the event.
    ///
    /// # Errors
    /// Returns an error if the JSON has another form.
    pub fn of_event(event: &Event, json: &str) -> serde_json::Result<Self> {
        fn read<'a, T: Deserialize<'a>>(
            json: &'a str,
            wrap: impl FnOnce(T) -> PreviousValue,
        ) -> serde_json::Result<PreviousValue> {
            let value: Option<T> = serde_json::from_str(json)?;
            Ok(value.map_or(PreviousValue::Nothing, wrap))
        }
        match event {
            Event::TopicCreated { .. } | Event::TopicPurged { .. } => read(json, Self::DeletedTopic),
            Event::TopicDeleted { .. } => read(json, |topic: Topic| Self::Topic(Arc::new(topic))),
            Event::TopicConfigsChanged { .. }
            | Event::BrokerConfigsChanged { .. }
            | Event::GroupConfigsChanged { .. } => read(json, Self::Configs),
            Event::PartitionsAdded { .. } => read(json, Self::NumPartitions),
            Event::PartitionsChanged { .. } => read(json, Self::Partitions),
            Event::BrokerRegistered { .. }
            | Event::BrokerDemotionChanged { .. }
            | Event::BrokerRemoved { .. } => read(json, |broker| Self::Broker(Box::new(broker))),
            Event::BrokerStatusChanged { .. } => read(json, Self::Status),
            Event::UserChanged { .. } => read(json, |user: User| Self::User(Arc::new(user))),
            Event::QuotasChanged { .. } => read(json, Self::Quotas),
            Event::ProducerIdsAllocated { .. } => read(json, Self::NextProducerId),
            Event::FeatureLevelChanged { .. } => read(json, Self::FeatureLevel),
            Event::AclsChanged { .. } | Event::DecoyKeyCreated { .. } | Event::QuorumIdAssigned { .. } => {
                Ok(Self::Nothing)
            }
        }
    }
}

impl State {
    /// Undoes the latest event. `before` is the value that the event replaced, and `version` is the
    /// preceding version.
    ///
    /// The result is only suitable for reading: the idempotency keys of requests and the settings
    /// of removed brokers are not restored.
    pub fn revert(&mut self, version: MetadataVersion, event: &Event, before: PreviousValue) {
        self.version = version;
        match (event, before) {
            (Event::TopicCreated { topic }, before) => {
                self.remove_topic(&topic.topic_name);
                if let PreviousValue::DeletedTopic(before) = before {
                    self.deleted_topics.insert(before);
                }
            }
            (Event::TopicDeleted { topic_id, .. }, PreviousValue::Topic(before)) => {
                self.deleted_topics.remove(*topic_id);
                self.insert_topic(before);
            }
            (Event::TopicPurged { .. }, PreviousValue::DeletedTopic(before)) => {
                self.deleted_topics.insert(before);
            }
            (Event::TopicConfigsChanged { topic_name, topic_id, .. }, PreviousValue::Configs(before)) => {
                self.topics.set_configs(topic_name, *topic_id, before);
            }
            (Event::PartitionsAdded { topic_name, topic_id, .. }, PreviousValue::NumPartitions(before)) => {
                self.remove_partitions(topic_name, *topic_id, before)
            }
            (Event::PartitionsChanged { topic_name, topic_id, .. }, PreviousValue::Partitions(before)) => {
                self.change_partitions(topic_name, *topic_id, &before);
            }
            (_, PreviousValue::Broker(before)) => {
                self.revert_broker(event, *before);
            }
            (Event::BrokerRegistered { broker }, _) => {
                self.brokers.remove(broker.broker_id);
            }
            (Event::BrokerStatusChanged { broker_id, broker_epoch, .. }, PreviousValue::Status(before)) => {
                self.brokers.set_status(*broker_id, *broker_epoch, before);
            }
            (Event::BrokerConfigsChanged { broker_id, .. }, PreviousValue::Configs(before)) => {
                self.broker_configs.set(*broker_id, before);
            }
            (Event::GroupConfigsChanged { group_id, .. }, PreviousValue::Configs(before)) => {
                self.group_configs.set(group_id, before);
            }
            (Event::AclsChanged { added, removed }, _) => {
                for binding in added {
                    self.access.acls.remove(binding);
                }
                for binding in removed {
                    self.access.acls.insert(binding);
                }
            }
            (Event::UserChanged { name, .. }, before) => {
                let before = match before {
                    PreviousValue::User(user) => Arc::unwrap_or_clone(user),
                    _ => User::default(),
                };
                self.access.users.set(name, before);
            }
            (Event::QuorumIdAssigned { .. }, _) => self.quorum_id = None,
            (Event::DecoyKeyCreated { .. }, _) => self.access.users.set_decoy_key(DecoyKey::default()),
            (Event::QuotasChanged { entity, .. }, PreviousValue::Quotas(before)) => {
                self.access.quotas.set(entity, before);
            }
            (Event::ProducerIdsAllocated { .. }, PreviousValue::NextProducerId(before)) => {
                self.producer_ids.next = before;
            }
            (Event::FeatureLevelChanged { .. }, PreviousValue::FeatureLevel(before)) => {
                self.features.level = before;
            }
            // The event had no effect.
            _ => {}
        }
    }

    fn revert_broker(&mut self, event: &Event, before: Broker) {
        if let Event::BrokerRegistered { broker } = event
            && let Some(lost) = LostDisk::of_registration(&before, broker)
        {
            self.deleted_topics.remove_lost_disk(lost);
        }
        self.brokers.insert(before);
    }

    /// Removes the partitions after the first `count`.
    fn remove_partitions(&mut self, name: &TopicName, id: TopicId, count: usize) {
        let Some(topic) = self.topics.get_mut(name, id) else { return };
        let mut delta = Delta::default();
        let removed: Vec<Partition> = topic.partitions.drain(count.min(topic.partitions.len())..).collect();
        removed.iter().for_each(|partition| delta.remove(id, partition));
        self.partitions.apply(name, delta);
    }
}

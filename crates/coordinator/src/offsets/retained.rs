//! Retains the offsets of a deleted topic while a new topic has its name.
//!
//! The key of an offset contains the topic's name, so a commit for the new topic would replace it.
//! Running clients usually cause this within seconds. The offset therefore moves to a name that
//! contains the topic id, and returns when the topic has its name again. Clients do not see such
//! offsets, and they do not expire before the topic is purged.

use common::{TopicId, TopicName};

use super::store::{Entry, Offsets};
use crate::{Decision, GroupId, ProducerId, Record, Topics, records::OffsetCommitValue};

const PREFIX: &str = "__deleted.";

/// The original name is shortened, so that the result is a valid name.
fn retained_name(topic: &TopicName, id: TopicId) -> Option<TopicName> {
    TopicName::new(&format!("{PREFIX}{}.{:.200}", id.0.simple(), topic.as_str())).ok()
}

impl Entry {
    /// Whether this offset, which is stored under `name`, is retained. The name of a real topic
    /// cannot contain its own id, because the controller chooses the id later.
    pub(super) fn is_retained(&self, name: &TopicName) -> bool {
        let rest = name.as_str().strip_prefix(PREFIX);
        rest.zip(self.value.topic_id).is_some_and(|(rest, id)| rest.starts_with(&id.0.simple().to_string()))
    }
}

impl Offsets {
    /// Retains a copy of an offset, if it belongs to another topic than `successor` and that topic
    /// can return under this name. The caller replaces or deletes the original.
    pub(super) fn retain(
        &mut self,
        decision: &mut Decision,
        topics: &Topics,
        group_id: &GroupId,
        (topic, partition): (&TopicName, i32),
        successor: Option<TopicId>,
    ) {
        if let Some(entry) = self.get(group_id, topic, partition)
            && let Some(id) = entry.value.topic_id
            && successor.is_some_and(|successor| successor != id)
            && topics.name_of_records(id) == Some(topic)
            && let Some(name) = retained_name(topic, id)
        {
            // The record format with an expiry time does not have the topic id.
            let value = OffsetCommitValue { expire_timestamp_ms: None, ..entry.value.clone() };
            self.store(decision, group_id, name, partition, value);
        }
    }

    /// Whether an open transaction has an offset for a topic that has lost this name and can
    /// return. Such an offset is retained when its verdict is known; a tombstone would remove it.
    pub(super) fn awaits_verdict(
        &self,
        topics: &Topics,
        group_id: &GroupId,
        (topic, partition): (&TopicName, i32),
    ) -> bool {
        let pending = self.transactions.of_group(group_id).and_then(|all| all.get(topic)?.get(&partition));
        let mut ids = pending.into_iter().flatten().filter_map(|(_, entry)| entry.value.topic_id);
        ids.any(|id| {
            topics.name_of_records(id) == Some(topic) && topics.owner_of_offsets(topic.as_str()) != Some(id)
        })
    }

    /// Prepares for the end of a transaction. Returns whether it has offsets that
    /// [await its verdict](Self::awaits_verdict), so that [`Self::retain_committed`] must follow.
    pub(crate) fn note_verdict(&mut self, topics: &Topics, producer_id: ProducerId, committed: bool) -> bool {
        let keys = self.transactions.of_producer(producer_id);
        let keys = keys.filter(|(group_id, topic, id)| self.awaits_verdict(topics, group_id, (topic, *id)));
        let keys: Vec<_> = keys.cloned().collect();
        for key in keys.iter().filter(|_| committed) {
            // A later commit for the new topic can supersede the offset under its plain name.
            let value = self.transactions.get(producer_id, &key.0, &key.1, key.2).map(|it| it.value.clone());
            self.transactions.displaced.extend(value.map(|value| (key.clone(), value)));
        }
        !keys.is_empty()
    }

    /// Retains the offsets that transactions have committed for topics that have lost their names.
    pub(crate) fn retain_committed(&mut self, decision: &mut Decision, topics: &Topics) {
        for ((group_id, topic, partition), value) in std::mem::take(&mut self.transactions.displaced) {
            if let Some(id) = value.topic_id
                && topics.owner_of_offsets(topic.as_str()) != Some(id)
                && self.has_group(&group_id)
                && let Some(name) = retained_name(&topic, id)
            {
                self.store(decision, &group_id, name, partition, value);
            }
        }
    }

    /// Retains the offsets of a group whose topics have lost their names.
    pub(super) fn retain_displaced(&mut self, decision: &mut Decision, topics: &Topics, group_id: &GroupId) {
        let owner = |name: &TopicName| topics.owner_of_offsets(name.as_str());
        for (name, partition, _) in self.select(group_id, |name, entry| entry.value.topic_id != owner(name)) {
            self.retain(decision, topics, group_id, (&name, partition), owner(&name));
        }
    }

    /// Returns retained offsets to topics that have their names again. Deletes those of topics that
    /// were purged, or restored under another name.
    pub(super) fn release_retained(&mut self, decision: &mut Decision, topics: &Topics, group_id: &GroupId) {
        for (name, partition, value) in self.select(group_id, |name, entry| entry.is_retained(name)) {
            if let Some(id) = value.topic_id
                && let Some(topic) = topics.name_of_records(id)
                && retained_name(topic, id).as_ref() == Some(&name)
            {
                if topics.owner_of_offsets(topic.as_str()) != Some(id) {
                    continue;
                }
                if self.get(group_id, topic, partition).is_none() {
                    self.store(decision, group_id, topic.clone(), partition, value);
                }
            }
            self.tombstone(decision, group_id, &name, partition);
        }
    }

    fn select(
        &self,
        group_id: &GroupId,
        is_selected: impl Fn(&TopicName, &Entry) -> bool,
    ) -> Vec<(TopicName, i32, OffsetCommitValue)> {
        let selected = self.entries(group_id).filter(|(name, _, entry)| is_selected(name, entry));
        selected.map(|(name, partition, entry)| (name.clone(), partition, entry.value.clone())).collect()
    }

    fn store(
        &mut self,
        decision: &mut Decision,
        group_id: &GroupId,
        topic: TopicName,
        partition: i32,
        value: OffsetCommitValue,
    ) {
        self.apply(group_id.clone(), topic.clone(), partition, Some(value.clone()));
        decision.records.push(Record::OffsetCommit {
            group_id: group_id.clone(),
            topic,
            partition,
            value: Some(value),
        });
    }
}

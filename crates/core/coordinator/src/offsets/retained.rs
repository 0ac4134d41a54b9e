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

    /// Whether a transaction has offsets that [await its verdict](Self::awaits_verdict).
    pub(crate) fn has_displaced(&self, topics: &Topics, producer_id: ProducerId) -> bool {
        let mut keys = self.transactions.of_producer(producer_id);
        keys.any(|(group_id, topic, partition)| self.awaits_verdict(topics, group_id, (topic, *partition)))
    }

    /// Remembers an offset of a committed transaction that one of another topic has superseded.
    /// This does not depend on the metadata, so a coordinator that loads the log finds it too.
    pub(super) fn note_displaced(
        &mut self,
        group_id: &GroupId,
        (topic, partition): (&TopicName, i32),
        value: OffsetCommitValue,
    ) {
        if let Some(name) = value.topic_id.and_then(|id| retained_name(topic, id)) {
            self.transactions.displaced.insert((group_id.clone(), name, partition), value);
        }
    }

    /// Whether [`retain_committed`](Self::retain_committed) has work.
    pub(crate) fn has_unretained(&self) -> bool {
        !self.transactions.displaced.is_empty()
    }

    /// Retains the [superseded](Self::note_displaced) offsets.
    pub(crate) fn retain_committed(&mut self, decision: &mut Decision, topics: &Topics) {
        for ((group_id, name, partition), value) in std::mem::take(&mut self.transactions.displaced) {
            if value.topic_id.is_some_and(|id| topics.has_records(id)) && self.has_group(&group_id) {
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{Now, Offset};
    use uuid::Uuid;

    use super::*;
    use crate::{Coordinator, CoordinatorConfig, TopicInfo};

    fn commit(topic: &TopicName, id: TopicId, offset: i64) -> Record {
        Record::OffsetCommit {
            group_id: "billing".into(),
            topic: topic.clone(),
            partition: 0,
            value: Some(OffsetCommitValue {
                skipped: Default::default(),
                offset: Offset(offset),
                leader_epoch: Default::default(),
                metadata: Default::default(),
                commit_timestamp_ms: 0,
                expire_timestamp_ms: None,
                topic_id: Some(id),
                owner: Default::default(),
            }),
        }
    }

    #[test]
    fn the_retention_of_an_offset_begins_again_when_its_topic_is_restored() {
        let (id, topic) = (TopicId(Uuid::nil()), TopicName::new("orders").unwrap());
        let config = CoordinatorConfig::default();
        let retention_ms = config.offsets_retention_ms;
        let at = |halves: i64| {
            let ms = halves * retention_ms / 2;
            Now { monotonic_ms: ms, unix_ms: ms, is_confirmed: true }
        };
        let mut coordinator = Coordinator::new(config);
        coordinator.replay(commit(&topic, id, 7));
        let mut deleted = Topics::default();
        deleted.insert_restorable(topic.clone(), id);
        coordinator.activate(Arc::new(deleted), at(0));
        assert_eq!(coordinator.tick(at(4)).records, []);
        coordinator
            .set_topics(Arc::new(Topics::from_iter([(topic, TopicInfo { id, partitions: 1 })])), at(4));
        assert_eq!(coordinator.tick(at(5)).records, []);
        assert_ne!(coordinator.tick(at(6)).records, []);
    }

    #[test]
    fn a_superseded_offset_is_retained_once_after_a_crash() {
        let [old, new] = [1, 2].map(|id| TopicId(Uuid::from_u128(id)));
        let orders = TopicName::new("orders").unwrap();
        let load = |later: Vec<Record>| {
            let mut coordinator = Coordinator::new(CoordinatorConfig::default());
            coordinator.replay_transactional(ProducerId(1), commit(&orders, old, 7));
            coordinator.replay(commit(&orders, new, 0));
            coordinator.end_transaction(ProducerId(1), true);
            later.into_iter().for_each(|record| coordinator.replay(record));
            let mut topics = Topics::from_iter([(orders.clone(), TopicInfo { id: new, partitions: 1 })]);
            topics.insert_restorable(orders.clone(), old);
            coordinator
                .activate(Arc::new(topics), Now { monotonic_ms: 0, unix_ms: 0, is_confirmed: true })
                .records
        };
        let retained = load(Vec::new());
        assert_eq!(retained, [commit(&retained_name(&orders, old).unwrap(), old, 7)]);
        assert_eq!(load(retained), []);
    }
}

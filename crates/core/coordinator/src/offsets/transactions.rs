//! Offsets of open transactions. They become visible when the transaction commits, and are dropped
//! when it aborts.

use std::collections::{BTreeMap, BTreeSet};

use common::{TopicName, pool::Charges};

use super::store::{Entry, Offsets};
use crate::{GroupId, ProducerId, records::OffsetCommitValue};

/// The offsets of all open transactions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    /// The offsets by partition, because fetches specify partitions. Entries without offsets are
    /// not stored.
    pending: BTreeMap<GroupId, PendingOffsets>,
    /// The partitions of each producer, because a transaction ends for all groups at once.
    producers: BTreeMap<ProducerId, BTreeSet<PartitionKey>>,
    /// Offsets that transactions have committed for deleted topics, until they are retained. The
    /// keys contain the names under which they will be retained.
    pub(super) displaced: BTreeMap<PartitionKey, OffsetCommitValue>,
}

/// The pending offsets of a group. Several transactions can commit an offset for one partition.
pub(super) type PendingOffsets = BTreeMap<TopicName, BTreeMap<i32, BTreeMap<ProducerId, Entry>>>;

/// A partition whose offset a transaction changes.
type PartitionKey = (GroupId, TopicName, i32);

impl Transactions {
    pub(super) fn has_group(&self, group_id: &GroupId) -> bool {
        self.pending.contains_key(group_id)
    }

    /// All offsets of open transactions for a group.
    pub(super) fn of_group(&self, group_id: &GroupId) -> Option<&PendingOffsets> {
        self.pending.get(group_id)
    }

    /// The partitions whose offsets the open transaction of a producer changes.
    pub(super) fn of_producer(&self, producer_id: ProducerId) -> impl Iterator<Item = &PartitionKey> {
        self.producers.get(&producer_id).into_iter().flatten()
    }

    /// A partition's offset in a producer's open transaction.
    pub(super) fn get(
        &self,
        producer_id: ProducerId,
        group_id: &GroupId,
        topic: &TopicName,
        partition: i32,
    ) -> Option<&Entry> {
        self.pending.get(group_id)?.get(topic)?.get(&partition)?.get(&producer_id)
    }

    /// All offsets of open transactions.
    pub(super) fn all(&self) -> impl Iterator<Item = &Entry> {
        let partitions = self.pending.values().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        partitions.flat_map(BTreeMap::values)
    }

    /// Whether an open transaction may still change an offset.
    pub(super) fn is_pending(&self, group_id: &GroupId, topic: &TopicName, partition: i32) -> bool {
        let topics = self.pending.get(group_id);
        topics
            .and_then(|topics| topics.get(topic))
            .is_some_and(|partitions| partitions.contains_key(&partition))
    }

    fn put(&mut self, producer_id: ProducerId, key: PartitionKey, entry: Entry, charges: &mut Charges) {
        let (group_id, topic, partition) = key.clone();
        self.producers.entry(producer_id).or_default().insert(key);
        let partitions = self.pending.entry(group_id).or_default().entry(topic).or_default();
        let added = entry.pending_charge();
        let replaced = partitions.entry(partition).or_default().insert(producer_id, entry);
        charges.replace(replaced.as_ref().map(Entry::pending_charge), Some(added));
    }

    /// Ends a transaction and returns its offsets.
    fn end(&mut self, producer_id: ProducerId) -> Vec<(PartitionKey, Entry)> {
        let keys = self.producers.remove(&producer_id).unwrap_or_default();
        let entries = keys.into_iter().filter_map(|key| {
            let producers = self.pending.get_mut(&key.0)?.get_mut(&key.1)?.get_mut(&key.2)?;
            let entry = producers.remove(&producer_id);
            if producers.is_empty() {
                self.remove(&key.0, &key.1, key.2);
            }
            Some((key, entry?))
        });
        entries.collect()
    }

    /// Removes one offset from all transactions.
    pub(super) fn forget(
        &mut self,
        group_id: &GroupId,
        topic: &TopicName,
        partition: i32,
        charges: &mut Charges,
    ) {
        let removed = self.remove(group_id, topic, partition);
        if removed.is_empty() {
            return;
        }
        removed.values().for_each(|entry| charges.replace(Some(entry.pending_charge()), None));
        let key = (group_id.clone(), topic.clone(), partition);
        for producer_id in removed.keys() {
            if let Some(keys) = self.producers.get_mut(producer_id) {
                keys.remove(&key);
                if keys.is_empty() {
                    self.producers.remove(producer_id);
                }
            }
        }
    }

    /// Removes and returns the offsets of a partition.
    fn remove(
        &mut self,
        group_id: &GroupId,
        topic: &TopicName,
        partition: i32,
    ) -> BTreeMap<ProducerId, Entry> {
        let Some(topics) = self.pending.get_mut(group_id) else { return BTreeMap::new() };
        let Some(partitions) = topics.get_mut(topic) else { return BTreeMap::new() };
        let removed = partitions.remove(&partition).unwrap_or_default();
        if partitions.is_empty() {
            topics.remove(topic);
        }
        if topics.is_empty() {
            self.pending.remove(group_id);
        }
        removed
    }
}

impl Offsets {
    /// Applies an OffsetCommit record that is part of a transaction.
    pub(crate) fn apply_transactional(
        &mut self,
        producer_id: ProducerId,
        group_id: GroupId,
        topic: TopicName,
        partition: i32,
        value: Option<OffsetCommitValue>,
    ) {
        let Some(value) = value else { return self.apply(group_id, topic, partition, None) };
        let sequence = self.take_sequence();
        let entry = Entry::new(value, sequence);
        self.transactions.put(producer_id, (group_id, topic, partition), entry, &mut self.memory);
    }

    /// Applies a transaction marker. If the transaction committed, its offsets become visible,
    /// unless a later non-transactional commit has superseded them. Returns the affected groups.
    pub(crate) fn end_transaction(&mut self, producer_id: ProducerId, committed: bool) -> BTreeSet<GroupId> {
        let ended = self.transactions.end(producer_id);
        let mut group_ids = BTreeSet::new();
        for ((group_id, topic, partition), entry) in ended {
            self.memory.replace(Some(entry.pending_charge()), None);
            let present = self.get(&group_id, &topic, partition);
            if committed && present.is_none_or(|present| present.sequence < entry.sequence) {
                self.put(group_id.clone(), topic, partition, entry);
            } else if committed
                && present
                    .is_some_and(|it| it.value.topic_id.is_some_and(|id| Some(id) != entry.value.topic_id))
            {
                self.note_displaced(&group_id, (&topic, partition), entry.value);
            }
            group_ids.insert(group_id);
        }
        group_ids
    }
}

//! The offsets of all groups of a coordinator. They change only through records, new or replayed.

use std::collections::BTreeMap;

use common::{TopicName, pool::Charges};

use super::{memory, transactions::Transactions};
use crate::{Decision, GroupId, Record, records::OffsetCommitValue};

/// The offsets of all groups.
#[derive(Debug)]
pub(crate) struct Offsets {
    /// The committed offsets. Groups and topics without offsets are not stored.
    pub(super) groups: BTreeMap<GroupId, GroupOffsets>,
    /// Offsets of open transactions.
    pub(super) transactions: Transactions,
    /// The sequence number of the last record. It shows which of two commits is later in the log.
    pub(super) next_sequence: u64,
    /// The memory used by `groups` and `transactions`.
    pub(super) memory: Charges,
}

pub(super) type GroupOffsets = BTreeMap<TopicName, BTreeMap<i32, Entry>>;

/// An offset with its position in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) value: OffsetCommitValue,
    /// The position in the log, relative to other offsets.
    pub(crate) sequence: u64,
    /// When this offset was first committed in the current run of identical commits, in ms
    /// since 1970. This is not stored, so replaying a compacted log can yield a later time.
    pub(crate) unchanged_since_ms: i64,
}

impl Entry {
    pub(super) fn new(value: OffsetCommitValue, sequence: u64) -> Self {
        Self { unchanged_since_ms: value.commit_timestamp_ms, value, sequence }
    }
}

impl Offsets {
    pub(crate) fn has_group(&self, group_id: &GroupId) -> bool {
        self.groups.contains_key(group_id) || self.transactions.has_group(group_id)
    }

    pub(crate) fn get(&self, group_id: &GroupId, topic: &TopicName, partition: i32) -> Option<&Entry> {
        self.groups.get(group_id)?.get(topic)?.get(&partition)
    }

    /// Returns the committed offsets of a group, including the [retained](super::retained) ones.
    pub(super) fn entries(&self, group_id: &GroupId) -> impl Iterator<Item = (&TopicName, i32, &Entry)> {
        let topics = self.groups.get(group_id).into_iter().flatten();
        topics.flat_map(|(topic, partitions)| partitions.iter().map(move |(id, entry)| (topic, *id, entry)))
    }

    /// Applies an OffsetCommit record outside of transactions.
    pub(crate) fn apply(
        &mut self,
        group_id: GroupId,
        topic: TopicName,
        partition: i32,
        value: Option<OffsetCommitValue>,
    ) {
        if self.has_unretained() {
            self.transactions.displaced.remove(&(group_id.clone(), topic.clone(), partition));
        }
        match value {
            Some(value) => {
                let sequence = self.take_sequence();
                self.put(group_id, topic, partition, Entry::new(value, sequence));
            }
            None => {
                self.transactions.forget(&group_id, &topic, partition, &mut self.memory);
                self.remove(&group_id, &topic, partition);
            }
        }
    }

    pub(super) fn take_sequence(&mut self) -> u64 {
        self.next_sequence += 1;
        self.next_sequence
    }

    pub(super) fn put(&mut self, group_id: GroupId, topic: TopicName, partition: i32, entry: Entry) {
        // Existing keys are kept, so that equal names share their memory.
        memory::insert(self.groups.entry(group_id).or_default(), topic, partition, entry, &mut self.memory);
    }

    fn remove(&mut self, group_id: &GroupId, topic: &TopicName, partition: i32) {
        let Some(topics) = self.groups.get_mut(group_id) else { return };
        memory::remove(topics, topic, partition, &mut self.memory);
        if topics.is_empty() {
            self.groups.remove(group_id);
        }
    }

    /// Deletes an offset and writes a tombstone for it.
    pub(super) fn tombstone(
        &mut self,
        decision: &mut Decision,
        group_id: &GroupId,
        topic: &TopicName,
        partition: i32,
    ) {
        self.apply(group_id.clone(), topic.clone(), partition, None);
        let group_id = group_id.clone();
        let topic = topic.clone();
        decision.records.push(Record::OffsetCommit { group_id, topic, partition, value: None });
    }
}

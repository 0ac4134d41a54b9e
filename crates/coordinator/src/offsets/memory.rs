//! Memory accounting for offsets. All insertions and removals of committed offsets go through this
//! module.

use std::collections::BTreeMap;

use common::TopicName;

use super::{
    store::{Entry, GroupOffsets, Offsets},
    transactions::Transactions,
};
use crate::{
    GroupId, MemoryBudget, Transaction,
    api::OffsetCommitPartition,
    memory::{MemoryShare, OFFSET_TOPIC_BYTES, of_offset},
};

impl Entry {
    fn bytes(&self) -> usize {
        of_offset(self.value.metadata.len())
    }
}

impl Offsets {
    /// Creates an empty collection that charges its memory to this budget.
    pub(crate) fn with_budget(budget: &MemoryBudget) -> Self {
        Self {
            groups: BTreeMap::new(),
            transactions: Transactions::default(),
            next_sequence: 0,
            memory: MemoryShare::new(budget, 0),
        }
    }

    /// The additional memory needed for an offset that replaces the committed one.
    pub(crate) fn growth(
        &self,
        group_id: &GroupId,
        topic: &TopicName,
        partition: i32,
        metadata_bytes: usize,
    ) -> usize {
        let known = self.get(group_id, topic, partition).map_or(0, Entry::bytes);
        of_offset(metadata_bytes).saturating_sub(known)
    }

    /// The additional memory needed for an offset in a transaction. The committed one stays until
    /// the transaction ends.
    pub(super) fn pending_growth(
        &self,
        transaction: Transaction,
        group_id: &GroupId,
        topic: &TopicName,
        requested: &OffsetCommitPartition,
    ) -> usize {
        let known = self.transactions.get(transaction.producer_id, group_id, topic, requested.partition);
        let bytes = OFFSET_TOPIC_BYTES + of_offset(requested.metadata.len());
        bytes.saturating_sub(known.map_or(0, of_pending))
    }

    /// Computes the memory usage from the current offsets.
    pub(crate) fn measure_memory(&self) -> usize {
        let pending: usize = self.transactions.all().map(of_pending).sum();
        self.groups.values().map(measure).sum::<usize>() + pending
    }
}

/// The memory of an offset in an open transaction. Each partition has a map of producers, so it is
/// charged as much as a topic. The offset therefore needs no more memory when the transaction
/// commits.
pub(super) fn of_pending(entry: &Entry) -> usize {
    OFFSET_TOPIC_BYTES + entry.bytes()
}

/// The memory used by a group's offsets.
fn measure(offsets: &GroupOffsets) -> usize {
    let topics = offsets.values();
    topics.map(|partitions| OFFSET_TOPIC_BYTES + partitions.values().map(Entry::bytes).sum::<usize>()).sum()
}

/// Stores an offset and updates the memory usage.
pub(super) fn insert(
    offsets: &mut GroupOffsets,
    topic: TopicName,
    partition: i32,
    mut entry: Entry,
    share: &mut MemoryShare,
) {
    let partitions = offsets.entry(topic).or_default();
    let topic_bytes = if partitions.is_empty() { OFFSET_TOPIC_BYTES } else { 0 };
    let added = topic_bytes + entry.bytes();
    let position = |entry: &Entry| (entry.value.topic_id, entry.value.offset);
    if let Some(same) = partitions.get(&partition).filter(|known| position(known) == position(&entry)) {
        entry.unchanged_since_ms = same.unchanged_since_ms;
    }
    let replaced = partitions.insert(partition, entry);
    share.replace(replaced.as_ref().map_or(0, Entry::bytes), added);
}

/// Removes an offset and updates the memory usage.
pub(super) fn remove(offsets: &mut GroupOffsets, topic: &TopicName, partition: i32, share: &mut MemoryShare) {
    let Some(partitions) = offsets.get_mut(topic) else { return };
    let Some(removed) = partitions.remove(&partition) else { return };
    let mut released = removed.bytes();
    if partitions.is_empty() {
        offsets.remove(topic);
        released += OFFSET_TOPIC_BYTES;
    }
    share.replace(released, 0);
}

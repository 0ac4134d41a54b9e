//! Memory accounting for offsets. All insertions and removals of committed offsets go through this
//! module.

use std::collections::BTreeMap;

use common::{
    TopicName,
    pool::{Charges, Owner, Pool},
};

use super::{
    store::{Entry, GroupOffsets, Offsets},
    transactions::Transactions,
};
use crate::{
    GroupError, GroupId, Transaction,
    api::OffsetCommitPartition,
    context::Context,
    memory::{OFFSET_TOPIC_BYTES, of_offset},
};

impl Entry {
    fn bytes(&self) -> usize {
        of_offset(self.value.metadata.len())
    }

    fn charge(&self) -> (Owner, usize) {
        (self.value.owner.clone(), self.bytes())
    }

    /// The owner and the memory of an offset in an open transaction.
    pub(super) fn pending_charge(&self) -> (Owner, usize) {
        (self.value.owner.clone(), of_pending(self))
    }
}

impl Offsets {
    /// Creates an empty collection that charges its memory to this pool.
    pub(crate) fn new(pool: &Pool) -> Self {
        Self {
            groups: BTreeMap::new(),
            transactions: Transactions::default(),
            next_sequence: 0,
            memory: Charges::new(pool),
        }
    }

    /// Returns the owner of a new offset, if there is memory for it. Replacing an offset of the
    /// same size requires none, unless the old offset must be kept until a transaction ends.
    pub(super) fn claim(
        &self,
        ctx: &Context<'_>,
        group_id: &GroupId,
        topic: &TopicName,
        requested: &OffsetCommitPartition,
        transaction: Option<Transaction>,
    ) -> Result<Owner, GroupError> {
        let (known, extra_bytes) = match transaction {
            Some(it) => (
                self.transactions.get(it.producer_id, group_id, topic, requested.partition),
                OFFSET_TOPIC_BYTES,
            ),
            None => (self.get(group_id, topic, requested.partition), 0),
        };
        let known = known.map(|entry| (&entry.value.owner, extra_bytes + entry.bytes()));
        ctx.claim(known, extra_bytes + of_offset(requested.metadata.len()))
            .map_err(|_| GroupError::OffsetMemoryExhausted { max: ctx.config.memory_bytes_max })
    }

    /// The owner of one of a group's offsets.
    pub(crate) fn any_owner(&self, group_id: &GroupId) -> Option<&Owner> {
        let topics = self.transactions.of_group(group_id).into_iter().flat_map(BTreeMap::values);
        let pending = topics.flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        let committed = self.entries(group_id).map(|(_, _, entry)| entry);
        committed.chain(pending).next().map(|entry| &entry.value.owner)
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
fn of_pending(entry: &Entry) -> usize {
    OFFSET_TOPIC_BYTES + entry.bytes()
}

/// The memory used by a group's offsets.
fn measure(offsets: &GroupOffsets) -> usize {
    let topics = offsets.values();
    topics.map(|partitions| OFFSET_TOPIC_BYTES + partitions.values().map(Entry::bytes).sum::<usize>()).sum()
}

/// The owner of a topic's first offset is charged for the topic.
fn charge_of_topic(partitions: &BTreeMap<i32, Entry>) -> Option<(Owner, usize)> {
    partitions.first_key_value().map(|(_, entry)| (entry.value.owner.clone(), OFFSET_TOPIC_BYTES))
}

/// Stores an offset and updates the memory usage.
pub(super) fn insert(
    offsets: &mut GroupOffsets,
    topic: TopicName,
    partition: i32,
    mut entry: Entry,
    charges: &mut Charges,
) {
    let partitions = offsets.entry(topic).or_default();
    let topic_before = charge_of_topic(partitions);
    let added = entry.charge();
    let position = |entry: &Entry| (entry.value.topic_id, entry.value.offset);
    if let Some(same) = partitions.get(&partition).filter(|known| position(known) == position(&entry)) {
        entry.unchanged_since_ms = same.unchanged_since_ms;
    }
    let replaced = partitions.insert(partition, entry);
    charges.replace(replaced.as_ref().map(Entry::charge), Some(added));
    charges.replace(topic_before, charge_of_topic(partitions));
}

/// Removes an offset and updates the memory usage.
pub(super) fn remove(offsets: &mut GroupOffsets, topic: &TopicName, partition: i32, charges: &mut Charges) {
    let Some(partitions) = offsets.get_mut(topic) else { return };
    let topic_before = charge_of_topic(partitions);
    charges.replace(partitions.remove(&partition).as_ref().map(Entry::charge), None);
    charges.replace(topic_before, charge_of_topic(partitions));
    if partitions.is_empty() {
        offsets.remove(topic);
    }
}

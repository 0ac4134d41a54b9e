//! Recent events of all partitions, used to explain what happened to an individual record.
//!
//! All partitions share the memory, because most of the partitions of a large cluster are idle.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use runtime::memory::MemoryShare;

use super::PartitionName;

/// The number of lists. Each has its own lock, so that partitions rarely contend.
const LISTS: usize = 16;

/// Maximum number of entries in a list of a [`PartitionHistory`].
const ENTRIES_MAX: usize = 16_384;

/// The memory of an entry in all histories together, in bytes, if each batch has its own client.
const ENTRY_BYTES: usize = 640;

/// The latest events of all partitions, in lists that several partitions share.
#[derive(Debug)]
pub struct PartitionHistory<T> {
    lists: [Mutex<VecDeque<T>>; LISTS],
    entries_max: usize,
}

impl<T> Default for PartitionHistory<T> {
    fn default() -> Self {
        Self::within(MemoryShare::BatchHistory.bytes())
    }
}

impl<T> PartitionHistory<T> {
    fn within(bytes: usize) -> Self {
        Self { lists: Default::default(), entries_max: (bytes / LISTS / ENTRY_BYTES).clamp(1, ENTRIES_MAX) }
    }

    /// Returns the number of entries in a full list.
    pub fn entries_max(&self) -> usize {
        self.entries_max
    }

    /// Adds an entry, and evicts the oldest one if there are too many. `entry` runs under the lock.
    /// If it reads the clock, the list is in chronological order.
    pub fn add(&self, partition: &PartitionName, entry: impl FnOnce() -> T) {
        let mut list = self.list_of(partition);
        if list.len() == self.entries_max {
            list.pop_front();
        }
        list.push_back(entry());
    }

    /// Locks the list that holds a partition's entries. Other partitions share the same list.
    pub fn list_of(&self, partition: &PartitionName) -> MutexGuard<'_, VecDeque<T>> {
        let [.., topic] = *partition.topic_id.0.as_bytes();
        let index = usize::from(topic) + usize::try_from(partition.partition.0).unwrap_or(0);
        let [first, ..] = &self.lists;
        lock(self.lists.get(index % LISTS).unwrap_or(first))
    }

    /// Locks and yields each list in turn.
    pub fn lists(&self) -> impl Iterator<Item = MutexGuard<'_, VecDeque<T>>> {
        self.lists.iter().map(lock)
    }
}

fn lock<T>(list: &Mutex<VecDeque<T>>) -> MutexGuard<'_, VecDeque<T>> {
    list.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_follows_the_memory_limit() {
        let entries_max = |bytes| PartitionHistory::<u8>::within(bytes).entries_max();
        assert_eq!([8 << 20, usize::MAX].map(entries_max), [819, ENTRIES_MAX]);
    }
}

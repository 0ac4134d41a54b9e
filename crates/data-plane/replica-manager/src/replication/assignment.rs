//! The partitions that follow one leader. The router changes them, and the fetcher reads them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

use common::CollectTree;
use runtime::lock::abort_if_poisoned;
use tokio::sync::Notify;

use super::messages::PartitionKey;
use crate::partition::Partition;

#[derive(Debug, Default)]
pub(super) struct Assignment {
    table: Mutex<Table>,
    /// Has one waiter. `notify_one` stores a permit, so a change between its check of `changed` and
    /// its wait is not lost.
    wake: Notify,
}

#[derive(Debug, Default)]
struct Table {
    partitions: BTreeMap<PartitionKey, Arc<Partition>>,
    /// The partitions whose addition or removal the fetcher has not taken yet.
    changed: BTreeSet<PartitionKey>,
}

impl Assignment {
    /// Adds a partition, or reports that it has a new leader epoch.
    pub(super) fn add(&self, key: PartitionKey, partition: Arc<Partition>) {
        let mut table = self.lock();
        table.partitions.insert(key, partition);
        table.changed.insert(key);
        self.wake.notify_one();
    }

    pub(super) fn remove(&self, key: PartitionKey) {
        let mut table = self.lock();
        if table.partitions.remove(&key).is_some() {
            table.changed.insert(key);
            self.wake.notify_one();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.lock().partitions.len()
    }

    /// Reports all partitions as added, for a new connection.
    pub(super) fn restart(&self) {
        let mut table = self.lock();
        table.changed = table.partitions.keys().copied().collect_tree();
    }

    /// Takes one change. The partition is `None` if it was removed.
    pub(super) fn pop_change(&self) -> Option<(PartitionKey, Option<Arc<Partition>>)> {
        let mut table = self.lock();
        let key = table.changed.pop_first()?;
        Some((key, table.partitions.get(&key).cloned()))
    }

    /// Waits until there is a change. Cancel safe.
    pub(super) async fn wait_for_change(&self) {
        while self.lock().changed.is_empty() {
            self.wake.notified().await;
        }
    }

    /// Discards changes until one adds a partition. Use it only without a connection.
    pub(super) async fn wait_for_addition(&self) {
        let mut is_added = false;
        while !is_added {
            self.wait_for_change().await;
            let mut table = self.lock();
            let changed = std::mem::take(&mut table.changed);
            is_added = changed.iter().any(|key| table.partitions.contains_key(key));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        abort_if_poisoned(self.table.lock())
    }
}

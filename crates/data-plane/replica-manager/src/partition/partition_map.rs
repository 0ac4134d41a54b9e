//! State that a service keeps for some of the partitions.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
};

use runtime::lock::abort_if_poisoned;

use super::{Partition, name::ReplicaId};

/// A value for each partition that needs one. A replica that is created again does not inherit it.
///
/// A caller may hold the lock of a partition, so the closures must not take one.
#[derive(Debug)]
pub(crate) struct PartitionMap<T>(Mutex<BTreeMap<ReplicaId, (Weak<Partition>, T)>>);

impl<T> Default for PartitionMap<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Default> PartitionMap<T> {
    pub(crate) fn read<R>(&self, partition: &Partition, read: impl FnOnce(&T) -> Option<R>) -> Option<R> {
        let entries = abort_if_poisoned(self.0.lock());
        let (owner, value) = entries.get(&partition.name().id())?;
        if std::ptr::eq(owner.as_ptr(), partition) { read(value) } else { None }
    }

    /// Changes the value of a partition, and creates it if necessary.
    pub(crate) fn update<R>(&self, partition: &Arc<Partition>, update: impl FnOnce(&mut T) -> R) -> R {
        let mut entries = abort_if_poisoned(self.0.lock());
        let entry = entries.entry(partition.name().id()).or_default();
        if entry.0.as_ptr() != Arc::as_ptr(partition) {
            *entry = (Arc::downgrade(partition), T::default());
        }
        update(&mut entry.1)
    }

    pub(crate) fn remove(&self, id: ReplicaId) {
        abort_if_poisoned(self.0.lock()).remove(&id);
    }

    /// Drops the values of removed replicas that no task uses any more.
    pub(crate) fn prune(&self) {
        abort_if_poisoned(self.0.lock()).retain(|_, (owner, _)| owner.strong_count() > 0);
    }
}

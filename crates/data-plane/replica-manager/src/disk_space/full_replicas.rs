//! Watches the partitions that this broker leads and that have a replica on a full disk.
//!
//! Retention runs continuously there, because a follower deletes only the records that its leader
//! has deleted.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use common::BrokerId;
use replica::Replica;
use runtime::lock::abort_if_poisoned;

use crate::{
    Partition, Partitions,
    partition::{
        name::ReplicaId,
        state::{LogView, Running},
    },
};

/// At most one entry for each partition.
#[derive(Debug, Default)]
pub(crate) struct FullReplicas(Mutex<BTreeSet<ReplicaId>>);

impl FullReplicas {
    /// Queues a retention pass for each leader, and forgets those without a full replica.
    pub(super) fn review(&self, partitions: &Partitions) {
        let services = partitions.services();
        let ids = std::mem::take(&mut *abort_if_poisoned(self.0.lock()));
        for partition in ids.into_iter().filter_map(|(topic, index)| partitions.get_by_id(topic, index)) {
            let is_full = partition.peek().running().is_ok_and(|it| services.disks.is_full(it.log.dir()));
            if note_space(&partition, services.settings.broker_id, is_full) {
                services.deletions.add(&partition);
            }
        }
    }
}

/// Reports to the leader on this broker whether the disk of a replica is full. Returns whether
/// any replica is full.
pub(crate) fn note_space(partition: &Arc<Partition>, id: BrokerId, is_full: bool) -> bool {
    // A full disk still accepts the other topics.
    if !partition.name().topic.stores_payloads() {
        return false;
    }
    let services = partition.services();
    let now_ms = services.monotonic_ms();
    let mut state = partition.lock();
    let Ok(Running { log, replica: Replica::Leader(leader), .. }) = state.running() else { return false };
    let effects = leader.set_full(id, is_full, &LogView(log), now_ms);
    let is_any_full = leader.has_full_replica();
    partition.apply_effects(&mut state, effects);
    if is_any_full {
        abort_if_poisoned(services.disks.full_replicas.0.lock()).insert(partition.name().id());
    }
    is_any_full
}

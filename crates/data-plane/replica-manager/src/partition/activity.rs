//! Tracks which partitions need maintenance, so that idle ones cost no time.
//!
//! A partition becomes active when it is [locked](Partition::lock), so code that changes it cannot
//! forget to report the change. Each round visits the active partitions, and deactivates those
//! that wait for nothing. Work that can be a minute late, such as releasing memory, is left to a
//! [`Sweep`] of all partitions.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard},
};

use replica::Replica;
use runtime::lock::abort_if_poisoned;

use super::{
    Partition,
    state::{LogView, PartitionState, Stage},
};
use crate::{directories::ReplicaId, tier::range::TierRange};

/// The maximum number of rounds between two visits of an idle partition.
const SWEEP_ROUNDS_MAX: usize = 60;

/// A sweep visits this many partitions in a round even if it then ends early.
const SWEEP_STEP_MIN: usize = 200;

/// The partitions that a background task visits. It can contain removed ones.
#[derive(Debug, Default)]
pub(crate) struct PartitionSet(Mutex<BTreeSet<ReplicaId>>);

impl PartitionSet {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeSet<ReplicaId>> {
        abort_if_poisoned(self.0.lock())
    }
}

/// Visits all partitions, a part of them in each round.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    remaining: Vec<ReplicaId>,
    step: usize,
}

impl Sweep {
    /// Returns the partitions for one round. Calls `all` when the next sweep begins.
    pub(crate) fn advance(&mut self, all: impl FnOnce() -> Vec<ReplicaId>) -> Vec<ReplicaId> {
        if self.remaining.is_empty() {
            self.remaining = all();
            self.step = self.remaining.len().div_ceil(SWEEP_ROUNDS_MAX).max(SWEEP_STEP_MIN);
        }
        self.remaining.split_off(self.remaining.len().saturating_sub(self.step))
    }
}

impl Partition {
    /// Makes the next round visit this partition.
    pub(crate) fn activate(&self, state: &mut PartitionState) {
        if !std::mem::replace(&mut state.is_active, true) {
            let mut active = self.services.active.lock();
            active.insert(self.name().id());
            if let Some(replica) = state.idle.take() {
                abort_if_poisoned(self.services.idle.lock()).remove(self.name().id(), replica);
            }
        }
    }

    /// Makes the tasks for compaction and object storage visit this partition, if it may need them.
    pub(crate) fn list_if_compacted_or_tiered(&self, state: &PartitionState) {
        let (config, partition) = (&state.desired.config, &state.desired.metadata.partition);
        let has_tier = config.remote_storage_enable || partition.tier.is_some();
        // Recovered metadata may not show that the partition has objects.
        let is_recovered = config.is_cleanup_paused || partition.tier_recovery.is_some();
        if config.cleanup_policy.compact || has_tier || is_recovered {
            self.services.compacted_or_tiered.lock().insert(self.name().id());
        }
    }

    /// Ends the visits, unless the partition waits for something.
    pub(crate) fn deactivate_if_idle(&self, state: &mut PartitionState) {
        if !state.needs_maintenance() && std::mem::take(&mut state.is_active) {
            let replica = self.summarize(state);
            state.idle = Some(replica);
            let mut active = self.services.active.lock();
            active.remove(&self.name().id());
            abort_if_poisoned(self.services.idle.lock()).insert(self.name().id(), replica);
        }
    }
}

impl PartitionState {
    /// Whether a later round may have work, even if the partition is not locked again.
    fn needs_maintenance(&self) -> bool {
        let running = match &self.stage {
            Stage::Running(running) => running,
            Stage::Opening => return self.data_dir_failure.is_some(),
            Stage::Failed(_) | Stage::Removed => return true,
        };
        let log = &running.log;
        let has_fault = self.needs_recovery() || !log.missing().is_empty();
        let is_waiting = self.acks.len() > 0
            || log.durable().offset().min(running.replica.high_watermark()) < log.log_end()
            || matches!(&running.replica, Replica::Leader(leader) if leader.needs_tick(&LogView(log)))
            || log.oldest_transaction().is_some()
            || running.oldest_transaction.is_some();
        let has_deletions = log.stored_segment_count() > log.segment_count()
            || running.leader_log_start.is_some()
            || TierRange::of(&self.desired).log_start(log.log_start()) > log.log_start();
        has_fault || is_waiting || has_deletions
    }
}

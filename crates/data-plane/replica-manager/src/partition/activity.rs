//! Tracks which partitions need maintenance, so that idle ones cost no time.
//!
//! A partition becomes active when it is [locked](super::Partition::lock), so code that changes it
//! cannot forget to report the change. Each round visits the active partitions, and deactivates
//! those that wait for nothing. Work that can be a minute late, such as releasing memory, is left
//! to a [`Sweep`] of all partitions.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard},
};

use replica::Replica;
use runtime::lock::abort_if_poisoned;

use super::{
    idle_replicas::{IdleReplica, IdleReplicas, SkippedReplicas},
    name::ReplicaId,
    state::{DesiredState, LogView, PartitionState, Stage},
};

/// The maximum number of rounds between two visits of an idle partition.
const SWEEP_ROUNDS_MAX: usize = 60;

/// A sweep visits this many partitions in a round even if it then ends early.
const SWEEP_STEP_MIN: usize = 200;

/// The partitions that background tasks visit. The sets can contain removed ones.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    active: Mutex<BTreeSet<ReplicaId>>,
    /// All other partitions. Lock it while holding `active`, so that each is in one of the two.
    idle: Mutex<IdleReplicas>,
    /// The partitions that have used compaction or object storage in this process.
    compacted_or_tiered: Mutex<BTreeSet<ReplicaId>>,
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

impl Activity {
    pub(crate) fn active(&self) -> MutexGuard<'_, BTreeSet<ReplicaId>> {
        abort_if_poisoned(self.active.lock())
    }

    pub(super) fn compacted_or_tiered(&self) -> MutexGuard<'_, BTreeSet<ReplicaId>> {
        abort_if_poisoned(self.compacted_or_tiered.lock())
    }

    /// Returns the partitions that a scrape of the metrics visits, and the sums over all others.
    pub(super) fn select_for_metrics(&self, series_max: usize) -> (Vec<ReplicaId>, SkippedReplicas) {
        let active = self.active();
        let (mut ids, skipped) = abort_if_poisoned(self.idle.lock()).select(series_max);
        ids.extend(active.iter());
        drop(active);
        (ids, skipped)
    }

    /// Makes the next round visit this partition.
    pub(crate) fn activate(&self, id: ReplicaId, state: &mut PartitionState) {
        if !std::mem::replace(&mut state.is_active, true) {
            let mut active = self.active();
            active.insert(id);
            if let Some(replica) = state.idle.take() {
                abort_if_poisoned(self.idle.lock()).remove(id, replica);
            }
        }
    }

    /// Makes the tasks for compaction and object storage visit this partition, if it may need them.
    pub(crate) fn list_if_compacted_or_tiered(&self, id: ReplicaId, desired: &DesiredState) {
        let config = &desired.config;
        let partition = &desired.metadata.partition;
        let has_tier = config.remote_storage_enable || partition.tier.is_some();
        // Recovered metadata may not show that the partition has objects.
        let is_recovered = config.is_cleanup_paused || partition.tier_recovery.is_some();
        if config.cleanup_policy.compact || has_tier || is_recovered {
            self.compacted_or_tiered().insert(id);
        }
    }

    /// Ends the visits, unless the partition waits for something.
    pub(crate) fn deactivate_if_idle(
        &self,
        id: ReplicaId,
        state: &mut PartitionState,
        summarize: impl FnOnce(&mut PartitionState) -> IdleReplica,
    ) {
        if !state.needs_maintenance() && std::mem::take(&mut state.is_active) {
            let replica = summarize(state);
            state.idle = Some(replica);
            let mut active = self.active();
            active.remove(&id);
            abort_if_poisoned(self.idle.lock()).insert(id, replica);
        }
    }
}

impl PartitionState {
    /// Whether a later round may have work, even if the partition is not locked again.
    fn needs_maintenance(&self) -> bool {
        let running = match &self.stage {
            Stage::Running(running) => running,
            Stage::Opening => return self.data_dir_failure.is_some(),
            Stage::Failed(_) | Stage::CheckedOut(_) | Stage::Removed => return true,
        };
        let log = &running.log;
        let has_fault = self.needs_recovery() || !log.missing().is_empty();
        let is_waiting = self.acks.len() > 0
            || log.has_unwritten()
            || log.durable().offset().min(running.replica.high_watermark()) < log.log_end()
            || matches!(&running.replica, Replica::Leader(leader) if leader.needs_tick(&LogView(log)))
            || log.oldest_transaction().is_some();
        let has_deletions = log.stored_segment_count() > log.segment_count() || self.has_deleted_records();
        has_fault || is_waiting || has_deletions
    }
}

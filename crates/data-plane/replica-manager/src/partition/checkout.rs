//! Runs rare work that needs both the log and the disk, such as a truncation or a repair.
//!
//! The log and its role leave the state for that time, so the lock stays free. Other code then
//! does one of three things:
//!
//! - Requests get a retriable error, and periodic work waits for its next round.
//! - Blocking work that must not be lost waits in [`Partition::lock_with_log`].
//! - Events that can neither wait nor be lost use [`Partition::run_or_defer`].

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, OnceLock},
};

use common::{BrokerId, LeaderEpoch, Offset};
use record_batch::ProducerStamp;
use replica::{IsrProposal, Replica};

use super::{
    Partition, PartitionError,
    follower_session::FollowerSession,
    state::{LogView, PartitionState, Running, Stage, StateGuard},
};

/// The maximum number of refused batches that are remembered during a checkout.
const REFUSED_MAX: usize = 1_024;

type DeferredEvent = Box<dyn FnOnce(&Arc<Partition>, &mut PartitionState) + Send>;

/// Stands in for a log and its role.
pub(crate) struct Checkout {
    /// Coordinators and fetchers keep running until a new leader epoch ends the role.
    pub(super) role: Option<(LeaderEpoch, bool)>,
    pub(super) followed_leader: Option<BrokerId>,
    /// The leader's unanswered proposal, whose request must be retried until it has a result.
    pub(super) proposal: Option<IsrProposal>,
    pub(super) high_watermark: Offset,
    pub(super) disk_error: Option<String>,
    follower_sessions: Vec<(Arc<FollowerSession>, u64)>,
    refused: Vec<ProducerStamp>,
    deferred: Vec<DeferredEvent>,
    ended: Arc<OnceLock<()>>,
}

impl fmt::Debug for Checkout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Checkout").finish_non_exhaustive()
    }
}

impl PartitionState {
    pub(crate) fn is_checked_out(&self) -> bool {
        matches!(self.stage, Stage::CheckedOut(_))
    }

    pub(crate) fn follower_sessions(&mut self) -> Option<&mut Vec<(Arc<FollowerSession>, u64)>> {
        match &mut self.stage {
            Stage::Running(running) => Some(&mut running.follower_sessions),
            Stage::CheckedOut(checkout) => Some(&mut checkout.follower_sessions),
            _ => None,
        }
    }

    /// Returns the log for a batch. If it is checked out, later batches cannot overtake this one.
    pub(crate) fn running_for(
        &mut self,
        producer: impl FnOnce() -> Option<ProducerStamp>,
    ) -> Result<&mut Running, PartitionError> {
        if let Stage::CheckedOut(checkout) = &mut self.stage
            && checkout.refused.len() < REFUSED_MAX
        {
            checkout.refused.extend(producer());
        }
        self.running().map_err(PartitionError::before_append)
    }
}

impl Partition {
    /// Runs `work` without the lock. It finds the log and the role as they are in `state`. Then
    /// applies its changes, and the metadata and events that have arrived meanwhile. Blocks.
    ///
    /// # Errors
    /// Returns an error if the log is not open.
    pub(crate) fn check_out<T>(
        self: &Arc<Self>,
        mut state: StateGuard<'_>,
        work: impl FnOnce(&mut Running) -> T,
    ) -> Result<T, PartitionError> {
        state.running()?.apply_heartbeats();
        let Running { log, replica, disk_error, follower_sessions, .. } = state.running()?;
        let was_fenced = log.fence().is_some();
        let ended = Arc::new(OnceLock::new());
        let checkout = Stage::CheckedOut(Box::new(Checkout {
            role: Some((replica.leader_epoch(), replica.as_leader().is_some())),
            followed_leader: replica.as_follower().and_then(|follower| follower.leader()),
            proposal: replica.as_leader().and_then(|leader| leader.proposal().cloned()),
            high_watermark: replica.high_watermark(),
            disk_error: disk_error.clone(),
            follower_sessions: std::mem::take(follower_sessions),
            refused: Vec::new(),
            deferred: Vec::new(),
            ended: Arc::clone(&ended),
        }));
        let Stage::Running(mut running) = std::mem::replace(&mut state.stage, checkout) else {
            return Err(PartitionError::NotLeader);
        };
        drop(state);
        let result = self.disk().probe_during(|| catch_unwind(AssertUnwindSafe(|| work(&mut running))));
        let mut state = self.lock();
        ended.get_or_init(|| ());
        // A panic under the lock closes the partition.
        let result = result.unwrap_or_else(|panic| resume_unwind(panic));
        let Stage::CheckedOut(checkout) = &mut state.stage else { return state.running().map(|_| result) };
        checkout.refused.iter().for_each(|producer| running.log.note_refused(*producer));
        if let Replica::Follower(follower) = &mut running.replica {
            follower.on_truncate(&LogView(&running.log));
        }
        running.follower_sessions = std::mem::take(&mut checkout.follower_sessions);
        let deferred = std::mem::take(&mut checkout.deferred);
        let new_fence = running.log.fence().filter(|_| !was_fenced).cloned();
        state.stage = Stage::Running(running);
        if let Some(fence) = new_fence {
            self.storage_failed(&mut state, &fence.into());
        }
        self.refresh_role(&mut state);
        for event in deferred {
            event(self, &mut state);
        }
        self.handle_append(&mut state);
        self.services.role_changes.notify(self);
        self.wake_readers();
        Ok(result)
    }

    /// Locks the state once the log is not checked out. Blocks.
    pub(crate) fn lock_with_log(&self) -> StateGuard<'_> {
        loop {
            let state = self.lock();
            let Stage::CheckedOut(checkout) = &state.stage else { return state };
            let ended = Arc::clone(&checkout.ended);
            drop(state);
            ended.wait();
        }
    }

    /// Handles `event` now, or when the log returns from its checkout.
    pub(crate) fn run_or_defer(
        self: &Arc<Self>,
        state: &mut PartitionState,
        event: impl FnOnce(&Arc<Self>, &mut PartitionState) + Send + 'static,
    ) {
        match &mut state.stage {
            Stage::CheckedOut(checkout) => checkout.deferred.push(Box::new(event)),
            _ => event(self, state),
        }
    }
}

#[cfg(test)]
mod tests;

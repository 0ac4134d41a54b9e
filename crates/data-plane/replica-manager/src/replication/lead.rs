//! The leader's side of replication: accepts the positions of followers, and reads for them.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::Log;
use common::{LeaderEpoch, Offset};
use replica::{EpochEnd, FetchDecision, FollowerFetch, Leader, Replica};

use crate::{
    partition::{
        Partition, PartitionError,
        follower_session::FollowerSession,
        state::{LogView, PartitionState, Running},
    },
    serve::fetch::{PartitionOffsets, PlannedRead},
};

/// The state of a leader that decides what one follower receives next.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeaderStatus {
    pub(crate) log_start: Offset,
    pub(crate) high_watermark: Offset,
    pub(crate) log_end: Offset,
    /// Whether producers wait for the follower.
    pub(crate) is_awaited: bool,
    /// Whether the topic throttles this broker's traffic to followers.
    pub(crate) is_throttled: bool,
}

impl Partition {
    /// Records the position of a follower, which confirms all records below it. If the logs
    /// diverge, returns the end of the last epoch that they may have in common instead.
    ///
    /// # Errors
    /// Returns [`PartitionError`] if the position is refused.
    pub fn accept_fetch(self: &Arc<Self>, fetch: &FollowerFetch) -> Result<Option<EpochEnd>, PartitionError> {
        let now_ms = self.services.monotonic_ms();
        let mut state = self.lock();
        self.compare_with(&mut state, fetch);
        let (log, leader) = leading(&mut state)?;
        match leader.on_fetch(fetch, &LogView(log), now_ms)? {
            FetchDecision::Diverged(end) => Ok(Some(end)),
            FetchDecision::Read { effects, .. } => {
                let confirmations = &self.services.confirmations;
                confirmations.add_if_new(
                    self.name(),
                    &mut state.confirmed,
                    fetch.broker_id,
                    fetch.fetch_offset,
                );
                self.apply_effects(&mut state, effects);
                Ok(None)
            }
        }
    }

    /// Returns the encoded producers for a follower that restarts its log at `start`.
    pub(crate) fn producer_snapshot(
        &self,
        epoch: LeaderEpoch,
        start: Offset,
    ) -> Result<Bytes, PartitionError> {
        let mut state = self.lock();
        let Running { log, replica, .. } = state.running()?;
        replica.check_epoch(Some(epoch))?;
        let snapshot = log.producer_snapshot(start);
        drop(state);
        Ok(snapshot.encode())
    }
}

/// The access of one follower to a partition. It is valid while the accepted fetch counts.
pub(super) struct FollowerFeed {
    pub(super) partition: Arc<Partition>,
    pub(super) accepted: FollowerFetch,
}

impl FollowerFeed {
    /// Lets the heartbeats of `session` count for this partition. Returns the subscription of the
    /// same session that `subscription` replaces.
    pub(super) fn attach_session(&self, session: &Arc<FollowerSession>, subscription: u64) -> Option<u64> {
        let mut state = self.partition.lock();
        let sessions = state.follower_sessions()?;
        let replaced = sessions.extract_if(.., |(it, _)| it.broker_id == session.broker_id).next();
        sessions.push((Arc::clone(session), subscription));
        replaced.filter(|(it, _)| Arc::ptr_eq(it, session)).map(|(_, subscription)| subscription)
    }

    /// Ends the effect of [`attach_session`](Self::attach_session). Earlier heartbeats still count.
    pub(super) fn detach_session(&self, session: &Arc<FollowerSession>, subscription: u64) {
        let mut state = self.partition.lock();
        if let Ok(running) = state.running() {
            running.apply_heartbeats();
        }
        if let Some(sessions) = state.follower_sessions() {
            sessions.retain(|(it, id)| !(Arc::ptr_eq(it, session) && *id == subscription));
        }
    }

    /// Returns the status for the follower.
    pub(super) fn status(
        &self,
        state: &mut PartitionState,
        now_ms: i64,
    ) -> Result<LeaderStatus, PartitionError> {
        let me = self.partition.services.settings.broker_id;
        let is_throttled =
            state.desired.config.leader_throttled_replicas.contains(self.partition.name().partition, me);
        let (log, leader) = leading_since(state, &self.accepted)?;
        Ok(LeaderStatus {
            log_start: log.log_start(),
            high_watermark: leader.high_watermark(),
            log_end: log.log_end(),
            is_awaited: leader.waits_for(self.accepted.broker_id, &LogView(log), now_ms),
            is_throttled,
        })
    }

    /// Plans a read for a follower. It includes records that the leader has not synced yet.
    pub(super) fn plan_read(
        &self,
        state: &mut PartitionState,
        from: Offset,
        max_bytes: usize,
    ) -> Result<PlannedRead, PartitionError> {
        let (log, leader) = leading_since(state, &self.accepted)?;
        let offsets = PartitionOffsets::at(&leader.positions(&LogView(log)));
        let plan = Some(log.plan_read(from, log.log_end(), max_bytes)?);
        Ok(PlannedRead { plan, ..PlannedRead::without_records(&self.partition, from, offsets) })
    }
}

fn leading(state: &mut PartitionState) -> Result<(&Log, &mut Leader), PartitionError> {
    match state.running()? {
        Running { log, replica: Replica::Leader(leader), completeness, .. } if completeness.may_lead() => {
            Ok((log, leader))
        }
        _ => Err(PartitionError::NotLeader),
    }
}

fn leading_since<'a>(
    state: &'a mut PartitionState,
    accepted: &FollowerFetch,
) -> Result<(&'a Log, &'a Leader), PartitionError> {
    let (log, leader) = leading(state)?;
    if leader.continues(accepted) { Ok((log, leader)) } else { Err(PartitionError::NotLeader) }
}

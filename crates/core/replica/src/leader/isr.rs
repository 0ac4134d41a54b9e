//! ISR changes.
//!
//! The controller decides, by compare-and-set. The leader proposes one change at a time. Until the
//! result arrives, it allows for both outcomes.

use common::{BrokerEpoch, BrokerId, CommitPoint, LeaderEpoch, Offset, Partition, PartitionEpoch};

use super::state::{Effects, FollowerState, Leader};
use crate::ReplicaLog;

/// Pause after a proposal that was rejected or changed nothing.
const RETRY_PAUSE_MS: i64 = 1_000;

/// A member of a proposed ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IsrMember {
    pub broker_id: BrokerId,
    /// The epoch of the broker registration that is in sync (KIP-903).
    pub broker_epoch: BrokerEpoch,
}

/// A proposed ISR. The controller applies it only if both epochs are still current.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrProposal {
    /// The leader epoch of the proposing replica.
    pub leader_epoch: LeaderEpoch,
    /// The newest partition epoch that the replica knows.
    pub partition_epoch: PartitionEpoch,
    /// The members, in replica assignment order. Includes the leader, unless the leader itself is
    /// leaving the ISR.
    pub new_isr: Vec<IsrMember>,
    /// Records that all members have, and that are committed once the controller has stored this.
    pub commit_point: Option<CommitPoint>,
}

/// The controller's result for a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsrResult {
    /// The proposed ISR was committed. Contains the partition's current state.
    Committed(Partition),
    /// The change was rejected, for example with INELIGIBLE_REPLICA. No attempt that is still under
    /// way can apply it, because all attempts have the same idempotency key. The leader proposes it
    /// again after a pause if it is still needed.
    Rejected,
    /// The leader's metadata is outdated (INVALID_UPDATE_VERSION, FENCED_LEADER_EPOCH). An earlier
    /// attempt may have applied the change, so the outcome is unknown until newer metadata arrives.
    Outdated,
}

/// The state of an ISR change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum IsrChange {
    /// No change is pending. The leader proposes none before `not_before_ms`.
    None { not_before_ms: Option<i64> },
    /// A change was proposed. The controller may already have applied it, or may apply it at any
    /// time.
    Proposed(IsrProposal),
    /// The result was [`IsrResult::Outdated`]: the change may have been applied. Newer metadata
    /// will show it.
    InDoubt(IsrProposal),
}

impl IsrChange {
    /// Whether the ISR contains `id` if this change is applied.
    pub(super) fn adds(&self, id: BrokerId) -> bool {
        match self {
            Self::None { .. } => false,
            Self::Proposed(proposal) | Self::InDoubt(proposal) => {
                proposal.new_isr.iter().any(|member| member.broker_id == id)
            }
        }
    }
}

impl Leader {
    /// The pending proposal, if there is one.
    pub fn proposal(&self) -> Option<&IsrProposal> {
        match &self.change {
            IsrChange::Proposed(proposal) => Some(proposal),
            _ => None,
        }
    }

    /// Handles the controller's result for `proposal`. Ignores it if `proposal` is not the current
    /// [`proposal`](Leader::proposal).
    pub fn on_isr_result(
        &mut self,
        proposal: &IsrProposal,
        result: IsrResult,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> Effects {
        match &self.change {
            IsrChange::Proposed(current) if current == proposal => {}
            _ => return Effects::default(),
        }
        match result {
            IsrResult::Committed(partition) if partition.leader_epoch == self.leader_epoch => {
                self.pause_proposals(now_ms);
                self.apply_partition(partition, now_ms);
            }
            IsrResult::Rejected => self.pause_proposals(now_ms),
            IsrResult::Committed(_) | IsrResult::Outdated => {
                self.change = IsrChange::InDoubt(proposal.clone());
            }
        }
        self.reevaluate(log, now_ms)
    }

    fn pause_proposals(&mut self, now_ms: i64) {
        let not_before_ms = Some(now_ms.saturating_add(RETRY_PAUSE_MS));
        self.change = IsrChange::None { not_before_ms };
    }

    /// Applies a newer state of the partition in this leader epoch. This invalidates any pending
    /// change, because it was proposed for the previous partition epoch.
    pub(super) fn apply_partition(&mut self, partition: Partition, now_ms: i64) {
        if partition.partition_epoch <= self.partition_epoch {
            return;
        }
        self.partition_epoch = partition.partition_epoch;
        let previous_isr = std::mem::replace(&mut self.isr, partition.isr);
        self.replicas = partition.replicas;
        self.eligible_leaders = partition.eligible_leader_replicas;
        self.tier = partition.tier;
        self.commit_point = partition.commit_point;
        // A removed replica can rejoin only after a later fetch. If its earlier progress were kept,
        // it would rejoin immediately.
        for id in previous_isr.iter().filter(|id| !self.isr.contains(id)) {
            self.followers.entry(*id).and_modify(|follower| follower.reset_progress());
        }
        self.change = IsrChange::None { not_before_ms: None };
        self.update_followers(now_ms);
    }

    /// Proposes the ISR that matches the state of the followers. `None` if it is already in place
    /// or a change is pending.
    pub(super) fn propose_isr(&mut self, log: &impl ReplicaLog, now_ms: i64) -> Option<IsrProposal> {
        match self.change {
            IsrChange::None { not_before_ms } if not_before_ms.is_none_or(|time_ms| time_ms <= now_ms) => {}
            _ => return None,
        }
        let own_epoch = *self.online.get(&self.me)?;
        let in_sync = self.replicas.iter().filter_map(|id| {
            let broker_epoch = match self.followers.get(id) {
                None => (*id == self.me).then_some(own_epoch)?,
                Some(follower) if self.isr.contains(id) => {
                    self.epoch_if_retained(*id, follower, log, now_ms)?
                }
                Some(follower) => self.epoch_if_joining(*id, follower, log, now_ms)?,
            };
            Some(IsrMember { broker_id: *id, broker_epoch })
        });
        let members = in_sync.clone().map(|member| member.broker_id);
        let commit_point = self.due_commit_point(members.clone(), log);
        if commit_point.is_none() && members.eq(self.isr.iter().copied()) {
            return None;
        }
        let new_isr = in_sync.collect();
        let proposal = IsrProposal {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            new_isr,
            commit_point,
        };
        self.change = IsrChange::Proposed(proposal.clone());
        Some(proposal)
    }

    /// Returns the broker epoch of an ISR member that stays in the ISR. A member is removed if it
    /// lags for too long, is dispensable, or has lost committed records. The leader detects such a
    /// loss when a new registration fetches those records again.
    fn epoch_if_retained(
        &self,
        id: BrokerId,
        follower: &FollowerState,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> Option<BrokerEpoch> {
        let lost_records = follower.log_end.is_some_and(|end| end < self.high_watermark);
        let stays = self.is_caught_up(follower, log, now_ms) && !lost_records && !self.is_dispensable(id);
        // The controller removes fenced brokers from the ISR, so a member's ONLINE registration has
        // never been fenced.
        self.online.get(&id).copied().filter(|_| stays)
    }

    /// Returns the broker epoch of a follower that can join the ISR. It must have all committed
    /// records and all records from before the election, and none that the leader has deleted. It
    /// must also keep up, or it would be removed again at once.
    fn epoch_if_joining(
        &self,
        id: BrokerId,
        follower: &FollowerState,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> Option<BrokerEpoch> {
        let has_all_below = |offset: Offset| follower.log_end.is_some_and(|end| end >= offset);
        let joins = has_all_below(self.high_watermark)
            && has_all_below(self.epoch_start)
            && !self.would_revive(follower, log)
            && self.is_eligible(id, follower)
            && self.is_caught_up(follower, log, now_ms);
        follower.broker_epoch.filter(|_| joins)
    }
}

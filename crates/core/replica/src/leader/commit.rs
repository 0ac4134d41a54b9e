//! The commit rule: how the leader advances the high watermark.
//!
//! The high watermark is the lowest confirmed offset of all ISR members. While an ISR change is
//! pending, the replicas that it adds count as members, too. Every replica that the controller can
//! elect therefore has all records below the high watermark.
//!
//! The high watermark does not advance while the ISR is smaller than `min.insync.replicas`
//! (KIP-966). Committed records are therefore stored on at least that many disks.
//!
//! After a crash, the log with the later epoch counts as the newer one. That is wrong for a
//! restored copy whose last epoch this leader lacks (Raft, figure 8). Raft therefore commits older
//! records only with a new one. That would use an offset, so the controller stores a
//! [`CommitPoint`] instead.

use common::{BrokerId, CommitPoint, Impairment, Mutant, Offset, demotion};

use super::state::{FollowerState, Leader};
use crate::{ReplicaLog, epochs};

impl Leader {
    /// Raises the high watermark as far as possible. Returns the new value if it moved.
    pub(super) fn advance_high_watermark(&mut self, log: &impl ReplicaLog, now_ms: i64) -> Option<Offset> {
        if self.is_under_min_isr() {
            return None;
        }
        let mut committed = log.confirmed();
        for (id, follower) in &self.followers {
            let counts = self.waits_for(*id, log, now_ms);
            let is_trusted = Mutant::TrustEarlierEpochs.is_active() && follower.log_end.is_none();
            if counts && !is_trusted {
                committed = committed.min(follower.log_end?);
            }
        }
        if committed <= self.high_watermark || self.needs_commit_point(committed, log) {
            return None;
        }
        self.high_watermark = committed;
        Some(committed)
    }

    /// Whether the controller must know of the records below `end` before they count as committed.
    /// An ordinary failover leaves no epoch between theirs and this one.
    fn needs_commit_point(&self, end: Offset, log: &impl ReplicaLog) -> bool {
        let is_stored = |epoch| self.commit_point.as_deref() == Some(&CommitPoint { end, epoch });
        // With weaker settings, a replica can lead without a comparison.
        end <= self.epoch_start
            && self.min_insync_replicas() > 1
            && !self.settings.committed_may_be_lost
            && epochs::epoch_before(log, end)
                .is_some_and(|epoch| epoch.next() < self.leader_epoch && !is_stored(epoch))
    }

    /// Returns the point that the high watermark waits for, once all of `isr` have its records.
    pub(super) fn due_commit_point(
        &self,
        mut isr: impl Iterator<Item = BrokerId> + Clone,
        log: &impl ReplicaLog,
    ) -> Option<CommitPoint> {
        let end = self.epoch_start;
        let has_records =
            |id| self.followers.get(&id).map_or_else(|| Some(log.confirmed()), |it| it.log_end) >= Some(end);
        let is_due = !self.is_ready()
            && self.needs_commit_point(end, log)
            && isr.clone().count() >= self.min_insync_replicas()
            && isr.all(has_records);
        if is_due { epochs::epoch_before(log, end).map(|epoch| CommitPoint { end, epoch }) } else { None }
    }

    /// Whether all records that earlier leaders may have acknowledged are known to be committed.
    ///
    /// Until then, the high watermark can be below the one that consumers saw on the previous
    /// leader. The latest offset is then unknown, and a coordinator must not use the state that it
    /// stores in this partition.
    pub fn is_ready(&self) -> bool {
        self.high_watermark >= self.epoch_start
    }

    /// Whether the ISR is too small to commit records.
    pub fn is_under_min_isr(&self) -> bool {
        self.isr.len() < self.min_insync_replicas()
    }

    /// `min.insync.replicas`, or the number of replicas if that is lower.
    pub fn min_insync_replicas(&self) -> usize {
        self.settings.min_insync_replicas.min(self.replicas.len())
    }

    /// Whether `id` might be in the controller's ISR: it is a member, or a pending change adds it.
    pub fn may_be_in_isr(&self, id: BrokerId) -> bool {
        if Mutant::ShrinkIsrEarly.is_active() && self.proposal().is_some() {
            return self.change.adds(id);
        }
        self.isr.contains(&id) || self.change.adds(id)
    }

    /// Whether the high watermark waits for the follower `id`.
    pub fn waits_for(&self, id: BrokerId, log: &impl ReplicaLog, now_ms: i64) -> bool {
        self.may_be_in_isr(id)
            || self.followers.get(&id).is_some_and(|it| self.is_about_to_join(id, it, log, now_ms))
    }

    /// Whether a follower outside the ISR is keeping up. The high watermark waits for such a
    /// follower, because otherwise it could stay ahead forever and the follower could never join.
    fn is_about_to_join(
        &self,
        id: BrokerId,
        follower: &FollowerState,
        log: &impl ReplicaLog,
        now_ms: i64,
    ) -> bool {
        follower.log_end.is_some_and(|end| end >= self.epoch_start)
            && self.is_eligible(id, follower)
            && self.is_caught_up(follower, log, now_ms)
    }

    /// Whether the follower was fully caught up at some point within the last
    /// `replica_lag_time_max_ms`.
    pub(super) fn is_caught_up(&self, follower: &FollowerState, log: &impl ReplicaLog, now_ms: i64) -> bool {
        let has_all = follower.log_end.is_some_and(|end| end >= log.log_end());
        let is_recent =
            |time_ms: i64| now_ms.saturating_sub(time_ms) <= self.settings.replica_lag_time_max_ms;
        has_all || follower.caught_up_ms.is_some_and(is_recent)
    }

    /// Whether the broker is ONLINE with the same registration that sent the last fetch, and the
    /// ISR wants it.
    pub(super) fn is_eligible(&self, id: BrokerId, follower: &FollowerState) -> bool {
        follower.broker_epoch.is_some()
            && follower.broker_epoch == self.online.get(&id).copied()
            && !self.is_dispensable(id)
    }

    /// Whether the broker is demoted, and the ISR has enough members in a better state. A full one
    /// is worse than a slow one. It is better than a blocked one, because it can commit markers.
    pub(super) fn is_dispensable(&self, id: BrokerId) -> bool {
        let impairment_of = |id| self.demoted.iter().find(|it| it.0 == id).map(|it| it.1);
        let needed = demotion::members_needed(self.min_insync_replicas());
        let is_blocked = impairment_of(id) == Some(Impairment::Blocked);
        let members = self.isr.iter().filter(|id| is_blocked || !self.full.contains(id));
        demotion::is_dispensable(id, members, needed, impairment_of)
    }

    /// Returns a follower with a full disk, if the ISR is too small without such followers. They
    /// need the rest of their space for the records in flight, which cannot be deleted until they
    /// are committed.
    pub fn needed_full_follower(&self) -> Option<BrokerId> {
        let mut full = self.full.iter().filter(|id| **id != self.me && self.isr.contains(id));
        let first = *full.next()?;
        (self.isr.len() <= full.count() + self.min_insync_replicas()).then_some(first)
    }
}

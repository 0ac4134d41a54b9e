//! Reconciliation: the steps of a member towards its target assignment.

use super::{group::ConsumerGroup, member::CurrentAssignment};
use crate::{
    MemberId,
    assignment::Assignment,
    context::Context,
    group::members::{MemberEpochs, MemberState},
    timers::Timer,
};

impl ConsumerGroup {
    /// Moves the member as far towards its target as possible. `owned` contains the partitions that
    /// the member reports, or `None` if it does not report any. Returns whether the assignment has
    /// changed.
    pub(super) fn reconcile(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        owned: Option<&Assignment>,
    ) -> bool {
        let Some(member) = self.members.get(member_id) else { return false };
        if member.current.is_reconciled_to(self.assignment_epoch) {
            return false;
        }
        let next = self.next_step(member_id, &member.current, owned);
        if next == member.current {
            return false;
        }
        let is_new_assignment = next.assigned != member.current.assigned;
        if !member.is_classic() {
            let timer = Timer::Step(self.id.clone(), member_id.clone());
            match next.state {
                MemberState::UnrevokedPartitions => {
                    ctx.set_timer(timer, member.metadata.rebalance_timeout_ms)
                }
                MemberState::Stable | MemberState::UnreleasedPartitions => ctx.timers.cancel(timer),
            }
        }
        self.write_current(ctx, member_id, &next);
        is_new_assignment
    }

    fn next_step(
        &self,
        member_id: &MemberId,
        current: &CurrentAssignment,
        owned: Option<&Assignment>,
    ) -> CurrentAssignment {
        let still_has = |given_up: &Assignment| owned.is_none_or(|owned| owned.intersects(given_up));
        if current.state == MemberState::UnrevokedPartitions && still_has(&current.revoking) {
            return current.clone();
        }
        // A partition that the member has revoked starts a new epoch if it returns.
        let epoch_of = |(topic_id, partition), new_epoch| {
            let is_kept = current.assigned.contains(topic_id, partition);
            current.assignment_epochs.get((topic_id, partition)).filter(|_| is_kept).unwrap_or(new_epoch)
        };
        let target = self.targets.get(member_id);
        let is_in_target = |(topic_id, partition): &(_, _)| {
            target.is_some_and(|target| target.contains(*topic_id, *partition))
        };
        let kept: Assignment = current.assigned.iter().filter(is_in_target).collect();
        let revoking: Assignment =
            current.assigned.iter().filter(|partition| !is_in_target(partition)).collect();
        if !revoking.is_empty() && still_has(&revoking) {
            // The member keeps its epoch until it has revoked these partitions.
            let state = MemberState::UnrevokedPartitions;
            let next = CurrentAssignment { state, assigned: kept, revoking, ..current.clone() };
            return next.with_epochs(|partition| epoch_of(partition, current.epoch));
        }
        let mut assigned = kept;
        let mut waits = false;
        for (topic_id, partition) in target.into_iter().flat_map(Assignment::iter) {
            if self.is_free_for(member_id, (topic_id, partition)) {
                assigned.insert(topic_id, partition);
            } else {
                waits = true;
            }
        }
        let state = if waits { MemberState::UnreleasedPartitions } else { MemberState::Stable };
        let MemberEpochs { current: epoch, previous: previous_epoch } =
            current.epochs().moved_to(self.assignment_epoch);
        CurrentAssignment { epoch, previous_epoch, state, assigned, ..CurrentAssignment::default() }
            .with_epochs(|partition| epoch_of(partition, epoch))
    }
}

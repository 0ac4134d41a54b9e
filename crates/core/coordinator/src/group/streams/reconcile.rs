//! Reconciliation: the steps of a member towards its target assignment.
//!
//! A task that only changes its role stays with the member, so that its state stores remain open.

use super::{
    assignor::MemberTasks,
    group::StreamsGroup,
    member::Member,
    tasks::CurrentTasks,
    topology::{TaskId, Tasks},
};
use crate::{MemberId, context::Context, group::members::MemberState};

impl StreamsGroup {
    /// Moves the member as far towards its target as possible. `owned` contains the tasks that the
    /// member reports, if any. Returns whether the assignment has changed.
    pub(super) fn reconcile(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        owned: Option<&MemberTasks>,
    ) -> bool {
        let Some(member) = self.members.get(member_id) else { return false };
        let current = &*member.current;
        if current.is_reconciled_to(self.assignment_epoch) || is_revoking(current, owned) {
            return false;
        }
        let mut next = revoke(current, &member.target, |task| self.has_room_for_standby(task));
        if !is_revoking(&next, owned) {
            next = self.grant(member_id, member, next);
        }
        if next == *current {
            return false;
        }
        let is_new_assignment = next.assigned != current.assigned;
        self.write_current(ctx, member_id, &next);
        is_new_assignment
    }

    /// Whether a task has at most the holders of two assignments. Standbys do not wait for their
    /// previous owners, so members that never revoke them could otherwise use any amount of memory.
    fn has_room_for_standby(&self, task: &TaskId) -> bool {
        let copies = self.metadata.standby_replicas.saturating_add(1);
        self.holders.get(task).map_or(0, Vec::len) <= copies.saturating_mul(2)
    }

    /// Moves a member that has nothing to revoke to the target epoch, with all tasks that are free.
    fn grant(&self, member_id: &MemberId, member: &Member, kept: CurrentTasks) -> CurrentTasks {
        let CurrentTasks { epochs, mut assigned, mut assignment_epochs, .. } = kept;
        assignment_epochs.retain(|task, _| assigned.active.contains(task));
        let others = |task: &TaskId| {
            let holders = self.holders.get(task).into_iter().flatten();
            holders.filter(|id| *id != member_id).filter_map(|id| self.members.get(id))
        };
        let is_sibling = |other: &Member| other.metadata.process_id == member.metadata.process_id;
        for task in &member.target.active {
            let blocks = |other: &Member| is_sibling(other) || other.current.has_active(task);
            if !assigned.active.contains(task) && !others(task).any(blocks) {
                assigned.standby.remove(task);
                assigned.active.insert(task.clone());
                assignment_epochs.insert(task.clone(), self.assignment_epoch);
            }
        }
        let is_free = |task: &&TaskId| self.has_room_for_standby(task) && !others(task).any(is_sibling);
        assigned.standby.extend(member.target.standby.iter().filter(is_free).cloned());
        let is_complete = assigned == member.target;
        CurrentTasks {
            epochs: epochs.moved_to(self.assignment_epoch),
            state: if is_complete { MemberState::Stable } else { MemberState::UnreleasedPartitions },
            assigned,
            revoking: MemberTasks::default(),
            assignment_epochs,
        }
    }
}

/// Takes away what is not in the target. The member keeps its epoch until it has revoked this. A
/// standby that will become active is kept until the active task is free.
fn revoke(current: &CurrentTasks, target: &MemberTasks, has_room: impl Fn(&TaskId) -> bool) -> CurrentTasks {
    let CurrentTasks { assigned, assignment_epochs, .. } = current;
    let (active, lost_active): (Tasks, Tasks) =
        assigned.active.iter().cloned().partition(|task| target.active.contains(task));
    let (mut standby, lost_standby): (Tasks, Tasks) =
        assigned.standby.iter().cloned().partition(|task| target.has(task));
    standby.extend(lost_active.intersection(&target.standby).filter(|task| has_room(task)).cloned());
    let epochs = assignment_epochs.iter().filter(|(task, _)| assigned.active.contains(task));
    CurrentTasks {
        epochs: current.epochs,
        state: MemberState::UnrevokedPartitions,
        assigned: MemberTasks { active, standby },
        revoking: MemberTasks { active: lost_active, standby: lost_standby },
        assignment_epochs: epochs.map(|(task, epoch)| (task.clone(), *epoch)).collect(),
    }
}

/// Whether the member may still run a task that it has to revoke. After a lost response, it can
/// report such a task in its former role.
fn is_revoking(current: &CurrentTasks, owned: Option<&MemberTasks>) -> bool {
    current.revoking.all().any(|task| {
        owned.is_none_or(|owned| {
            owned.active.contains(task)
                || owned.standby.contains(task) && !current.assigned.standby.contains(task)
        })
    })
}

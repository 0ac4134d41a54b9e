//! The tasks of a member, and their form in requests and records.

use std::collections::BTreeMap;

use super::{
    assignor::MemberTasks,
    topology::{TaskId, Tasks, by_subtopology},
};
use crate::{
    api::{TaskIds, TaskLists},
    group::members::{MemberEpochs, MemberState},
    streams_records::StreamsCurrentAssignment,
};

/// The current assignment of a member and its progress towards the target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CurrentTasks {
    pub(super) epochs: MemberEpochs,
    pub(super) state: MemberState,
    /// The tasks that the member keeps.
    pub(super) assigned: MemberTasks,
    /// The tasks that the member still has to revoke. An active task that becomes a standby is in
    /// both sets.
    pub(super) revoking: MemberTasks,
    /// The epoch in which the member received each active task of both sets.
    pub(super) assignment_epochs: BTreeMap<TaskId, i32>,
}

impl CurrentTasks {
    /// Whether the member has the complete target assignment of an epoch.
    pub(super) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epochs.current == target_epoch
    }

    /// All tasks that the member may still run.
    pub(super) fn held(&self) -> impl Iterator<Item = &TaskId> {
        self.assigned.all().chain(self.revoking.all())
    }

    pub(super) fn has_active(&self, task: &TaskId) -> bool {
        self.assigned.active.contains(task) || self.revoking.active.contains(task)
    }

    pub(super) fn from_value(value: &StreamsCurrentAssignment) -> Self {
        let mut assignment_epochs = BTreeMap::new();
        for (lists, epochs) in
            [(&value.assigned, &value.assigned_epochs), (&value.revoking, &value.revoking_epochs)]
        {
            for (index, ids) in lists.active.iter().enumerate() {
                let stored = epochs.get(index).into_iter().flatten().copied();
                let epochs = stored.chain(std::iter::repeat(value.member_epoch.max(0)));
                assignment_epochs.extend(tasks_in(std::slice::from_ref(ids)).zip(epochs));
            }
        }
        Self {
            epochs: MemberEpochs { current: value.member_epoch, previous: value.previous_member_epoch },
            // Streams groups count their states from 1.
            state: MemberState::from_number(value.state.saturating_sub(1)),
            assigned: MemberTasks::from(&value.assigned),
            revoking: MemberTasks::from(&value.revoking),
            assignment_epochs,
        }
    }

    pub(super) fn to_value(&self) -> StreamsCurrentAssignment {
        let assigned = self.assigned.to_lists();
        let revoking = self.revoking.to_lists();
        let epochs_of = |ids: &TaskIds| {
            let epoch_of = |task| self.assignment_epochs.get(&task).copied().unwrap_or(self.epochs.current);
            tasks_in(std::slice::from_ref(ids)).map(epoch_of).collect()
        };
        StreamsCurrentAssignment {
            member_epoch: self.epochs.current,
            previous_member_epoch: self.epochs.previous,
            state: self.state.number() + 1,
            assigned_epochs: assigned.active.iter().map(epochs_of).collect(),
            revoking_epochs: revoking.active.iter().map(epochs_of).collect(),
            assigned,
            revoking,
        }
    }
}

impl MemberTasks {
    /// Collects tasks from their lists. A warm-up task counts as a standby.
    pub(super) fn from_lists(active: &[TaskIds], standby: &[TaskIds], warmup: &[TaskIds]) -> Self {
        Self {
            active: tasks_in(active).collect(),
            standby: tasks_in(standby).chain(tasks_in(warmup)).collect(),
        }
    }

    pub(super) fn to_lists(&self) -> TaskLists {
        let list = |tasks: &Tasks| {
            let groups = by_subtopology(tasks).into_iter();
            groups.map(|(subtopology, partitions)| TaskIds { subtopology, partitions }).collect()
        };
        TaskLists { active: list(&self.active), standby: list(&self.standby), warmup: Vec::new() }
    }

    /// The tasks of both roles.
    pub(super) fn all(&self) -> impl Iterator<Item = &TaskId> {
        self.active.iter().chain(&self.standby)
    }

    pub(super) fn has(&self, task: &TaskId) -> bool {
        self.active.contains(task) || self.standby.contains(task)
    }

    pub(super) fn count(&self) -> usize {
        self.active.len() + self.standby.len()
    }
}

impl From<&TaskLists> for MemberTasks {
    fn from(lists: &TaskLists) -> Self {
        Self::from_lists(&lists.active, &lists.standby, &lists.warmup)
    }
}

fn tasks_in(list: &[TaskIds]) -> impl Iterator<Item = TaskId> {
    list.iter().flat_map(|ids| {
        ids.partitions.iter().map(|partition| TaskId::new(ids.subtopology.clone(), *partition))
    })
}

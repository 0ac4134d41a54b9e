//! The sticky assignor. Its goals, from the most important one:
//!
//! 1. Each task has one active owner. A process never has a task twice, in any role.
//! 2. The numbers of active tasks of two members differ by at most one.
//! 3. As many active tasks as possible stay with their member.
//! 4. A task that moves goes to a process that has its state.
//! 5. Stateful tasks are spread over the members, and tasks over the processes.
//!
//! Standby tasks then even out the total load. The result depends only on the input, and takes
//! nearly linear time in the size of the input and the output.

#![expect(clippy::indexing_slicing, reason = "`Group::new` numbers all tasks, members and processes")]

mod active;
mod group;
mod loads;
mod standby;

use std::collections::BTreeMap;

use self::group::Group;
use super::topology::{SubtopologyId, SubtopologyTasks, TaskId, Tasks};

/// A member in the input of the assignor. Tasks that the topology does not have are ignored.
#[derive(Debug, Clone, Copy)]
pub struct MemberSpec<'a> {
    /// The members of one process are its threads. They share its local state.
    pub process_id: &'a str,
    /// The active tasks of the previous target assignment.
    pub active: &'a Tasks,
    /// The standby tasks of the previous target assignment.
    pub standby: &'a Tasks,
    /// The reported sum of the changelog offsets of each task with local state.
    pub offsets: &'a BTreeMap<TaskId, i64>,
}

/// The target assignment of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberTasks {
    pub active: Tasks,
    pub standby: Tasks,
}

/// Computes the target assignments, in the order of `members`. Each stateful task gets
/// `standby_replicas` standbys, or fewer if there are not enough processes.
pub fn assign(
    subtopologies: &BTreeMap<SubtopologyId, SubtopologyTasks>,
    members: &[MemberSpec<'_>],
    standby_replicas: usize,
) -> Vec<MemberTasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let group = Group::new(subtopologies, members);
    let owners = active::assign(&group);
    let standbys = standby::assign(&group, &owners, standby_replicas);
    let mut targets = vec![MemberTasks::default(); members.len()];
    for (task, owner) in group.tasks.iter().zip(owners) {
        targets[owner].active.insert(task.id.clone());
    }
    for (task, member) in standbys {
        targets[member].standby.insert(group.tasks[task].id.clone());
    }
    targets
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;

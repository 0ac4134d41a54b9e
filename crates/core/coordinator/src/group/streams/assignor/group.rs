//! The input of the assignor, with numbers in place of the ids of tasks, members and processes.

use std::{cmp::Reverse, collections::BTreeMap};

use super::{MemberSpec, SubtopologyId, SubtopologyTasks, TaskId};

pub(super) struct Group {
    /// Sorted by id.
    pub(super) tasks: Vec<Task>,
    /// The process of each member.
    pub(super) process_of: Vec<usize>,
    /// The number of processes.
    pub(super) processes: usize,
}

pub(super) struct Task {
    pub(super) id: TaskId,
    pub(super) is_stateful: bool,
    pub(super) previous_owner: Option<usize>,
    /// The best state of each process that has any, from the best to the worst.
    pub(super) states: Vec<LocalState>,
}

/// A copy of a task's state, in the process of a member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LocalState {
    pub(super) origin: Origin,
    pub(super) offset: Reverse<i64>,
    pub(super) member: usize,
}

/// The reason why a process has the state of a task.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Standby,
    Active,
    /// It is left from an earlier assignment, or from before a restart.
    Reported,
}

impl Group {
    pub(super) fn new(
        subtopologies: &BTreeMap<SubtopologyId, SubtopologyTasks>,
        members: &[MemberSpec<'_>],
    ) -> Self {
        let mut tasks = Vec::new();
        let mut ranges = BTreeMap::new();
        for (id, &SubtopologyTasks { tasks: count, is_stateful }) in subtopologies {
            let first = tasks.len();
            let ids = (0..count).map(|partition| TaskId::new(id.clone(), partition));
            tasks.extend(ids.map(|id| Task { id, is_stateful, previous_owner: None, states: Vec::new() }));
            ranges.insert(id, first..tasks.len());
        }
        let number_of =
            |id: &TaskId| ranges.get(&id.subtopology)?.clone().nth(usize::try_from(id.partition).ok()?);
        let mut processes = BTreeMap::new();
        let mut process_of = Vec::new();
        for (member, spec) in members.iter().enumerate() {
            let next = processes.len();
            process_of.push(*processes.entry(spec.process_id).or_insert(next));
            let active = spec.active.iter().map(|id| (id, Origin::Active));
            let standby = spec.standby.iter().map(|id| (id, Origin::Standby));
            let reported = spec.offsets.keys().map(|id| (id, Origin::Reported));
            for (id, origin) in active.chain(standby).chain(reported) {
                let Some(task) = number_of(id).map(|number| &mut tasks[number]) else { continue };
                if origin == Origin::Active {
                    task.previous_owner.get_or_insert(member);
                }
                if task.is_stateful {
                    let offset = Reverse(spec.offsets.get(id).copied().unwrap_or(0));
                    task.states.push(LocalState { origin, offset, member });
                }
            }
        }
        for Task { states, .. } in &mut tasks {
            states.sort_unstable_by_key(|state| (process_of[state.member], *state));
            states.dedup_by_key(|state| process_of[state.member]);
            states.sort_unstable();
        }
        Self { tasks, process_of, processes: processes.len() }
    }

    /// The numbers of the stateful or of the stateless tasks.
    pub(super) fn select(&self, is_stateful: bool) -> impl Iterator<Item = usize> {
        (0..self.tasks.len()).filter(move |&task| self.tasks[task].is_stateful == is_stateful)
    }
}

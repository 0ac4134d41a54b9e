//! Assigns the active tasks. All tasks start with their previous owner, and only a member with a
//! surplus loses one. Therefore as few tasks as possible move.

use std::cmp::Reverse;

use super::{
    group::{Group, LocalState},
    loads::Loads,
};

/// Returns the owner of each task.
pub(super) fn assign(group: &Group) -> Vec<usize> {
    let owners: Vec<_> = group.tasks.iter().map(|task| task.previous_owner).collect();
    let all = Loads::new(group, owners.len(), owners.iter().flatten().copied());
    let stateful_owners = group.select(true).filter_map(|task| owners[task]);
    let stateful = Loads::new(group, group.select(true).count(), stateful_owners);
    let mut active = ActiveTasks { group, owners, all, stateful };
    active.place_with_state();
    active.move_surplus_to_state();
    active.release_surplus();
    active.place_remaining();
    // The members have room for exactly all tasks, so each task has an owner.
    active.owners.into_iter().map(Option::unwrap_or_default).collect()
}

struct ActiveTasks<'a> {
    group: &'a Group,
    owners: Vec<Option<usize>>,
    all: Loads<'a>,
    stateful: Loads<'a>,
}

impl ActiveTasks<'_> {
    /// Gives tasks without an owner to processes that have their state.
    fn place_with_state(&mut self) {
        let group = self.group;
        let mut placed = vec![Vec::new(); group.processes];
        let mut unplaced = Vec::new();
        for task in group.select(true).filter(|&task| group.tasks[task].previous_owner.is_none()) {
            match self.member_with_state(task) {
                Some(member) => {
                    self.set_owner(task, Some(member));
                    placed[group.process_of[member]].push(task);
                }
                None => unplaced.push(task),
            }
        }
        // A full process makes room if one of its new tasks has state elsewhere. Room never grows,
        // so each of these tasks is tried once.
        for task in unplaced {
            let swap = group.tasks[task].states.iter().find_map(|state| {
                let others = &mut placed[group.process_of[state.member]];
                std::iter::from_fn(|| others.pop())
                    .find_map(|other| Some((other, self.member_with_state(other)?)))
            });
            if let Some((other, member)) = swap {
                let previous = self.owners[other];
                self.set_owner(other, Some(member));
                self.set_owner(task, previous);
            }
        }
    }

    /// Returns tasks to a process that has their state, such as one that has restarted.
    fn move_surplus_to_state(&mut self) {
        for task in self.group.select(true) {
            if self.owners[task].is_some_and(|owner| self.all.has_surplus(owner))
                && let Some(member) = self.member_with_state(task)
            {
                self.set_owner(task, Some(member));
            }
        }
    }

    /// Takes away the remaining surplus. A member loses stateful tasks only if it has more than its
    /// share of them, or no other tasks.
    fn release_surplus(&mut self) {
        let tasks = &self.group.tasks;
        // This order takes tasks from all subtopologies, whose costs can differ widely.
        let mut order: Vec<usize> = (0..tasks.len()).collect();
        order.sort_by_key(|&task| Reverse(tasks[task].id.partition));
        for (is_stateful, only_above_share) in [(true, true), (false, false), (true, false)] {
            for &task in order.iter().filter(|&&task| tasks[task].is_stateful == is_stateful) {
                let Some(owner) = self.owners[task] else { continue };
                if self.all.has_surplus(owner) && (!only_above_share || self.stateful.has_surplus(owner)) {
                    self.set_owner(task, None);
                }
            }
        }
    }

    fn place_remaining(&mut self) {
        for task in self.group.select(true) {
            while self.owners[task].is_none() {
                let Some(member) = self.stateful.lightest().next() else { break };
                if self.all.has_room(member) {
                    self.set_owner(task, Some(member));
                } else {
                    self.stateful.exclude(member);
                }
            }
        }
        for task in self.group.select(false) {
            if self.owners[task].is_none() {
                let member = self.all.lightest().next();
                self.set_owner(task, member);
            }
        }
    }

    /// Finds the member with room whose process has the best state of a task.
    fn member_with_state(&self, task: usize) -> Option<usize> {
        let candidates = self.group.tasks[task].states.iter().filter_map(|state| {
            let LocalState { origin, offset, member } = *state;
            let mut members = [member, self.all.lightest_next_to(member)].into_iter();
            let member = members.find(|&member| self.all.has_room(member))?;
            Some((origin, offset, self.all.load(member), member))
        });
        candidates.min().map(|(.., member)| member)
    }

    fn set_owner(&mut self, task: usize, owner: Option<usize>) {
        let previous = std::mem::replace(&mut self.owners[task], owner);
        let stateful = self.group.tasks[task].is_stateful.then_some(&mut self.stateful);
        for loads in stateful.into_iter().chain([&mut self.all]) {
            previous.into_iter().for_each(|member| loads.remove(member));
            owner.into_iter().for_each(|member| loads.add(member));
        }
    }
}

//! Assigns the standby tasks. They start where their state is, and move only if that improves the
//! balance. Therefore nothing moves in an unchanged group.

use std::collections::{BTreeSet, BinaryHeap};

use common::CollectTree;

use super::{
    group::{Group, Origin},
    loads::Loads,
};

/// Bounds the time for balancing. A move can make another one possible, but long chains are rare.
const ROUNDS_MAX: usize = 8;

/// Returns the standbys as pairs of a task and a member. `owners` has the owner of each active
/// task.
pub(super) fn assign(group: &Group, owners: &[usize], replicas: usize) -> Vec<(usize, usize)> {
    let replicas = replicas.min(group.processes.saturating_sub(1));
    if replicas == 0 {
        return Vec::new();
    }
    let mut tasks: Vec<usize> = group.select(true).collect();
    // In the order of their ids, all standbys for one process would go to the same other process.
    // That process could take over only a few of them after a failure.
    tasks.sort_by_key(|&task| (task as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let total = owners.len() + tasks.len() * replicas;
    let mut standbys = Standbys {
        group,
        loads: Loads::new(group, total, owners.iter().copied()),
        copies: tasks.iter().map(|&task| (task, group.process_of[owners[task]])).collect_tree(),
        of_member: vec![Vec::new(); group.process_of.len()],
    };
    let mut missing = vec![replicas; owners.len()];
    for origin in [Origin::Standby, Origin::Active, Origin::Reported] {
        for &task in &tasks {
            for state in group.tasks[task].states.iter().filter(|state| state.origin == origin) {
                if missing[task] > 0 && standbys.is_free(task, state.member) {
                    let lightest = standbys.loads.lightest_next_to(state.member);
                    standbys.add(task, if origin == Origin::Standby { state.member } else { lightest });
                    missing[task] -= 1;
                }
            }
        }
    }
    for task in tasks.into_iter().flat_map(|task| std::iter::repeat_n(task, missing[task])) {
        if let Some(member) = standbys.lightest_without(task) {
            standbys.add(task, member);
        }
    }
    for _ in 0..ROUNDS_MAX {
        let moves = standbys.balance(Standbys::lightest_with_state);
        if moves + standbys.balance(Standbys::lightest_without) == 0 {
            break;
        }
    }
    let members = standbys.of_member.into_iter().enumerate();
    members.flat_map(|(member, tasks)| tasks.into_iter().map(move |task| (task, member))).collect()
}

struct Standbys<'a> {
    group: &'a Group,
    /// Counts active and standby tasks.
    loads: Loads<'a>,
    /// The pairs of a stateful task and a process that has it, in any role.
    copies: BTreeSet<(usize, usize)>,
    /// The standbys of each member. Those without local state come last.
    of_member: Vec<Vec<usize>>,
}

impl Standbys<'_> {
    /// Offers each standby to a member of its own process and to the member that `receiver` finds.
    /// The most loaded member always goes next. Returns the number of moves.
    fn balance(&mut self, receiver: fn(&Self, usize) -> Option<usize>) -> usize {
        let members = self.of_member.iter().enumerate();
        let mut givers: BinaryHeap<_> =
            members.map(|(member, tasks)| (self.loads.count(member), member, tasks.len())).collect();
        let mut moves = 0;
        while let Some((_, giver, untried)) = givers.pop() {
            let is_lighter = |member: &usize| self.loads.count(*member) + 1 < self.loads.count(giver);
            if self.loads.lightest().next().filter(is_lighter).is_none() {
                continue;
            }
            let neighbor = self.loads.lightest_next_to(giver);
            let found = (0..untried).rev().find_map(|position| {
                let members = [Some(neighbor), receiver(self, self.of_member[giver][position])];
                let member = members.into_iter().flatten().min_by_key(|&member| self.loads.count(member));
                Some((position, member.filter(is_lighter)?))
            });
            let Some((position, member)) = found else { continue };
            let task = self.of_member[giver].swap_remove(position);
            self.copies.remove(&(task, self.group.process_of[giver]));
            self.loads.remove(giver);
            self.add(task, member);
            givers.push((self.loads.count(giver), giver, position));
            moves += 1;
        }
        moves
    }

    fn lightest_without(&self, task: usize) -> Option<usize> {
        self.loads.lightest().find(|&member| self.is_free(task, member))
    }

    fn lightest_with_state(&self, task: usize) -> Option<usize> {
        let states = self.group.tasks[task].states.iter().filter(|state| self.is_free(task, state.member));
        states.map(|state| self.loads.lightest_next_to(state.member)).min_by_key(|&it| self.loads.load(it))
    }

    /// Whether the process of a member does not have the task yet.
    fn is_free(&self, task: usize, member: usize) -> bool {
        !self.copies.contains(&(task, self.group.process_of[member]))
    }

    fn add(&mut self, task: usize, member: usize) {
        self.copies.insert((task, self.group.process_of[member]));
        self.loads.add(member);
        self.of_member[member].push(task);
    }
}

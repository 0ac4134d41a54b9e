//! Counts the tasks of members and processes, and finds those with the fewest.

use std::collections::BTreeSet;

use common::CollectTree;

use super::group::Group;

/// The tasks of a member, then the tasks per member of its process as a fixed-point number.
type Load = (usize, u64);

/// The number of tasks of each member. Each change takes logarithmic time.
pub(super) struct Loads<'a> {
    process_of: &'a [usize],
    counts: Vec<usize>,
    processes: Vec<Process>,
    /// The least loaded member of each process.
    lightest: BTreeSet<(Load, usize)>,
    /// In a balanced group, `extras` members have `share + 1` tasks, and the others have `share`.
    share: usize,
    extras: usize,
    /// The number of members with more than `share` tasks.
    above_share: usize,
}

#[derive(Clone, Default)]
struct Process {
    /// The members that are not excluded, each after its number of tasks.
    candidates: BTreeSet<(usize, usize)>,
    members: u64,
    tasks: u64,
}

impl<'a> Loads<'a> {
    /// Starts with one task for each entry of `owners`. The group has `total` tasks in the end.
    pub(super) fn new(group: &'a Group, total: usize, owners: impl Iterator<Item = usize>) -> Self {
        let members = group.process_of.len();
        let mut counts = vec![0; members];
        owners.for_each(|member| counts[member] += 1);
        let mut processes = vec![Process::default(); group.processes];
        for (member, &count) in counts.iter().enumerate() {
            let process = &mut processes[group.process_of[member]];
            process.candidates.insert((count, member));
            process.members += 1;
            process.tasks += count as u64;
        }
        let lightest = processes.iter().filter_map(Process::lightest).collect_tree();
        let share = total / members;
        let extras = total % members;
        let above_share = counts.iter().filter(|&&count| count > share).count();
        Self { process_of: &group.process_of, counts, processes, lightest, share, extras, above_share }
    }

    pub(super) fn count(&self, member: usize) -> usize {
        self.counts[member]
    }

    pub(super) fn load(&self, member: usize) -> Load {
        (self.counts[member], self.processes[self.process_of[member]].tasks_per_member())
    }

    /// Whether a balanced group is still possible if the member gets another task.
    pub(super) fn has_room(&self, member: usize) -> bool {
        self.counts[member] < self.share + usize::from(self.above_share < self.extras)
    }

    /// Whether the member can lose a task without needing another one in return.
    pub(super) fn has_surplus(&self, member: usize) -> bool {
        self.counts[member] > self.share + usize::from(self.above_share <= self.extras)
    }

    /// The least loaded member of each process, in the order of their loads.
    pub(super) fn lightest(&self) -> impl Iterator<Item = usize> {
        self.lightest.iter().map(|&(_, member)| member)
    }

    /// The least loaded member in the process of `member`.
    pub(super) fn lightest_next_to(&self, member: usize) -> usize {
        self.processes[self.process_of[member]].candidates.first().map_or(member, |&(_, member)| member)
    }

    pub(super) fn add(&mut self, member: usize) {
        self.set(member, self.counts[member] + 1);
    }

    pub(super) fn remove(&mut self, member: usize) {
        self.set(member, self.counts[member].saturating_sub(1));
    }

    /// Omits the member from the least loaded ones until its count changes.
    pub(super) fn exclude(&mut self, member: usize) {
        let count = self.counts[member];
        self.change_process_of(member, |process| {
            process.candidates.remove(&(count, member));
        });
    }

    fn set(&mut self, member: usize, count: usize) {
        let old = std::mem::replace(&mut self.counts[member], count);
        self.above_share = self.above_share + usize::from(count > self.share) - usize::from(old > self.share);
        self.change_process_of(member, |process| {
            process.candidates.remove(&(old, member));
            process.candidates.insert((count, member));
            process.tasks = process.tasks + count as u64 - old as u64;
        });
    }

    fn change_process_of(&mut self, member: usize, change: impl FnOnce(&mut Process)) {
        let process = &mut self.processes[self.process_of[member]];
        if let Some(entry) = process.lightest() {
            self.lightest.remove(&entry);
        }
        change(process);
        self.lightest.extend(process.lightest());
    }
}

impl Process {
    fn tasks_per_member(&self) -> u64 {
        (self.tasks << 20) / self.members
    }

    fn lightest(&self) -> Option<(Load, usize)> {
        self.candidates.first().map(|&(count, member)| ((count, self.tasks_per_member()), member))
    }
}

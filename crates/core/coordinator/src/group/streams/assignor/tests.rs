//! The goals of the assignor, checked on random groups and on examples.

use std::collections::BTreeSet;

use proptest::{collection::vec, prelude::*};

use super::*;

#[derive(Debug, Clone, Default)]
struct Member {
    process: String,
    target: MemberTasks,
    offsets: BTreeMap<TaskId, i64>,
}

#[derive(Debug, Clone)]
struct TestGroup {
    subtopologies: BTreeMap<SubtopologyId, SubtopologyTasks>,
    members: Vec<Member>,
    replicas: usize,
}

impl TestGroup {
    /// A new group. `threads` has the number of members of each process.
    fn new(subtopologies: &[(i32, bool)], threads: &[usize], replicas: usize) -> Self {
        let subtopologies = subtopologies.iter().enumerate();
        let subtopologies = subtopologies.map(|(id, &(tasks, is_stateful))| {
            (id.to_string().into(), SubtopologyTasks { tasks, is_stateful })
        });
        let mut group = Self { subtopologies: subtopologies.collect(), members: Vec::new(), replicas };
        threads.iter().enumerate().for_each(|(process, &threads)| group.join(&process.to_string(), threads));
        group
    }

    fn join(&mut self, process: &str, threads: usize) {
        self.members.extend(vec![Member { process: process.to_owned(), ..Member::default() }; threads]);
    }

    fn targets(&self) -> Vec<MemberTasks> {
        self.members.iter().map(|member| member.target.clone()).collect()
    }

    fn is_stateful(&self, task: &TaskId) -> bool {
        self.subtopologies[&task.subtopology].is_stateful
    }

    fn spread(&self, count: impl Fn(&MemberTasks) -> usize) -> usize {
        let counts = || self.members.iter().map(|member| count(&member.target));
        counts().max().unwrap() - counts().min().unwrap()
    }

    /// The active tasks with state, each with its process.
    fn stateful_owners(&self) -> BTreeSet<(String, TaskId)> {
        let each = self.members.iter().flat_map(|it| it.target.active.iter().map(move |task| (it, task)));
        let stateful = each.filter(|(_, task)| self.is_stateful(task));
        stateful.map(|(member, task)| (member.process.clone(), task.clone())).collect()
    }

    /// Replaces all members with new ones that report their state. Standbys are `lag` behind.
    fn restart(&mut self, lag: i64) {
        for Member { target, offsets, .. } in &mut self.members {
            let MemberTasks { active, standby } = std::mem::take(target);
            let standby = standby.into_iter().map(|task| (task, 100 - lag));
            *offsets = active.into_iter().map(|task| (task, 100)).chain(standby).collect();
        }
        self.members.reverse();
    }

    /// Assigns the tasks, checks the rules that always hold, and returns the number of active tasks
    /// that have stayed with their member.
    fn rebalance(&mut self) -> usize {
        let specs = self.members.iter().map(|Member { process, target, offsets }| MemberSpec {
            process_id: process,
            active: &target.active,
            standby: &target.standby,
            offsets,
        });
        let targets = assign(&self.subtopologies, &specs.collect::<Vec<_>>(), self.replicas);
        let mut kept = 0;
        let mut roles = BTreeMap::<TaskId, [usize; 2]>::new();
        let mut copies = BTreeSet::new();
        for (member, target) in self.members.iter_mut().zip(targets) {
            kept += member.target.active.intersection(&target.active).count();
            for (role, tasks) in [&target.active, &target.standby].into_iter().enumerate() {
                for task in tasks {
                    roles.entry(task.clone()).or_default()[role] += 1;
                    assert!(
                        copies.insert((member.process.clone(), task.clone())),
                        "a process has {task} twice"
                    );
                }
            }
            member.target = target;
        }
        let processes = BTreeSet::from_iter(self.members.iter().map(|member| &member.process)).len();
        let expected = self.subtopologies.iter().flat_map(|(id, it)| {
            let standbys = if it.is_stateful { self.replicas.min(processes - 1) } else { 0 };
            (0..it.tasks).map(move |partition| (TaskId::new(id.clone(), partition), [1, standbys]))
        });
        assert_eq!(roles, expected.collect());
        assert!(self.spread(|it| it.active.len()) <= 1);
        kept
    }

    /// The most active tasks that any balanced assignment keeps.
    fn most_kept(&self) -> usize {
        let tasks = self.subtopologies.values().map(|it| it.tasks as usize).sum::<usize>();
        let share = tasks / self.members.len();
        let extras = tasks % self.members.len();
        let counts = || self.members.iter().map(|member| member.target.active.len());
        let above_share = counts().filter(|&count| count > share).count();
        counts().map(|count| count.min(share)).sum::<usize>() + above_share.min(extras)
    }
}

fn new_groups() -> impl Strategy<Value = TestGroup> {
    (vec((1..14, any::<bool>()), 1..5), vec(1..5_usize, 1..6), 0..4_usize)
        .prop_map(|(subtopologies, threads, replicas)| TestGroup::new(&subtopologies, &threads, replicas))
}

proptest! {
    #[test]
    fn a_new_group_spreads_each_kind_of_task(mut group in new_groups()) {
        group.rebalance();
        prop_assert!(group.spread(|it| it.active.iter().filter(|task| group.is_stateful(task)).count()) <= 1);
        for id in group.subtopologies.keys() {
            prop_assert!(group.spread(|it| it.active.iter().filter(|task| task.subtopology == *id).count()) <= 1);
        }
    }

    #[test]
    fn changes_move_the_minimum_and_an_unchanged_group_moves_nothing(
        mut group in new_groups(),
        changes in vec((0..6_u8, 0..8_usize, 1..4_usize), 1..6),
    ) {
        group.rebalance();
        for (kind, number, count) in changes {
            match kind {
                0 | 1 => group.join(&number.to_string(), count),
                2 if group.members.len() > 1 => drop(group.members.remove(number % group.members.len())),
                3 => group.replicas = number % 4,
                4 => group.restart(number as i64 % 2),
                _ => group.subtopologies.first_entry().unwrap().get_mut().tasks += count as i32,
            }
            let most_kept = group.most_kept();
            prop_assert_eq!(group.rebalance(), most_kept);
            let targets = group.targets();
            group.rebalance();
            prop_assert_eq!(group.targets(), targets);
        }
    }

    /// KAFKA-20719: a restart of all instances moved tasks away from their state.
    #[test]
    fn tasks_return_to_their_state_after_a_restart_of_all_instances(mut group in new_groups()) {
        group.rebalance();
        let before = group.stateful_owners();
        group.restart(1);
        group.rebalance();
        prop_assert_eq!(group.stateful_owners(), before);
    }

    #[test]
    fn contradictory_and_unknown_tasks_in_the_input_do_no_harm(
        mut group in new_groups(),
        claims in vec((0..20_usize, 0..3_u8, 0..6_u8, -1..16_i32, any::<i64>()), 0..80),
    ) {
        for (member, role, subtopology, partition, offset) in claims {
            let member = member % group.members.len();
            let member = &mut group.members[member];
            let task = TaskId::new(subtopology.to_string(), partition);
            match role {
                0 => member.target.active.extend([task]),
                1 => member.target.standby.extend([task]),
                _ => member.offsets.extend([(task, offset)]),
            }
        }
        group.rebalance();
    }
}

#[test]
fn a_group_without_members_or_tasks_gets_nothing() {
    assert_eq!(assign(&TestGroup::new(&[(3, true)], &[], 1).subtopologies, &[], 1), []);
    assert_eq!(TestGroup::new(&[], &[2, 1], usize::MAX).rebalance(), 0);
}

#[test]
fn few_tasks_go_to_different_processes() {
    let mut group = TestGroup::new(&[(3, true)], &[4, 4, 4], 0);
    group.rebalance();
    assert_eq!(BTreeSet::from_iter(group.stateful_owners().into_iter().map(|(process, _)| process)).len(), 3);
}

#[test]
fn a_new_member_gets_its_share_of_stateful_tasks_and_standbys() {
    let mut group = TestGroup::new(&[(12, false), (12, true)], &[1, 1, 1], 1);
    group.rebalance();
    group.join("new", 1);
    group.rebalance();
    assert_eq!(group.spread(|it| it.active.iter().filter(|task| group.is_stateful(task)).count()), 0);
    assert_eq!(group.spread(|it| it.standby.len()), 0);
}

#[test]
fn standbys_take_over_from_a_failed_process() {
    let mut group = TestGroup::new(&[(12, true)], &[1, 1, 1], 2);
    group.rebalance();
    group.replicas = 1;
    group.members[1].target.standby = group.members[0].target.active.iter().step_by(2).cloned().collect();
    group.members[2].target.standby = &group.members[0].target.active - &group.members[1].target.standby;
    group.members.remove(0);
    let before = group.targets();
    group.rebalance();
    for (member, before) in group.members.iter().zip(before) {
        assert_eq!(member.target.active, &before.active | &before.standby);
    }
}

#[test]
fn a_process_that_returns_gets_the_tasks_whose_state_it_has() {
    let mut group = TestGroup::new(&[(10, true)], &[1, 1, 1], 0);
    group.rebalance();
    let Member { process, target, .. } = group.members.remove(1);
    group.rebalance();
    let offsets = target.active.iter().map(|task| (task.clone(), 5)).collect();
    group.members.push(Member { process, offsets, ..Member::default() });
    group.rebalance();
    assert_eq!(group.members[2].target, target);
}

#[test]
fn a_task_with_state_in_two_processes_makes_room_for_one_with_state_in_one() {
    let mut group = TestGroup::new(&[(2, true)], &[1, 1], 0);
    let [first, second] = [0, 1].map(|partition| TaskId::new("0", partition));
    group.members[0].offsets = [(first.clone(), 9), (second.clone(), 9)].into();
    group.members[1].offsets = [(first.clone(), 9)].into();
    group.rebalance();
    assert_eq!(group.stateful_owners(), [("0".to_owned(), second), ("1".to_owned(), first)].into());
}

/// A search through all members for each task would take 40 million steps.
#[test]
fn a_large_group_with_very_unequal_processes_is_assigned() {
    let threads = [vec![1_000], vec![1; 1_000]].concat();
    let mut group = TestGroup::new(&[(10_000, true)], &threads, 1);
    group.rebalance();
    group.join("new", 100);
    let most_kept = group.most_kept();
    assert_eq!(group.rebalance(), most_kept);
}

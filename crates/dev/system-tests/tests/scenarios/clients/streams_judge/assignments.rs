//! Balance and stickiness, compared with Kafka's `StickyTaskAssignor` on the same input.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::{
    api::{SubtopologyId, SubtopologyTasks, TaskId, Tasks, by_subtopology, tasks_of},
    streams_assignor::{MemberSpec, MemberTasks, assign},
};
use serde_json::{Map, Value, json};

use super::{Judge, Random, cases};

/// The number of changes of one group.
const STEPS: u64 = 10;

#[test]
fn balance_and_stickiness_are_no_worse_than_in_kafka() {
    let mut judge = Judge::start();
    let mut tallies = BTreeMap::<&str, Tally>::new();
    for seed in 0..cases() / STEPS {
        let random = &mut Random(seed);
        let mut group = Group::generate(random);
        for _ in 0..STEPS {
            let request = group.to_json();
            let kafka = judge.ask(&request).as_array().unwrap().iter().map(parse_target).collect();
            let targets: [Vec<MemberTasks>; 2] = [group.assign(), kafka];
            let costs = targets.each_ref().map(|targets| group.costs(targets));
            let [ours, kafka] = &costs;
            let case = format!("seed {seed}: {ours:?} here, {kafka:?} in Kafka: {request}");
            assert!(ours.active_spread <= kafka.active_spread.min(1), "{case}");
            assert_eq!(ours.standbys, kafka.standbys, "{case}");
            // An unbalanced assignment can keep more tasks than any balanced one.
            assert!(ours.moved <= kafka.moved || kafka.active_spread > 1, "{case}");
            for ((name, ours), (_, kafka)) in ours.competing().into_iter().zip(kafka.competing()) {
                let tally = tallies.entry(name).or_default();
                tally.ours += ours;
                tally.kafka += kafka;
                tally.better += usize::from(ours < kafka);
                tally.worse += usize::from(ours > kafka);
            }
            // Half of the groups continue with Kafka's assignment, as after a migration.
            for (member, target) in group.members.iter_mut().zip(&targets[seed as usize % 2]) {
                member.target = target.clone();
            }
            group.change(random);
        }
    }
    judge.stop();
    println!("{tallies:#?}");
    assert!(tallies.values().all(|it| it.ours <= it.kafka && it.worse <= it.better));
}

/// The sums of one cost, and the numbers of cases in which ours is lower or higher.
#[derive(Debug, Default)]
struct Tally {
    ours: usize,
    kafka: usize,
    better: usize,
    worse: usize,
}

/// The properties of an assignment. A spread is the difference between the most and the least
/// loaded member. A task is cold if its process must restore it from the start.
#[derive(Debug)]
struct Costs {
    active_spread: usize,
    total_spread: usize,
    stateful_spread: usize,
    /// Active tasks that leave a member.
    moved: usize,
    cold_active: usize,
    cold_copies: usize,
    standbys: usize,
}

impl Costs {
    /// Lowering one of these costs can raise another, so they are compared only over all cases.
    fn competing(&self) -> [(&'static str, usize); 4] {
        [
            ("total spread", self.total_spread),
            ("stateful spread", self.stateful_spread),
            ("cold active tasks", self.cold_active),
            ("cold copies", self.cold_copies),
        ]
    }
}

struct Group {
    subtopologies: BTreeMap<SubtopologyId, SubtopologyTasks>,
    members: Vec<Member>,
    replicas: usize,
    /// Members that have left, with the state on their disks.
    stopped: Vec<Member>,
    /// The end of all changelogs.
    offset: i64,
}

#[derive(Default)]
struct Member {
    process: String,
    target: MemberTasks,
    offsets: BTreeMap<TaskId, i64>,
}

impl Group {
    fn generate(random: &mut Random) -> Self {
        let subtopologies = (0..=random.below(4)).map(|id| {
            let tasks = SubtopologyTasks { tasks: random.between(1..=16), is_stateful: !random.one_in(3) };
            (id.to_string().into(), tasks)
        });
        let subtopologies = subtopologies.collect();
        let replicas = random.below(3);
        let mut group = Self { subtopologies, replicas, members: Vec::new(), stopped: Vec::new(), offset: 0 };
        (0..=random.below(5)).for_each(|_| group.start_process(random));
        group
    }

    fn start_process(&mut self, random: &mut Random) {
        let process = random.below(usize::MAX).to_string();
        let threads = 0..=random.below(4);
        self.members.extend(threads.map(|_| Member { process: process.clone(), ..Member::default() }));
    }

    fn stop(&mut self, is_stopped: impl Fn(&Member) -> bool, random: &mut Random) {
        for mut member in self.members.extract_if(.., |member| is_stopped(member)) {
            let MemberTasks { active, standby } = std::mem::take(&mut member.target);
            let lagging = standby.into_iter().map(|task| (task, self.offset - random.below(2) as i64));
            member.offsets = active.into_iter().map(|task| (task, self.offset)).chain(lagging).collect();
            member.offsets.retain(|task, _| self.subtopologies[&task.subtopology].is_stateful);
            self.stopped.push(member);
        }
    }

    fn change(&mut self, random: &mut Random) {
        self.offset += 100;
        let chosen = random.below(self.members.len());
        let process = self.members[chosen].process.clone();
        match random.below(10) {
            0 | 1 => self.start_process(random),
            2 | 3 => self.stop(|member| member.process == process, random),
            4 => self.members.append(&mut self.stopped),
            5 => self.stop(|_| true, random),
            6 => self.members.push(Member { process, ..Member::default() }),
            7 if self.members.len() > 1 => drop(self.members.remove(chosen)),
            8 => self.replicas = random.below(3),
            _ => self.subtopologies.first_entry().unwrap().get_mut().tasks += random.between(0..=4),
        }
        if self.members.is_empty() {
            self.members.append(&mut self.stopped);
        }
    }

    fn assign(&self) -> Vec<MemberTasks> {
        let members = self.members.iter().map(|Member { process, target, offsets }| MemberSpec {
            process_id: process,
            active: &target.active,
            standby: &target.standby,
            offsets,
        });
        assign(&self.subtopologies, &members.collect::<Vec<_>>(), self.replicas)
    }

    fn costs(&self, targets: &[MemberTasks]) -> Costs {
        let is_stateful = |task: &&TaskId| self.subtopologies[&task.subtopology].is_stateful;
        let spread = |count: &dyn Fn(&MemberTasks) -> usize| {
            targets.iter().map(count).max().unwrap() - targets.iter().map(count).min().unwrap()
        };
        let states = self.members.iter().flat_map(|Member { process, target, offsets }| {
            target.active.iter().chain(&target.standby).chain(offsets.keys()).map(move |task| (process, task))
        });
        let states: BTreeSet<_> = states.collect();
        let pairs = || self.members.iter().zip(targets);
        let cold = |role: fn(&MemberTasks) -> &Tasks| {
            let copies = pairs().flat_map(|(member, target)| {
                role(target).iter().filter(is_stateful).map(move |task| (&member.process, task))
            });
            copies.filter(|copy| !states.contains(copy)).count()
        };
        Costs {
            active_spread: spread(&|it| it.active.len()),
            total_spread: spread(&|it| it.active.len() + it.standby.len()),
            stateful_spread: spread(&|it| it.active.iter().filter(is_stateful).count()),
            moved: pairs().map(|(member, new)| member.target.active.difference(&new.active).count()).sum(),
            cold_active: cold(|it| &it.active),
            cold_copies: cold(|it| &it.active) + cold(|it| &it.standby),
            standbys: targets.iter().map(|it| it.standby.len()).sum(),
        }
    }

    fn to_json(&self) -> Value {
        let tasks = |tasks: &Tasks| {
            Map::from_iter(by_subtopology(tasks).into_iter().map(|(id, all)| (id.to_string(), json!(all))))
        };
        let members = self.members.iter().map(|Member { process, target, offsets }| {
            let mut reported = json!({});
            for (task, offset) in offsets {
                reported[&*task.subtopology][task.partition.to_string()] = json!(offset);
            }
            let active = tasks(&target.active);
            let standby = tasks(&target.standby);
            json!({"process": process, "active": active, "standby": standby, "offsets": reported})
        });
        let subtopologies = self.subtopologies.iter();
        let subtopologies = subtopologies.map(|(id, it)| (id.to_string(), json!([it.tasks, it.is_stateful])));
        json!({
            "subtopologies": Map::from_iter(subtopologies),
            "replicas": self.replicas,
            "members": Value::from_iter(members),
        })
    }
}

fn parse_target(target: &Value) -> MemberTasks {
    let tasks = |role: &str| {
        let lists: BTreeMap<String, Vec<i32>> = serde_json::from_value(target[role].clone()).unwrap();
        lists.into_iter().flat_map(|(id, partitions)| tasks_of(&id, partitions)).collect()
    };
    MemberTasks { active: tasks("active"), standby: tasks("standby") }
}

//! Properties that hold for the assignments of any combination of subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use uuid::Uuid;

use super::*;

fn topic(number: usize) -> TopicId {
    TopicId(Uuid::from_u128(number as u128 + 1))
}

/// A group: the number of partitions of each topic, and the topics of each member.
#[derive(Debug, Clone)]
struct Group {
    topics: Vec<i32>,
    members: BTreeMap<MemberId, BTreeSet<usize>>,
    targets: BTreeMap<MemberId, Assignment>,
}

impl Group {
    fn new(topics: Vec<i32>, members: Vec<BTreeSet<usize>>) -> Self {
        let named = members.into_iter().enumerate().map(|(number, read)| (name(number), read));
        Self { topics, members: named.collect(), targets: BTreeMap::new() }
    }

    fn assign(&mut self, assignor: Assignor) {
        let mut numbers: BTreeMap<&BTreeSet<usize>, usize> = BTreeMap::new();
        let mut subscriptions = Vec::new();
        let empty = Assignment::default();
        let mut members = Vec::new();
        for (member_id, read) in &self.members {
            let subscription = *numbers.entry(read).or_insert_with(|| {
                subscriptions
                    .push(read.iter().map(|number| (topic(*number), self.topics[*number])).collect());
                subscriptions.len() - 1
            });
            let target = self.targets.get(member_id).unwrap_or(&empty);
            members.push(MemberSpec { member_id, instance_id: None, subscription, target });
        }
        let targets = assign(assignor, &GroupSpec { subscriptions, members });
        self.targets = self.members.keys().cloned().zip(targets).collect();
    }

    fn loads(&self) -> BTreeMap<MemberId, usize> {
        self.targets.iter().map(|(id, target)| (id.clone(), target.iter().count())).collect()
    }

    /// Checks that each subscribed partition has exactly one owner, which subscribes to its topic.
    fn check(&self) {
        let mut all = BTreeSet::new();
        for (member_id, target) in &self.targets {
            for (topic_id, partition) in target.iter() {
                let reads = self.members[member_id].iter().any(|number| topic(*number) == topic_id);
                assert!(reads && all.insert((topic_id, partition)), "{member_id} has {topic_id}-{partition}");
            }
        }
        let read: BTreeSet<usize> = self.members.values().flatten().copied().collect();
        let expected: i32 = read.iter().map(|number| self.topics[*number]).sum();
        assert_eq!(all.len(), usize::try_from(expected).unwrap());
    }

    /// Checks that no partition could move to a subscriber that has at least two partitions less.
    fn check_balance(&self) {
        let loads = self.loads();
        for (owner, target) in &self.targets {
            for (topic_id, partition) in target.iter() {
                let readers = self
                    .members
                    .iter()
                    .filter(|(_, read)| read.iter().any(|number| topic(*number) == topic_id));
                for (reader, _) in readers {
                    assert!(
                        loads[owner] < loads[reader] + 2,
                        "{topic_id}-{partition} should go from {owner} to {reader}: {loads:?}"
                    );
                }
            }
        }
    }

    /// The number of partitions that moved to another member. Partitions of members that left do
    /// not count.
    fn moved_since(&self, before: &Self) -> usize {
        let still_here = before.targets.iter().filter(|(id, _)| self.targets.contains_key(*id));
        still_here
            .map(|(id, had)| {
                had.iter()
                    .filter(|(topic_id, partition)| !self.targets[id].contains(*topic_id, *partition))
                    .count()
            })
            .sum()
    }
}

fn name(number: usize) -> MemberId {
    format!("m{number:03}").into()
}

fn groups() -> impl Strategy<Value = Group> {
    (prop::collection::vec(0..12_i32, 1..6), 1..8_usize).prop_flat_map(|(topics, members)| {
        let read = prop::collection::btree_set(0..topics.len(), 0..=topics.len());
        (Just(topics), prop::collection::vec(read, members))
            .prop_map(|(topics, read)| Group::new(topics, read))
    })
}

fn equal_groups() -> impl Strategy<Value = Group> {
    (prop::collection::vec(0..12_i32, 1..6), 1..8_usize).prop_map(|(topics, members)| {
        let all: BTreeSet<usize> = (0..topics.len()).collect();
        Group::new(topics, vec![all; members])
    })
}

proptest! {
    #[test]
    fn each_partition_has_one_subscriber(mut group in groups(), gone: prop::sample::Index) {
        for assignor in [Assignor::Uniform, Assignor::Range] {
            group.assign(assignor);
            group.check();
            let settled = group.clone();
            group.assign(assignor);
            prop_assert_eq!(&group.targets, &settled.targets, "no change, so no partition moves");
        }
        group.assign(Assignor::Uniform);
        group.check_balance();
        if group.members.len() > 1 {
            let gone = name(gone.index(group.members.len()));
            group.members.remove(&gone);
            group.targets.remove(&gone);
            group.assign(Assignor::Uniform);
            group.check();
            group.check_balance();
        }
    }

    #[test]
    fn equal_subscriptions_move_only_necessary_partitions(
        mut group in equal_groups(),
        other: prop::sample::Index,
    ) {
        group.assign(Assignor::Uniform);
        let loads = group.loads();
        prop_assert!(loads.values().max().unwrap() <= &(loads.values().min().unwrap() + 1));

        let before = group.clone();
        let read = group.members.values().next().unwrap().clone();
        group.members.insert("newcomer".into(), read);
        group.assign(Assignor::Uniform);
        group.check();
        group.check_balance();
        prop_assert_eq!(group.moved_since(&before), group.loads()[&MemberId::from("newcomer")]);

        let before = group.clone();
        let gone = group.members.keys().nth(other.index(group.members.len())).unwrap().clone();
        group.members.remove(&gone);
        group.targets.remove(&gone);
        if !group.members.is_empty() {
            group.assign(Assignor::Uniform);
            group.check_balance();
            prop_assert_eq!(group.moved_since(&before), 0);
        }
    }
}

#[test]
fn ranges_are_adjacent_and_equal_for_all_topics() {
    let all: BTreeSet<usize> = [0, 1].into();
    let mut group = Group::new(vec![7, 7], vec![all.clone(), all.clone(), all.clone()]);
    group.assign(Assignor::Range);
    let of = |group: &Group, number: usize| {
        let target = &group.targets[&name(number)];
        let in_topic =
            |id: usize| target.iter().filter(move |(topic_id, _)| *topic_id == topic(id)).map(|(_, p)| p);
        let first: Vec<i32> = in_topic(0).collect();
        assert_eq!(first, in_topic(1).collect::<Vec<_>>());
        first
    };
    assert_eq!([of(&group, 0), of(&group, 1), of(&group, 2)], [vec![0, 1, 2], vec![3, 4], vec![5, 6]]);
    // The first member leaves: the ranges of the others keep their order and grow.
    group.members.remove(&name(0));
    group.targets.remove(&name(0));
    group.assign(Assignor::Range);
    assert_eq!([of(&group, 1), of(&group, 2)], [vec![0, 1, 2, 3], vec![4, 5, 6]]);
    // A new member is last, even if its name is the first.
    group.members.insert("a".into(), all);
    group.assign(Assignor::Range);
    assert_eq!([of(&group, 1), of(&group, 2)], [vec![0, 1, 2], vec![3, 4]]);
}

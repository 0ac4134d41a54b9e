//! The assignors of classic groups. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use common::{CollectTree, PartitionId};

use super::{Assignor, Partitions, subscription::Subscription};
use crate::offsets::TopicPartition;

/// The subscriptions of all members, by member id.
pub(super) type Members = BTreeMap<String, Subscription>;

/// Assigns partitions to the members. `counts` holds the partition count of each existing topic.
pub(super) fn assign(
    assignor: Assignor,
    members: &Members,
    counts: &BTreeMap<String, i32>,
) -> BTreeMap<String, Partitions> {
    match assignor {
        Assignor::Range => range(members, counts),
        Assignor::CooperativeSticky => cooperative_sticky(members, counts),
    }
}

/// Assigns consecutive partitions of each topic. If they cannot be divided evenly, the first
/// members get one extra partition.
fn range(members: &Members, counts: &BTreeMap<String, i32>) -> BTreeMap<String, Partitions> {
    let mut assignments: BTreeMap<String, Partitions> =
        members.keys().map(|member| (member.clone(), Partitions::new())).collect_tree();
    for (topic, count) in counts {
        let subscribers: Vec<&str> = subscribers(members, topic).collect();
        let divisor = i32::try_from(subscribers.len()).unwrap_or(i32::MAX).max(1);
        let mut next = 0;
        for (position, subscriber) in (0..).zip(subscribers) {
            let size = count / divisor + i32::from(position < count % divisor);
            let range = (next..next + size).map(|id| TopicPartition::new(topic, PartitionId(id)));
            assignments.entry(subscriber.to_owned()).or_default().extend(range);
            next += size;
        }
    }
    assignments
}

/// Members keep their partitions, and unowned partitions go to the least loaded members. Partitions
/// then move from larger to smaller assignments until the sizes differ by at most one. A partition
/// that moves is left unassigned in this generation, because its owner must revoke it first.
fn cooperative_sticky(members: &Members, counts: &BTreeMap<String, i32>) -> BTreeMap<String, Partitions> {
    let owners = owners(members, counts);
    let mut assignments: BTreeMap<&str, Partitions> =
        members.keys().map(|member| (member.as_str(), Partitions::new())).collect_tree();
    let mut unowned = Vec::new();
    for (topic, count) in counts {
        for id in 0..*count {
            let partition = TopicPartition::new(topic, PartitionId(id));
            match owners.get(&partition).and_then(|owner| assignments.get_mut(owner)) {
                Some(assignment) => drop(assignment.insert(partition)),
                None => unowned.push(partition),
            }
        }
    }
    for partition in unowned {
        let smallest = subscribers(members, &partition.topic).min_by_key(|member| size(&assignments, member));
        if let Some(assignment) = smallest.and_then(|member| assignments.get_mut(member)) {
            assignment.insert(partition);
        }
    }
    while let Some((from, to, partition)) = find_move(members, &assignments) {
        if let Some(assignment) = assignments.get_mut(from) {
            assignment.remove(&partition);
        }
        if let Some(assignment) = assignments.get_mut(to) {
            assignment.insert(partition);
        }
    }
    let mut result = BTreeMap::new();
    for (member, mut assignment) in assignments {
        assignment.retain(|partition| owners.get(partition).is_none_or(|owner| *owner == member));
        result.insert(member.to_owned(), assignment);
    }
    result
}

/// Determines each partition's owner from the subscriptions. If several members claim a partition,
/// the highest generation wins; a tie leaves the partition unowned.
fn owners<'a>(members: &'a Members, counts: &BTreeMap<String, i32>) -> BTreeMap<&'a TopicPartition, &'a str> {
    let mut claims: BTreeMap<&TopicPartition, (i32, BTreeSet<&str>)> = BTreeMap::new();
    for (member, subscription) in members {
        for partition in &subscription.owned {
            let exists = counts
                .get(&partition.topic)
                .is_some_and(|count| (0..*count).contains(&partition.partition.0));
            if !exists || !subscription.topics.contains(&partition.topic) {
                continue;
            }
            let (generation, claimants) =
                claims.entry(partition).or_insert((subscription.generation, BTreeSet::new()));
            if subscription.generation > *generation {
                (*generation, *claimants) = (subscription.generation, BTreeSet::new());
            }
            if subscription.generation == *generation {
                claimants.insert(member);
            }
        }
    }
    let unique = claims.into_iter().filter(|(_, (_, claimants))| claimants.len() == 1);
    unique.filter_map(|(partition, (_, claimants))| Some((partition, *claimants.first()?))).collect_tree()
}

fn subscribers<'a>(members: &'a Members, topic: &'a str) -> impl Iterator<Item = &'a str> {
    members
        .iter()
        .filter(move |(_, subscription)| subscription.topics.iter().any(|name| name == topic))
        .map(|(id, _)| id.as_str())
}

fn size(assignments: &BTreeMap<&str, Partitions>, member: &str) -> usize {
    assignments.get(member).map_or(0, BTreeSet::len)
}

/// Finds a partition whose move makes the assignments more even: `(from, to, partition)`.
fn find_move<'a>(
    members: &'a Members,
    assignments: &BTreeMap<&'a str, Partitions>,
) -> Option<(&'a str, &'a str, TopicPartition)> {
    let mut by_size: Vec<&str> = assignments.keys().copied().collect();
    by_size.sort_by_key(|member| size(assignments, member));
    for to in &by_size {
        let topics = &members.get(*to)?.topics;
        for from in by_size.iter().rev() {
            if size(assignments, from) < size(assignments, to) + 2 {
                break;
            }
            let is_subscribed = |partition: &&TopicPartition| topics.contains(&partition.topic);
            let owned = assignments.get(from)?;
            let partition =
                owned.iter().next_back().filter(is_subscribed).or_else(|| owned.iter().find(is_subscribed));
            if let Some(partition) = partition {
                return Some((from, to, partition.clone()));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn member(topics: &[&str], owned: &[(&str, i32)], generation: i32) -> Subscription {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let owned = owned.iter().map(|(topic, id)| TopicPartition::new(*topic, PartitionId(*id))).collect();
        Subscription { topics, owned, generation }
    }

    fn counts(counts: &[(&str, i32)]) -> BTreeMap<String, i32> {
        counts.iter().map(|(topic, count)| ((*topic).to_owned(), *count)).collect()
    }

    fn format(assignments: &BTreeMap<String, Partitions>) -> Vec<String> {
        let list = |assignment: &Partitions| {
            let names =
                assignment.iter().map(|partition| format!("{}{}", partition.topic, partition.partition));
            names.collect::<Vec<_>>().join(" ")
        };
        assignments.iter().map(|(member, assignment)| format!("{member}: {}", list(assignment))).collect()
    }

    #[test]
    fn range_assigns_consecutive_partitions_of_each_topic() {
        let members = [("m", member(&["t", "u"], &[], -1)), ("n", member(&["t"], &[], -1))];
        let members = members.map(|(id, subscription)| (id.to_owned(), subscription)).into();
        let assignments = assign(Assignor::Range, &members, &counts(&[("t", 3), ("u", 2)]));
        assert_eq!(format(&assignments), ["m: t0 t1 u0 u1", "n: t2"]);
    }

    #[test]
    fn a_new_member_gets_revoked_partitions_in_the_next_generation() {
        let mut members: Members = Members::new();
        members.insert("m".to_owned(), member(&["t"], &[("t", 0), ("t", 1), ("t", 2), ("t", 3)], 1));
        members.insert("n".to_owned(), member(&["t"], &[], -1));
        let first = assign(Assignor::CooperativeSticky, &members, &counts(&[("t", 4)]));
        assert_eq!(format(&first), ["m: t0 t1", "n: "]);
        members.insert("m".to_owned(), member(&["t"], &[("t", 0), ("t", 1)], 2));
        let second = assign(Assignor::CooperativeSticky, &members, &counts(&[("t", 4)]));
        assert_eq!(format(&second), ["m: t0 t1", "n: t2 t3"]);
    }

    #[test]
    fn the_claim_with_the_highest_generation_wins() {
        let mut members: Members = Members::new();
        members.insert("m".to_owned(), member(&["t"], &[("t", 0)], 1));
        members.insert("n".to_owned(), member(&["t"], &[("t", 0), ("t", 1)], 2));
        let assignments = assign(Assignor::CooperativeSticky, &members, &counts(&[("t", 2)]));
        assert_eq!(format(&assignments), ["m: ", "n: t0"], "n must revoke t1 before m gets it");
    }

    proptest! {
        /// No partition is assigned twice, even if several members claim to own it. After the
        /// members have followed the assignments, all partitions are assigned evenly.
        #[test]
        fn assignments_converge(owned in prop::collection::vec(prop::collection::btree_set(0..9, 0..9), 1..5)) {
            let mut members: Members = owned.iter().enumerate().map(|(number, owned)| {
                let owned: Vec<_> = owned.iter().map(|id| ("t", *id)).collect();
                (format!("m{number}"), member(&["t"], &owned, i32::try_from(number).unwrap()))
            }).collect();
            let counts = counts(&[("t", 9)]);
            for round in 10..13 {
                for (id, assignment) in assign(Assignor::CooperativeSticky, &members, &counts) {
                    let subscription = members.get_mut(&id).unwrap();
                    (subscription.owned, subscription.generation) = (assignment, round);
                }
                let all: usize = members.values().map(|subscription| subscription.owned.len()).sum();
                let distinct: BTreeSet<_> =
                    members.values().flat_map(|subscription| subscription.owned.clone()).collect();
                prop_assert_eq!(all, distinct.len());
            }
            let sizes: Vec<usize> = members.values().map(|subscription| subscription.owned.len()).collect();
            prop_assert_eq!(sizes.iter().sum::<usize>(), 9);
            prop_assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1, "{:?}", sizes);
        }
    }
}

//! The `uniform` assignor for members with different subscriptions.
//!
//! It keeps existing assignments and gives free partitions to the least loaded members. Then it
//! moves partitions from more loaded to less loaded members, as long as this improves the balance.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;

use super::super::{GroupSpec, Topic};
use crate::assignment::Assignment;

/// The maximum number of rounds over all topics. After that, the assignment is accepted even if it
/// could still be improved.
const ROUNDS_MAX: usize = 64;

pub(super) fn assign(spec: &GroupSpec<'_>) -> Vec<Assignment> {
    let mut topics = spec.topics();
    // Start with the topics that have the fewest subscribers.
    topics.sort_by_key(|topic| topic.readers.len());
    let mut loads = vec![0_usize; spec.members.len()];
    let mut assignments: Vec<TopicAssignment> =
        topics.iter().map(|topic| TopicAssignment::keep(topic, spec, &mut loads)).collect();
    for (topic, assignments) in topics.iter().zip(&mut assignments) {
        assignments.fill(topic, &mut loads);
    }
    for _ in 0..ROUNDS_MAX {
        let mut moved = false;
        for (topic, assignments) in topics.iter().zip(&mut assignments) {
            moved |= assignments.balance(topic, &mut loads);
        }
        if !moved {
            break;
        }
    }
    let mut targets = vec![Assignment::default(); spec.members.len()];
    for (topic, assignments) in topics.iter().zip(assignments) {
        for (member, partitions) in assignments.by_member {
            if let Some(target) = targets.get_mut(member) {
                partitions.into_iter().for_each(|partition| target.insert(topic.id, partition));
            }
        }
    }
    targets
}

/// The assignment of one topic's partitions.
struct TopicAssignment {
    /// The partitions of each member, keyed by member index.
    by_member: BTreeMap<usize, Vec<i32>>,
    unassigned: BTreeSet<i32>,
}

impl TopicAssignment {
    fn keep(topic: &Topic, spec: &GroupSpec<'_>, loads: &mut [usize]) -> Self {
        let mut assignments =
            Self { by_member: BTreeMap::new(), unassigned: (0..topic.partitions).collect_tree() };
        for reader in &topic.readers {
            let Some(member) = spec.members.get(*reader) else { continue };
            for partition in member.target.of_topic(topic.id) {
                if assignments.unassigned.remove(partition) {
                    assignments.put(*reader, *partition, loads);
                }
            }
        }
        assignments
    }

    fn put(&mut self, member: usize, partition: i32, loads: &mut [usize]) {
        self.by_member.entry(member).or_default().push(partition);
        if let Some(load) = loads.get_mut(member) {
            *load += 1;
        }
    }

    fn take(&mut self, member: usize, loads: &mut [usize]) -> Option<i32> {
        let partition = self.by_member.get_mut(&member)?.pop();
        if self.by_member.get(&member).is_some_and(Vec::is_empty) {
            self.by_member.remove(&member);
        }
        if let Some(load) = loads.get_mut(member).filter(|_| partition.is_some()) {
            *load -= 1;
        }
        partition
    }

    fn fill(&mut self, topic: &Topic, loads: &mut [usize]) {
        let mut readers = by_load(topic.readers.iter().copied(), loads);
        for partition in std::mem::take(&mut self.unassigned) {
            let Some((_, least)) = readers.pop_first() else { return };
            self.put(least, partition, loads);
            readers.extend(with_load(least, loads));
        }
    }

    /// Moves partitions of this topic from the members with the most partitions to those with the
    /// fewest.
    fn balance(&mut self, topic: &Topic, loads: &mut [usize]) -> bool {
        let mut moved = false;
        let mut readers = by_load(topic.readers.iter().copied(), loads);
        let mut owners = by_load(self.by_member.keys().copied(), loads);
        while let (Some(least), Some(most)) = (readers.first().copied(), owners.last().copied()) {
            if most.0 < least.0 + 2 {
                break;
            }
            let Some(partition) = self.take(most.1, loads) else { break };
            self.put(least.1, partition, loads);
            moved = true;
            for (member, load) in [(least.1, least.0), (most.1, most.0)] {
                readers.remove(&(load, member));
                owners.remove(&(load, member));
                readers.extend(with_load(member, loads));
                if self.by_member.contains_key(&member) {
                    owners.extend(with_load(member, loads));
                }
            }
        }
        moved
    }
}

fn by_load(members: impl Iterator<Item = usize>, loads: &[usize]) -> BTreeSet<(usize, usize)> {
    members.filter_map(|member| with_load(member, loads)).collect_tree()
}

fn with_load(member: usize, loads: &[usize]) -> Option<(usize, usize)> {
    loads.get(member).map(|load| (*load, member))
}

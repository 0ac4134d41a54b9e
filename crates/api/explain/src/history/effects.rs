//! The effects of changes of partitions. One broker failure changes many topics, so effects add up.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, Partition, PartitionId, TopicName};

use super::{Health, Sentence};
use crate::text::{count, names};

/// An effect on a partition. The most important one comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    NoLeader,
    OutOfSync,
    MoveBegun,
    MoveEnded,
    NewLeader,
    CaughtUp,
    Tiered,
    Other,
}

/// The partitions with each effect.
#[derive(Debug, Clone, Default)]
pub(super) struct Effects {
    partitions: BTreeMap<Effect, BTreeSet<(TopicName, PartitionId)>>,
    left: BTreeSet<BrokerId>,
    joined: BTreeSet<BrokerId>,
    /// The brokers whose failure or return explains the changes.
    pub(super) causes: BTreeSet<BrokerId>,
}

impl Effects {
    /// `before` has the order of `after`.
    pub(super) fn of(topic: &TopicName, before: &[Partition], after: &[Partition]) -> Self {
        let mut effects = Self::default();
        for (index, partition) in after.iter().enumerate() {
            effects.add_partition(topic, before.get(index).unwrap_or(partition), partition);
        }
        effects
    }

    fn add_partition(&mut self, topic: &TopicName, before: &Partition, after: &Partition) {
        // A replica that a move has removed did not fall behind.
        let has_left = |id: &BrokerId| !after.isr.contains(id) && after.replicas.contains(id);
        let left: Vec<BrokerId> = before.isr.iter().copied().filter(has_left).collect();
        let joined: Vec<BrokerId> = after.isr.iter().copied().filter(|id| !before.isr.contains(id)).collect();
        let is_moved = before.reassignment != after.reassignment || before.replicas != after.replicas;
        let is_elected = before.leader != after.leader;
        let effects = [
            (Effect::NoLeader, after.is_offline()),
            (Effect::OutOfSync, !left.is_empty()),
            (Effect::MoveBegun, is_moved && after.reassignment.is_some()),
            (Effect::MoveEnded, is_moved && after.reassignment.is_none()),
            (Effect::NewLeader, is_elected && after.leader.is_some()),
            (Effect::CaughtUp, !joined.is_empty()),
            (Effect::Tiered, before.tier != after.tier),
        ];
        let is_other = effects.iter().all(|(_, occurred)| !occurred);
        for (effect, _) in effects.into_iter().chain([(Effect::Other, is_other)]).filter(|it| it.1) {
            self.partitions.entry(effect).or_default().insert((topic.clone(), after.id));
        }
        if is_elected {
            let failed = before.leader.filter(|id| after.is_offline() || left.contains(id));
            self.causes.extend(failed.or(after.leader));
        }
        self.causes.extend(left.iter().chain(&joined));
        self.left.extend(left);
        self.joined.extend(joined);
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (effect, partitions) in &other.partitions {
            self.partitions.entry(*effect).or_default().extend(partitions.iter().cloned());
        }
        self.left.extend(&other.left);
        self.joined.extend(&other.joined);
        self.causes.extend(&other.causes);
    }

    pub(super) fn worst(&self) -> Effect {
        self.partitions.keys().next().copied().unwrap_or(Effect::Other)
    }

    /// Describes one effect, beginning in lowercase. `None` if no partition has it.
    pub(super) fn clause(&self, effect: Effect) -> Option<String> {
        let all = self.partitions.get(&effect)?;
        let partitions = match all.first() {
            Some((topic, id)) if all.len() == 1 => format!("partition {topic}:{id}"),
            _ => count(all.len(), "partition"),
        };
        let brokers = |ids: &BTreeSet<BrokerId>| {
            format!("broker{} {}", if ids.len() == 1 { "" } else { "s" }, names(&Vec::from_iter(ids)))
        };
        Some(match effect {
            Effect::NoLeader => format!("no leader for {partitions}"),
            Effect::OutOfSync => format!("{} fell out of sync in {partitions}", brokers(&self.left)),
            Effect::MoveBegun => format!("move of {partitions} started"),
            Effect::MoveEnded => format!("move of {partitions} ended"),
            Effect::NewLeader if all.len() == 1 => format!("new leader for {partitions}"),
            Effect::NewLeader => format!("new leaders for {partitions}"),
            Effect::CaughtUp => format!("{} caught up in {partitions}", brokers(&self.joined)),
            Effect::Tiered => format!("object storage of {partitions} updated"),
            Effect::Other => format!("state of {partitions} updated"),
        })
    }

    /// Describes the effects as the consequences of another change, such as a broker's failure.
    pub(super) fn consequences(&self) -> Vec<String> {
        let is_implied = |effect: &&Effect| matches!(effect, Effect::OutOfSync | Effect::Other);
        self.partitions.keys().filter(|it| !is_implied(it)).filter_map(|it| self.clause(*it)).collect()
    }

    pub(super) fn sentence(&self) -> Sentence {
        let mut clauses = self.partitions.keys().filter_map(|effect| self.clause(*effect));
        let mut text = clauses.next().unwrap_or_else(|| "partitions changed".to_owned());
        if let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let partitions: BTreeSet<_> = self.partitions.values().flatten().collect();
        let topics: BTreeSet<&TopicName> = partitions.iter().map(|(topic, _)| topic).collect();
        let mut topics = Vec::from_iter(topics);
        topics.sort_by_key(|topic| topic.is_internal());
        let place = (partitions.len() > 1).then(|| format!("in {}", names(&topics)));
        let state = match self.worst() {
            Effect::NoLeader => Health::Bad,
            Effect::OutOfSync => Health::Warn,
            _ => Health::Ok,
        };
        Sentence {
            text,
            note: clauses.chain(place).collect::<Vec<_>>().join("; "),
            state,
            subject: topics.first().filter(|_| topics.len() == 1).map(|topic| format!("topic:{topic}")),
            is_routine: self.worst() >= Effect::Tiered,
        }
    }
}

//! Leader and ISR changes caused by broker status changes, and explicitly requested elections.

use std::collections::BTreeMap;

use common::{
    BrokerId, LeaderEpoch, Partition, PartitionId, Topic, TopicId, TopicName,
    limits::{ELECTIONS_PER_COMMAND_MAX, FIRST_LEADER_EPOCH_MAX},
};

use super::{
    Decision, candidates, check_limit, done,
    topics::{check_alterable, existing},
};
use crate::{
    CommandOutcome, Event, Rejection, State,
    election::{self, ElectionRules, elect_preferred_leader},
    evolve::position,
    outcome::{Election, ElectionResult},
};

/// Increases the leader epochs of a topic without changing its leaders.
pub(super) fn raise_leader_epochs(state: &State, name: &TopicName, epoch: LeaderEpoch) -> Decision {
    let topic = existing(state, name)?;
    check_alterable(topic)?;
    check_limit("leader epoch", usize::try_from(epoch.0).unwrap_or(0), FIRST_LEADER_EPOCH_MAX)?;
    let lower = topic.partitions.iter().filter(|partition| partition.leader_epoch < epoch);
    let raised = lower.map(|partition| Partition {
        leader_epoch: epoch,
        partition_epoch: partition.partition_epoch.next(),
        ..partition.clone()
    });
    done(changed(topic, raised.collect()).into_iter().collect())
}

/// Applies `change` to the partitions of these topics. Returns one event for each topic with
/// changed partitions.
pub(super) fn change_in<'a>(
    state: &State,
    topics: impl IntoIterator<Item = &'a TopicName>,
    change: impl Fn(ElectionRules, &Partition) -> Option<Partition>,
) -> Vec<Event> {
    let topics = topics.into_iter().filter_map(|name| state.topic(name.as_str()));
    topics
        .filter_map(|topic| {
            let rules = ElectionRules::of(state, topic);
            changed(topic, topic.partitions.iter().filter_map(|it| change(rules, it)).collect())
        })
        .collect()
}

/// Returns the event for changed partitions, if there are any.
fn changed(topic: &Topic, partitions: Vec<Partition>) -> Option<Event> {
    let topic_name = topic.topic_name.clone();
    let topic_id = topic.topic_id;
    if partitions.is_empty() {
        None
    } else {
        Some(Event::PartitionsChanged { topic_name, topic_id, partitions })
    }
}

/// Moves leadership back to the preferred replicas for the requested partitions, or for all
/// partitions if none are given.
pub(super) fn elect_preferred(state: &State, requested: &[(TopicName, PartitionId)]) -> Decision {
    let is_online = |id| state.brokers.is_online(id);
    let candidates = candidates(state, &is_online);
    let is_satisfied = |partition: &Partition| partition.leader == partition.replicas.first().copied();
    let all = state.partitions.non_preferred_topics();
    elect(state, requested, all, is_satisfied, |rules, partition| {
        elect_preferred_leader(partition, rules, candidates)
    })
}

/// Elects any ONLINE replica for the requested leaderless partitions, or for all of them if none
/// are given.
pub(super) fn elect_uncleanly(state: &State, requested: &[(TopicName, PartitionId)]) -> Decision {
    let is_online = |id| state.brokers.is_online(id);
    let candidates = candidates(state, &is_online);
    let is_satisfied = |partition: &Partition| partition.leader.is_some();
    let all = state.partitions.leaderless_topics();
    elect(state, requested, all, is_satisfied, |rules, partition| {
        if is_satisfied(partition) { None } else { election::elect_uncleanly(partition, rules, candidates) }
    })
}

fn elect<'a>(
    state: &'a State,
    requested: &[(TopicName, PartitionId)],
    all: impl Iterator<Item = &'a TopicName>,
    is_satisfied: impl Fn(&Partition) -> bool,
    change: impl Fn(ElectionRules, &Partition) -> Option<Partition>,
) -> Decision {
    check_limit("partitions in one election", requested.len(), ELECTIONS_PER_COMMAND_MAX)?;
    if requested.is_empty() {
        let events = change_in(state, all, change);
        return Ok((CommandOutcome::Elections { elected: count(&events), results: Vec::new() }, events));
    }
    let mut changes = Changes::default();
    let mut results = Vec::with_capacity(requested.len());
    for (name, id) in requested {
        let (topic, partition) = changes.current(state, name, *id)?;
        let after = change(ElectionRules::of(state, topic), partition);
        let result = match &after {
            Some(_) => Election::Elected,
            None if is_satisfied(partition) => Election::NotNeeded,
            None => Election::NotAvailable,
        };
        let leader = after.as_ref().unwrap_or(partition).leader;
        results.push(ElectionResult { topic_name: name.clone(), partition: *id, result, leader });
        changes.add(topic, after);
    }
    let events = changes.into_events();
    Ok((CommandOutcome::Elections { elected: count(&events), results }, events))
}

fn count(events: &[Event]) -> usize {
    let elected = events.iter().map(|event| match event {
        Event::PartitionsChanged { partitions, .. } => partitions.len(),
        _ => 0,
    });
    elected.sum()
}

/// The partitions that a command has changed so far. Later changes of the same command build on
/// them.
#[derive(Default)]
pub(super) struct Changes(BTreeMap<TopicName, (TopicId, BTreeMap<PartitionId, Partition>)>);

impl Changes {
    /// Returns the topic and the current version of the partition.
    pub(super) fn current<'c, 's: 'c>(
        &'c self,
        state: &'s State,
        name: &TopicName,
        id: PartitionId,
    ) -> Result<(&'s Topic, &'c Partition), Rejection> {
        let topic =
            state.topic(name.as_str()).ok_or_else(|| Rejection::UnknownTopic { topic_name: name.clone() })?;
        let stored = position(id).and_then(|position| topic.partitions.get(position));
        let changed = self.0.get(name).and_then(|(_, partitions)| partitions.get(&id));
        let partition = changed
            .or(stored)
            .ok_or_else(|| Rejection::UnknownPartition { topic_name: name.clone(), partition: id })?;
        Ok((topic, partition))
    }

    /// Adds the new version of a partition, if it changed.
    pub(super) fn add(&mut self, topic: &Topic, after: Option<Partition>) {
        if let Some(after) = after {
            let entry = self.0.entry(topic.topic_name.clone());
            let (_, partitions) = entry.or_insert_with(|| (topic.topic_id, BTreeMap::new()));
            partitions.insert(after.id, after);
        }
    }

    pub(super) fn into_events(self) -> Vec<Event> {
        let event = |(topic_name, (topic_id, partitions)): (_, (_, BTreeMap<_, _>))| {
            let partitions = partitions.into_values().collect();
            Event::PartitionsChanged { topic_name, topic_id, partitions }
        };
        self.0.into_iter().map(event).collect()
    }
}

/// Returns the topics with replicas on any of these brokers, without duplicates, sorted by name.
pub(super) fn topics_of(state: &State, brokers: impl IntoIterator<Item = BrokerId>) -> Vec<&TopicName> {
    let mut topics: Vec<_> =
        brokers.into_iter().flat_map(|broker| state.partitions.topics_of(broker)).collect();
    topics.sort_unstable();
    topics.dedup();
    topics
}

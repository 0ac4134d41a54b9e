//! Commands that create and alter topics, with the same rules as Kafka.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{
    Broker, BrokerId, BrokerStatus, LeaderEpoch, Partition, PartitionEpoch, PartitionId, Topic, TopicId,
    TopicName,
    limits::{PARTITIONS_MAX, PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX, TOPICS_MAX},
    text,
    topic_name::JOBS_TOPIC,
};
use settings::topic_config::{self, InvalidTopicConfig, TopicConfig};

use super::{Decision, candidates, check_limit, protection::check_topic_change};
use crate::{
    CommandOutcome, Event, Rejection, State,
    election::{ElectionRules, avoid_impaired, update_leadership, with_leader_and_isr},
    placement::{Candidate, PlacementRequest, place},
};

/// The fields of [`Command::CreateTopic`](crate::Command::CreateTopic).
#[derive(Clone, Copy)]
pub(super) struct NewTopic<'a> {
    pub(super) topic_name: &'a TopicName,
    pub(super) topic_id: TopicId,
    pub(super) num_partitions: i32,
    pub(super) replication_factor: i16,
    pub(super) configs: &'a BTreeMap<String, String>,
    pub(super) assignments: Option<&'a [Vec<BrokerId>]>,
    pub(super) placement_seed: u64,
    pub(super) internal: bool,
}

impl NewTopic<'_> {
    pub(super) fn create(self, state: &State) -> Decision {
        create(state, self)
    }
}

fn create(state: &State, new: NewTopic<'_>) -> Decision {
    if !new.internal {
        check_not_internal(new.topic_name, "created")?;
    }
    check_name(state, new.topic_name, new.topic_id)?;
    if let Some(deleted) = state.deleted_topics().get(new.topic_id) {
        return Err(Rejection::TopicAlreadyExists { topic_name: deleted.topic.topic_name.clone() });
    }
    topic_config::validate(new.configs)?;
    check_remote_storage(state, &BTreeMap::new(), new.configs)?;
    check_limit("topics in the cluster", state.topic_count() + 1, TOPICS_MAX)?;
    let replicas = match new.assignments {
        Some(assignments) => check_assignments(state, &new, assignments)?,
        None => {
            let partitions = check_partitions(state, new.num_partitions, 0)?;
            assign(state, 0, partitions, new.replication_factor, new.placement_seed)?
        }
    };
    let rules = ElectionRules::new(new.configs, state.broker_configs().cluster_wide());
    let replication_factor = replicas.first().and_then(|first| i16::try_from(first.len()).ok());
    let topic = Arc::new(Topic {
        topic_name: new.topic_name.clone(),
        topic_id: new.topic_id,
        replication_factor: replication_factor.unwrap_or(new.replication_factor),
        configs: new.configs.clone(),
        partitions: partitions_from(state, rules, 0, replicas),
    });
    Ok((CommandOutcome::Topic { topic: Arc::clone(&topic) }, vec![Event::TopicCreated { topic }]))
}

/// The partitions to add, from the fields of [`Command::AlterTopic`](crate::Command::AlterTopic).
#[derive(Clone, Copy)]
pub(super) struct Growth<'a> {
    num_partitions: Option<i32>,
    assignments: Option<&'a [Vec<BrokerId>]>,
    placement_seed: u64,
}

impl<'a> Growth<'a> {
    pub(super) fn new(
        num_partitions: Option<i32>,
        assignments: Option<&'a [Vec<BrokerId>]>,
        placement_seed: u64,
    ) -> Self {
        Self { num_partitions, assignments, placement_seed }
    }
}

/// Adds partitions, changes settings, or both.
pub(super) fn alter(
    state: &State,
    name: &TopicName,
    growth: Growth<'_>,
    configs: &BTreeMap<String, Option<String>>,
) -> Decision {
    let topic = existing(state, name)?;
    check_alterable(topic)?;
    let mut altered = Topic::clone(topic);
    let topic_name = topic.topic_name.clone();
    let topic_id = topic.topic_id;
    let mut events = Vec::new();

    for (setting, value) in configs {
        match value {
            Some(value) => altered.configs.insert(setting.clone(), value.clone()),
            None if topic_config::setting(setting).is_none() => {
                return Err(InvalidTopicConfig::Unknown { name: setting.clone() }.into());
            }
            None => altered.configs.remove(setting),
        };
    }
    if altered.configs != topic.configs {
        topic_config::validate(&altered.configs)?;
        check_topic_change(state, topic, &altered)?;
        topic_config::validate_change(&topic.configs, &altered.configs)?;
        check_remote_storage(state, &topic.configs, &altered.configs)?;
        let topic_name = topic_name.clone();
        let configs = altered.configs.clone();
        events.push(Event::TopicConfigsChanged { topic_name, topic_id, configs });
        let rules = ElectionRules::new(&altered.configs, state.broker_configs().cluster_wide());
        if rules != ElectionRules::of(state, topic) {
            events.extend(apply_new_rules(state, rules, &mut altered));
        }
    }
    let rules = ElectionRules::new(&altered.configs, state.broker_configs().cluster_wide());
    let partitions = new_partitions(state, topic, growth, rules)?;
    if !partitions.is_empty() {
        // The partition count determines which partition holds each job queue, so it must not
        // change, even during a restore.
        check_not_internal(name, "altered")?;
        altered.partitions.extend_from_slice(&partitions);
        events.push(Event::PartitionsAdded { topic_name, topic_id, partitions });
    }
    let topic = if events.is_empty() { Arc::clone(topic) } else { Arc::new(altered) };
    Ok((CommandOutcome::Topic { topic }, events))
}

/// Creates the new partitions of a topic, under its new settings.
fn new_partitions(
    state: &State,
    topic: &Topic,
    growth: Growth<'_>,
    rules: ElectionRules,
) -> Result<Vec<Partition>, Rejection> {
    let existing = topic.partitions.len();
    let invalid = |detail| Err(Rejection::InvalidAssignment { detail });
    let added = match growth.num_partitions {
        Some(requested) => check_partitions(state, requested, existing)?,
        None if growth.assignments.is_some() => {
            return invalid("assignments require numPartitions".to_owned());
        }
        None => 0,
    };
    // Use the current number of replicas. It can differ from `replication_factor` after a
    // reassignment.
    let factor = topic.partitions.first().map(Partition::settled_replicas);
    let factor = factor.unwrap_or_else(|| usize::from(topic.replication_factor.unsigned_abs()));
    let replicas = match growth.assignments {
        Some(assignments) if assignments.len() != added => {
            let assigned = text::count(assignments.len(), "partition");
            return invalid(format!("assignments contain {assigned}, but {added} will be added"));
        }
        Some(assignments) => check_replicas(state, existing, assignments, factor)?,
        None if added == 0 => Vec::new(),
        None => {
            let factor = i16::try_from(factor).unwrap_or(i16::MAX);
            assign(state, existing, added, factor, growth.placement_seed)?
        }
    };
    Ok(partitions_from(state, rules, existing, replicas))
}

/// Applies new settings to a topic's partitions immediately. This can change the eligible replicas,
/// complete a move, or allow a leader to be elected.
pub(super) fn apply_new_rules(state: &State, rules: ElectionRules, topic: &mut Topic) -> Option<Event> {
    let is_online = |id| state.brokers.is_online(id);
    let candidates = candidates(state, &is_online);
    let mut partitions = Vec::new();
    for partition in &mut topic.partitions {
        let same = with_leader_and_isr(partition, rules, partition.leader, partition.isr.clone());
        if let Some(after) = update_leadership(same.as_ref().unwrap_or(partition), rules, candidates).or(same)
        {
            *partition = after.clone();
            partitions.push(after);
        }
    }
    let topic_name = topic.topic_name.clone();
    let topic_id = topic.topic_id;
    (!partitions.is_empty()).then_some(Event::PartitionsChanged { topic_name, topic_id, partitions })
}

pub(super) fn existing<'a>(state: &'a State, name: &TopicName) -> Result<&'a Arc<Topic>, Rejection> {
    state.topic(name.as_str()).ok_or_else(|| Rejection::UnknownTopic { topic_name: name.clone() })
}

/// Checks that no other topic has taken the name since the sender of a command has resolved it.
pub(super) fn check_id(state: &State, name: &TopicName, id: Option<TopicId>) -> Result<(), Rejection> {
    match id {
        Some(id) if existing(state, name)?.topic_id != id => {
            Err(Rejection::UnknownTopic { topic_name: name.clone() })
        }
        _ => Ok(()),
    }
}

/// Checks that all live brokers have an object store when a topic starts to use it. Without one,
/// a broker cannot read the records that others have copied.
fn check_remote_storage(
    state: &State,
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Result<(), Rejection> {
    const SETTING: &str = "remote.storage.enable";
    let is_enabled = |configs: &BTreeMap<String, String>| {
        configs.contains_key(SETTING) && TopicConfig::new(configs).remote_storage_enable
    };
    if !is_enabled(after) || is_enabled(before) {
        return Ok(());
    }
    expect_remote_storage(state).map_err(|expected| {
        let name = SETTING.to_owned();
        let value = "true".to_owned();
        InvalidTopicConfig::Value { name, value, expected }.into()
    })
}

/// Checks that all live brokers have an object store. If one does not, the error states the value
/// that the setting must have, and why.
pub(super) fn expect_remote_storage(state: &State) -> Result<(), String> {
    let mut live = state.brokers().filter(|broker| broker.status != BrokerStatus::Offline);
    let Some(broker) = live.find(|broker| !broker.remote_storage) else { return Ok(()) };
    let id = broker.broker_id;
    Err(format!(
        "`false`, because broker {id} has no object storage; start all brokers with \
         `remote.storage.url`"
    ))
}

/// Rejects changes to internal topics, except to `__jobs` while it is being restored from a backup.
pub(super) fn check_alterable(topic: &Topic) -> Result<(), Rejection> {
    if topic.topic_name.as_str() == JOBS_TOPIC && topic_config::is_read_only(&topic.configs) {
        return Ok(());
    }
    check_not_internal(&topic.topic_name, "altered")
}

pub(super) fn check_not_internal(name: &TopicName, action: &str) -> Result<(), Rejection> {
    if name.is_internal() {
        return Err(Rejection::InternalTopic { topic_name: name.clone(), action: action.to_owned() });
    }
    Ok(())
}

/// Checks that the name and the id are unused, and that the name does not collide with another
/// topic's.
pub(super) fn check_name(state: &State, name: &TopicName, id: TopicId) -> Result<(), Rejection> {
    let same = state.topic(name.as_str()).or_else(|| state.topic_by_id(id));
    if let Some(same) = same {
        return Err(Rejection::TopicAlreadyExists { topic_name: same.topic_name.clone() });
    }
    match state.topics.colliding(name) {
        None => Ok(()),
        Some(other) => Err(Rejection::InvalidTopicName {
            detail: format!(
                "topic name `{name}` collides with the topic `{other}`: names must differ in more than `.` and `_`"
            ),
        }),
    }
}

/// Returns the number of partitions to add to reach `requested`.
fn check_partitions(state: &State, requested: i32, existing: usize) -> Result<usize, Rejection> {
    let invalid = |detail| Err(Rejection::InvalidPartitions { detail });
    let requested = match usize::try_from(requested) {
        Ok(requested @ 1..=PARTITIONS_PER_TOPIC_MAX) => requested,
        _ => {
            return invalid(format!(
                "numPartitions is {requested}; it must be 1 to {PARTITIONS_PER_TOPIC_MAX}"
            ));
        }
    };
    let Some(added) = requested.checked_sub(existing) else {
        return invalid(format!(
            "numPartitions is {requested}, but the topic already has {}; it cannot shrink",
            text::count(existing, "partition")
        ));
    };
    check_limit("partitions in the cluster", state.total_partitions() + added, PARTITIONS_MAX)?;
    Ok(added)
}

/// Selects brokers for new partitions. All registered brokers without a cordon can be selected, as
/// in Kafka.
fn assign(
    state: &State,
    first_partition: usize,
    partitions: usize,
    replication_factor: i16,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, Rejection> {
    let online = state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
    let is_cordoned = |id| state.broker_configs().is_cordoned(id);
    let best = online.filter(|broker| !is_cordoned(broker.broker_id)).map(Broker::impairment).min();
    let candidates = state.brokers().map(|broker| Candidate {
        broker_id: broker.broker_id,
        rack: broker.rack.as_deref(),
        is_live: broker.status == BrokerStatus::Online && Some(broker.impairment()) == best,
    });
    let (cordoned, candidates): (Vec<_>, Vec<_>) =
        candidates.partition(|broker| is_cordoned(broker.broker_id));
    let cordoned: Vec<String> = cordoned.iter().map(|broker| broker.broker_id.to_string()).collect();
    let invalid = |detail| Err(Rejection::InvalidReplicationFactor { detail });
    let replication_factor = match usize::try_from(replication_factor) {
        Ok(factor @ 1..=REPLICATION_FACTOR_MAX) => factor,
        _ => {
            return invalid(format!(
                "replicationFactor is {replication_factor}; it must be 1 to {REPLICATION_FACTOR_MAX}"
            ));
        }
    };
    if replication_factor > state.broker_count() {
        let count = state.broker_count();
        return invalid(format!(
            "replicationFactor is {replication_factor}, but the number of registered brokers is {count}"
        ));
    }
    if replication_factor > candidates.len() {
        let count = candidates.len();
        let cordoned = cordoned.join(", ");
        return invalid(format!(
            "replicationFactor is {replication_factor}, but the number of brokers without a cordon is \
             {count}; add a broker, or uncordon or remove one of these: {cordoned}"
        ));
    }
    if !candidates.iter().any(|broker| broker.is_live) {
        let brokers = if cordoned.is_empty() { "broker" } else { "broker without a cordon" };
        return invalid(format!("no {brokers} is ONLINE, so new partitions would have no leader"));
    }
    Ok(place(&candidates, PlacementRequest { first_partition, partitions, replication_factor, seed }))
}

/// Checks the replicas that a client has chosen (Kafka's manual assignment).
fn check_assignments(
    state: &State,
    new: &NewTopic<'_>,
    assignments: &[Vec<BrokerId>],
) -> Result<Vec<Vec<BrokerId>>, Rejection> {
    let invalid = |detail| Err(Rejection::InvalidAssignment { detail });
    let partitions = i32::try_from(assignments.len()).unwrap_or(i32::MAX);
    check_partitions(state, partitions, 0)?;
    if new.num_partitions != -1 && new.num_partitions != partitions {
        return invalid(format!(
            "assignments contain {}, but numPartitions is {}",
            text::count(partitions, "partition"),
            new.num_partitions
        ));
    }
    let factor = assignments.first().map_or(0, Vec::len);
    if factor == 0 || factor > REPLICATION_FACTOR_MAX {
        return invalid(format!(
            "partition 0 has {factor} replicas; it must have 1 to {REPLICATION_FACTOR_MAX}"
        ));
    }
    if new.replication_factor != -1 && usize::try_from(new.replication_factor) != Ok(factor) {
        return invalid(format!(
            "assignments have {}, but replicationFactor is {}",
            text::count(factor, "replica"),
            new.replication_factor
        ));
    }
    check_replicas(state, 0, assignments, factor)
}

/// Checks the replicas of new partitions, which start at id `first`. Each partition must have as
/// many replicas as partition 0, on distinct registered brokers without a cordon. At least one of
/// them must be ONLINE.
fn check_replicas(
    state: &State,
    first: usize,
    assignments: &[Vec<BrokerId>],
    factor: usize,
) -> Result<Vec<Vec<BrokerId>>, Rejection> {
    let invalid = |detail| Err(Rejection::InvalidAssignment { detail });
    for (partition, replicas) in (first..).zip(assignments) {
        if replicas.len() != factor {
            let found = text::count(replicas.len(), "replica");
            return invalid(format!("partition {partition} has {found}, but partition 0 has {factor}"));
        }
        let mut seen = BTreeSet::new();
        for replica in replicas {
            if !seen.insert(replica) {
                return invalid(format!("partition {partition} has two replicas on broker {replica}"));
            }
            if state.broker(*replica).is_none() {
                return invalid(format!("partition {partition}: broker {replica} is not registered"));
            }
            if state.broker_configs().is_cordoned(*replica) {
                return invalid(format!("partition {partition}: {}", describe_cordon(*replica)));
            }
        }
        if !replicas.iter().any(|replica| state.brokers.is_online(*replica)) {
            let ids: Vec<String> = replicas.iter().map(BrokerId::to_string).collect();
            return invalid(format!(
                "partition {partition}: none of the brokers {} is ONLINE",
                ids.join(", ")
            ));
        }
    }
    Ok(assignments.to_vec())
}

/// Explains why a replica cannot be placed on a cordoned broker.
pub(super) fn describe_cordon(broker: BrokerId) -> String {
    format!("broker {broker} is cordoned; choose another broker, or run `dmq broker uncordon {broker}`")
}

/// Creates new partitions.
///
/// All replicas are empty, so each of them has every acknowledged record. Replicas on absent
/// brokers are therefore treated as former ISR members: they stay eligible while the ISR is too
/// small for acknowledged writes. The first replica on an ONLINE broker becomes the leader.
fn partitions_from(
    state: &State,
    rules: ElectionRules,
    first: usize,
    replicas: Vec<Vec<BrokerId>>,
) -> Vec<Partition> {
    let is_online = |id| state.brokers.is_online(id);
    let candidates = candidates(state, &is_online);
    let partition = |(id, replicas): (usize, Vec<BrokerId>)| {
        let full = Partition {
            id: PartitionId(i32::try_from(id).expect("PARTITIONS_PER_TOPIC_MAX is below i32::MAX")),
            leader: replicas.first().copied(),
            leader_epoch: LeaderEpoch::default(),
            partition_epoch: PartitionEpoch::default(),
            isr: replicas.clone(),
            replicas,
            eligible_leader_replicas: Vec::new(),
            reassignment: None,
            tier: None,
            tier_recovery: None,
            restored_in: None,
            commit_point: None,
        };
        let leader_epoch = full.leader_epoch;
        let partition_epoch = full.partition_epoch;
        let settled = update_leadership(&full, rules, candidates).unwrap_or(full);
        let settled = avoid_impaired(&settled, rules, candidates).unwrap_or(settled);
        Partition { leader_epoch, partition_epoch, ..settled }
    };
    (first..).zip(replicas).map(partition).collect()
}

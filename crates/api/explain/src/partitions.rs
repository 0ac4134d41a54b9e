//! Partitions that refuse writes, have no leader, or lack in-sync replicas.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use common::{BrokerId, BrokerStatus, MinInsyncReplicas, Partition};
use http_api::{ClusterImage, TopicInfo, diagnosis::Resource};
use settings::topic_config::min_insync_replicas;

use crate::{
    Problem, ProblemKind,
    finding::{Finding, shorten},
    text::{are, broker_names, count, names, size, start_broker},
};

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The maximum number of brokers for which a problem suggests commands.
const COMMANDS_MAX: usize = 3;

/// Topics that refuse writes with `acks=all` because too few replicas are in sync.
pub(crate) fn refused_writes(image: &ClusterImage) -> Vec<Finding> {
    let problems = image.topics.iter().filter_map(|topic| refused_writes_of(image, topic)).collect();
    shorten(problems, |others| {
        let topics = count(others.len(), "more topic");
        let text = format!("writes with acks=all are refused in {topics}: too few replicas are in sync");
        Problem::new(ProblemKind::WritesRefused, topics, text).with_commands(["dmq topic list".to_owned()])
    })
}

pub(crate) fn refused_writes_of(image: &ClusterImage, topic: &TopicInfo) -> Option<Finding> {
    let min_insync = min_insync_of(image, topic);
    let refuses = |partition: &&Partition| !partition.is_offline() && partition.is_under_min_isr(min_insync);
    let refusing: Vec<&Partition> = topic.partitions.iter().filter(refuses).collect();
    let worst = refusing.iter().min_by_key(|partition| partition.isr.len())?;
    let in_sync = worst.isr.len();
    let required = worst.min_isr(min_insync);
    let name = topic.topic_name.as_str();
    let text = format!(
        "{name}: writes with acks=all are refused in {} ({} in sync, {required} required)",
        count(refusing.len(), "partition"),
        count(in_sync, "replica"),
    );
    let missing = missing_replicas(&refusing);
    let mut problem = Problem::new(ProblemKind::WritesRefused, name, text)
        .with_value(in_sync as u64, required as u64)
        .with_commands(recovery_commands(image, &missing));
    problem.resource = Some(Resource::topic(name));
    // Never suggest a minimum of one, because a single further disk failure would then lose
    // records.
    if in_sync >= 2 && !topic.topic_name.is_internal() {
        problem =
            problem.with_commands([format!("dmq topic config {name} -c {MIN_INSYNC_REPLICAS}={in_sync}")]);
    }
    Some(Finding::effect_of_brokers(problem, missing))
}

/// Returns the number of in-sync replicas that `acks=all` requires in a topic.
pub(crate) fn min_insync_of(image: &ClusterImage, topic: &TopicInfo) -> MinInsyncReplicas {
    // The setting has the same name for topics and for brokers.
    let is_set = topic.configs.contains_key(MIN_INSYNC_REPLICAS);
    min_insync_replicas(if is_set { &topic.configs } else { &image.broker_configs.cluster })
}

/// Partitions without a leader, grouped by the brokers that they wait for.
pub(crate) fn without_leader(image: &ClusterImage, topics: &[TopicInfo]) -> Vec<Finding> {
    let mut waiting: BTreeMap<Vec<BrokerId>, Vec<String>> = BTreeMap::new();
    let mut candidates = BTreeSet::new();
    for topic in topics {
        for partition in topic.partitions.iter().filter(|partition| partition.is_offline()) {
            let complete: Vec<BrokerId> =
                partition.isr.iter().chain(&partition.eligible_leader_replicas).copied().collect();
            if complete.is_empty() {
                candidates.extend(partition.replicas.iter().copied());
            }
            waiting.entry(complete).or_default().push(format!("{}:{}", topic.topic_name, partition.id));
        }
    }
    let is_online = |id: &BrokerId| {
        image.brokers.iter().any(|broker| broker.broker_id == *id && broker.status == BrokerStatus::Online)
    };
    let absent: Vec<BrokerId> = candidates.into_iter().filter(|id| !is_online(id)).collect();
    let finding = |(complete, partitions): (&Vec<BrokerId>, &Vec<String>)| {
        let problem = no_leader(complete, &absent, partitions);
        match if complete.is_empty() { &absent } else { complete }.as_slice() {
            [] => problem.into(),
            awaited => Finding::effect_of_brokers(problem, awaited.iter().copied()),
        }
    };
    let mut problems: Vec<Finding> = waiting.iter().map(finding).collect();
    problems.sort_by_key(|it| Reverse(it.problem.value));
    shorten(problems, |others| {
        let partitions: u64 = others.iter().filter_map(|it| it.problem.value).sum();
        let subject = count(usize::try_from(partitions).unwrap_or(usize::MAX), "more partition");
        let text = format!("there is no leader for {subject} on other brokers");
        Problem::new(ProblemKind::NoLeader, subject, text).with_commands(["dmq topic list".to_owned()])
    })
}

/// Builds the problem for leaderless partitions. `complete` lists the brokers whose replicas are
/// known to have all records. `absent` lists the brokers that are not ONLINE, and have replicas of
/// partitions without such a broker.
fn no_leader(complete: &[BrokerId], absent: &[BrokerId], partitions: &[String]) -> Problem {
    let named = names(partitions);
    let (subject, wait) = match partitions.len() {
        1 => (format!("{named} has no leader"), "it waits"),
        number => (format!("{number} partitions have no leader ({named})"), "they wait"),
    };
    let (text, commands): (String, Vec<String>) = if complete.is_empty() && !absent.is_empty() {
        // An election now could lose records that one of the absent replicas still has.
        let text = format!(
            "{subject}: no replica is known to have all records; first start {}, which may have the most",
            broker_names(absent)
        );
        (text, absent.iter().take(COMMANDS_MAX).copied().map(start_broker).collect())
    } else if complete.is_empty() {
        let text = format!(
            "{subject}: no replica is known to have all records, because disks were lost or restored from \
             older copies; restore the newest disk if you have it, then accept the loss of records"
        );
        let elect = |name: &String| format!("dmq topic elect --unclean {name}   # accepts the loss");
        (text, partitions.iter().take(COMMANDS_MAX).map(elect).collect())
    } else {
        let brokers: Vec<String> = complete.iter().map(ToString::to_string).collect();
        let text = format!("{subject}: {wait} for broker {}, which has all records", brokers.join(" or "));
        (text, complete.iter().take(COMMANDS_MAX).copied().map(start_broker).collect())
    };
    Problem::new(ProblemKind::NoLeader, named, text)
        .with_value(partitions.len() as u64, 0)
        .with_commands(commands)
}

/// Reports the under-replicated partitions, and the brokers whose replicas are missing.
pub(crate) fn under_replicated(image: &ClusterImage, topics: &[TopicInfo]) -> Option<Finding> {
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let under: Vec<&Partition> = partitions.filter(|partition| partition.is_under_replicated()).collect();
    if under.is_empty() {
        return None;
    }
    let missing = missing_replicas(&under);
    let partitions = count(under.len(), "partition");
    let (limit, remove) = throttle(image, topics).unzip();
    let text = format!(
        "{partitions} {} under-replicated: replicas on {} are not in sync{}",
        are(under.len()),
        broker_names(&missing),
        limit.unwrap_or_default()
    );
    let problem = Problem::new(ProblemKind::UnderReplicated, partitions, text);
    let problem = problem.with_value(under.len() as u64, 0).with_commands(recovery_commands(image, &missing));
    Some(Finding::effect_of_brokers(problem.with_commands(remove), missing))
}

/// Describes a throttle that applies to a missing replica, and returns the command that shows it.
fn throttle(image: &ClusterImage, topics: &[TopicInfo]) -> Option<(String, String)> {
    let find = |topic: &TopicInfo, side: &str| {
        let replicas = topic.configs.get(format!("{side}.replication.throttled.replicas").as_str())?;
        let name = format!("{side}.replication.throttled.rate");
        topic.partitions.iter().filter(|it| it.is_under_replicated()).find_map(|partition| {
            let brokers = if side == "leader" {
                partition.leader.into_iter().collect()
            } else {
                missing_replicas(&[partition])
            };
            let is_listed = |id: &BrokerId| {
                replicas
                    .split(',')
                    .any(|it| it.trim() == "*" || it.trim() == format!("{}:{id}", partition.id))
            };
            brokers.into_iter().filter(is_listed).find_map(|id| {
                let own = image.broker_configs.brokers.get(&id).and_then(|it| it.get(name.as_str()));
                let rate = own.or_else(|| image.broker_configs.cluster.get(name.as_str()))?.parse().ok()?;
                let text = format!("; {name} limits broker {id} to {}/s in {}", size(rate), topic.topic_name);
                Some((text, format!("dmq broker config {id}   # raise or reset the rate")))
            })
        })
    };
    topics.iter().find_map(|topic| find(topic, "follower").or_else(|| find(topic, "leader")))
}

/// The brokers with replicas that should be in sync, but are not.
pub(crate) fn missing_replicas(partitions: &[&Partition]) -> BTreeSet<BrokerId> {
    let missing = partitions.iter().flat_map(|partition| {
        let moving = partition.reassignment.as_ref();
        let is_expected = move |id: &&BrokerId| {
            !partition.isr.contains(id) && moving.is_none_or(|moving| !moving.adding.contains(id))
        };
        partition.replicas.iter().filter(is_expected)
    });
    missing.copied().collect()
}

/// Returns the commands that start the offline brokers. If all brokers are running, returns the
/// command that shows why a replica is not in sync.
fn recovery_commands(image: &ClusterImage, missing: &BTreeSet<BrokerId>) -> Vec<String> {
    let is_offline = |id: &BrokerId| {
        let mut brokers = image.brokers.iter();
        brokers.any(|broker| broker.broker_id == *id && broker.status == BrokerStatus::Offline)
    };
    let offline: Vec<BrokerId> = missing.iter().copied().filter(is_offline).collect();
    match missing.first() {
        Some(running) if offline.is_empty() => vec![format!("dmq broker describe {running}")],
        _ => offline.into_iter().take(COMMANDS_MAX).map(start_broker).collect(),
    }
}

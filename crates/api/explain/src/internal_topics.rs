//! Internal topics that have too few replicas, because they were created before the cluster grew.

use common::{
    BrokerStatus,
    topic_name::{AUDIT_TOPIC, CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC},
};
use http_api::{BrokerInfo, ClusterImage, TopicInfo};
use settings::{
    Configs,
    broker_config::{
        OFFSETS_TOPIC_REPLICATION_FACTOR, SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR,
        TRANSACTION_STATE_LOG_REPLICATION_FACTOR,
    },
};

use crate::{
    ClusterObservation, Problem, ProblemKind,
    text::{count, names},
};

/// More replicas are never suggested. The audit log has this number, and no setting for it.
const REPLICAS_MAX: usize = 3;

/// Returns those start options of a broker that set the number of replicas of internal topics.
pub fn replication_factors(startup_settings: &Configs) -> Configs {
    let keys = [
        OFFSETS_TOPIC_REPLICATION_FACTOR,
        SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR,
        TRANSACTION_STATE_LOG_REPLICATION_FACTOR,
    ];
    let mut settings = startup_settings.clone();
    settings.retain(|name, _| keys.iter().any(|key| key.name() == name));
    settings
}

/// Warns about internal topics that would get more replicas if they were created now.
pub(crate) fn too_few_replicas(cluster: &ClusterObservation<'_>) -> Option<Problem> {
    let image = cluster.image;
    let startup_settings = &cluster.reporting().next()?.1.replication_factors;
    let possible = usable_brokers(image).count().min(REPLICAS_MAX);
    let internal = image.topics.iter().filter(|topic| topic.topic_name.is_internal());
    let affected: Vec<(&str, usize, usize)> = internal
        .filter_map(|topic| {
            let replicas = topic.summary().replication_factor?;
            let expected = configured_replicas(topic, startup_settings).min(possible);
            (replicas < expected).then_some((topic.topic_name.as_str(), replicas, expected))
        })
        .collect();
    let &(_, fewest, expected) = affected.iter().min_by_key(|(_, replicas, _)| *replicas)?;
    let subject = names(&affected.iter().map(|(name, ..)| name).collect::<Vec<_>>());
    let consequence = match fewest {
        1 => "one lost disk loses their records",
        _ => "one failed broker can stop their writes",
    };
    let text = format!(
        "internal topics have as few as {} instead of {expected} ({subject}): {consequence}",
        count(fewest, "replica")
    );
    let commands = affected
        .iter()
        .map(|(name, _, expected)| format!("dmq topic alter {name} --replication-factor {expected}"));
    let problem = Problem::new(ProblemKind::TooFewReplicas, subject, text).into_warning();
    Some(problem.with_value(fewest as u64, expected as u64).with_commands(commands))
}

/// The brokers that can get new replicas now.
fn usable_brokers(image: &ClusterImage) -> impl Iterator<Item = &BrokerInfo> {
    image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online && !broker.cordoned)
}

fn configured_replicas(topic: &TopicInfo, startup_settings: &Configs) -> usize {
    let key = match topic.topic_name.as_str() {
        AUDIT_TOPIC => return REPLICAS_MAX,
        CONSUMER_OFFSETS_TOPIC => OFFSETS_TOPIC_REPLICATION_FACTOR,
        SHARE_GROUP_STATE_TOPIC => SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR,
        // Jobs and schemas have as many replicas as transactions.
        _ => TRANSACTION_STATE_LOG_REPLICATION_FACTOR,
    };
    usize::try_from(key.read(startup_settings.get(key.name()).map(String::as_str))).unwrap_or_default()
}

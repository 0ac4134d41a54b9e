//! Finds the topics of `dmq consume` by their names or by a regular expression.

use std::sync::Arc;

use common::TopicName;
use itertools::Itertools as _;
use kafka_client::{Cluster, cluster::TopicMetadata};
use operations::topics::lookup::find_topic;
use regex::Regex;

use crate::exit::Failure;

/// Finds each topic of a comma-separated list once.
pub(super) async fn find_named(cluster: &Cluster, names: &str) -> Result<Vec<Arc<TopicMetadata>>, Failure> {
    let mut topics = Vec::new();
    for name in names.split(',').unique() {
        topics.push(find_topic(cluster, name).await?);
    }
    Ok(topics)
}

/// Finds the topics whose whole name matches, as in Kafka's consumers. Omits internal topics.
pub(super) async fn find_matching(
    cluster: &Cluster,
    pattern: &str,
) -> Result<Vec<Arc<TopicMetadata>>, Failure> {
    // The first check keeps the anchors out of the message, and refuses `a)|(b`.
    let regex = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
    let regex = regex.map_err(|error| Failure::usage(format!("invalid --regex: {error}")))?;
    let is_internal = |name: &str| TopicName::new(name).is_ok_and(|name| name.is_internal());
    let all = cluster.refresh_all().await?.topics.into_values();
    let topics = all.filter(|topic| regex.is_match(&topic.name) && !is_internal(&topic.name));
    let topics = topics.sorted_by(|a, b| a.name.cmp(&b.name)).collect_vec();
    if topics.is_empty() {
        return Err(Failure::failed(format!(
            "no topic matches `{pattern}`\n     the expression must match the whole name, as in 'orders.*'"
        )));
    }
    Ok(topics)
}

//! Finds topics and partitions through the Kafka protocol.

use std::{sync::Arc, time::Duration};

use cli_support::exit::Failure;
use common::PartitionId;
use kafka_client::{Cluster, ClusterError, ErrorCode, cluster::TopicMetadata};
use tokio::time::Instant;

use crate::similar_names::suggest_among;

/// How long to wait for a missing topic, which may have just been created.
const TOPIC_WAIT: Duration = Duration::from_secs(2);

/// Finds a topic. Gives up sooner on a missing topic than on an unresponsive broker, because the
/// name is probably wrong.
pub async fn find_topic(cluster: &Cluster, name: &str) -> Result<Arc<TopicMetadata>, Failure> {
    let deadline = Instant::now() + TOPIC_WAIT;
    let mut failures = 0;
    loop {
        match cluster.look_up(name).await {
            Err(ClusterError::Topic { .. }) if Instant::now() < deadline => {
                failures += 1;
                tokio::time::sleep(cluster.backoff(failures)).await;
            }
            Err(error @ ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => {
                let topics = cluster.refresh_all().await.map(|all| all.topics).unwrap_or_default();
                return Err(suggest_among(error.into(), name, topics.values().map(|topic| &*topic.name)));
            }
            result => return Ok(result?),
        }
    }
}

/// Returns the `requested` partitions of a topic, or all of them if none is requested.
pub fn select_partitions(topic: &TopicMetadata, requested: &[i32]) -> Result<Vec<PartitionId>, Failure> {
    let is_missing = |partition: &PartitionId| topic.partition(*partition).is_none();
    if let Some(partition) = requested.iter().map(|id| PartitionId(*id)).find(is_missing) {
        let (topic, partitions) = (topic.name.to_string(), topic.partitions.len());
        return Err(ClusterError::UnknownPartition { topic, partition, partitions }.into());
    }
    Ok(topic.partition_ids().filter(|id| requested.is_empty() || requested.contains(&id.0)).collect())
}

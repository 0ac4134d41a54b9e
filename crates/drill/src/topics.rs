//! Reading the end offsets of topics, and deleting the topics that drills and benchmarks have
//! created.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use http_api::topics::DeletedTopic;
use kafka_client::{Cluster, ClusterError, OffsetSpec, TopicPartition};
use metadata_client::{CallError, MetadataClient, api};

/// Returns the end offsets of the partitions of a topic.
pub(crate) async fn log_ends(
    cluster: &Cluster,
    topic: &str,
    partitions: &[PartitionId],
) -> Result<BTreeMap<TopicPartition, Offset>, ClusterError> {
    let requested = partitions.iter().map(|id| (TopicPartition::new(topic, *id), OffsetSpec::Latest));
    let ends = cluster.offsets(requested.collect::<Vec<_>>()).await?;
    Ok(ends.into_iter().map(|(partition, end)| (partition, end.unwrap_or_default())).collect())
}

/// Whether a drill has chosen the name of this topic: `drill-`, and a random hexadecimal part.
pub(crate) fn is_of_drill(name: &str) -> bool {
    let is_random =
        |part: &str| matches!(part.len(), 8 | 32) && part.bytes().all(|it| it.is_ascii_hexdigit());
    name.strip_prefix("drill-").is_some_and(|rest| rest.split('-').any(is_random))
}

/// Deletes a topic and its records. A deleted topic can usually be restored, and uses disk space
/// until then.
pub(crate) async fn delete(client: &MetadataClient, name: &str) -> Result<(), CallError> {
    client.call(&api::delete_topic(name)).await?;
    purge(client, |deleted| deleted == name).await
}

/// Deletes the records of the deleted topics that `is_own` selects by name.
pub(crate) async fn purge(client: &MetadataClient, is_own: impl Fn(&str) -> bool) -> Result<(), CallError> {
    // A cluster of an earlier release does not support this request, and keeps no records.
    let Ok(deleted) = client.call(&api::deleted_topics()).await else { return Ok(()) };
    for DeletedTopic { topic, .. } in deleted {
        if is_own(topic.topic_name.as_str()) {
            client.call(&api::purge_topic(topic.topic_id)).await?;
        }
    }
    Ok(())
}

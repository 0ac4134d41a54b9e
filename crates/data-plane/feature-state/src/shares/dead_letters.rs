//! Finds the dead letters of share groups, and copies the marks of the redriven ones.
//!
//! A group marks a redriven dead letter as finished, but does not list that topic among its
//! offsets. The Kafka protocol shows the first unfinished offset, and counts later finished ones.

use std::collections::{BTreeMap, BTreeSet};

use common::{Offset, PartitionId};
use http_api::group_reading::FinishedRecords;
use kafka_client::{Cluster, ClusterError, ErrorCode, OffsetSpec, TopicPartition, cluster::Metadata};
use kafka_wire::messages::{
    DescribeShareGroupOffsetsRequest,
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
    },
};
use metadata_client::api;
use mirror::{
    Mirror, MirrorError,
    check::is_distributed_mq,
    offsets::LogEnds,
    record_scan::{offset, scan, unreadable},
};
use settings::{
    TopicConfig, broker_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX,
    group_config::ERRORS_DEADLETTERQUEUE_TOPIC_NAME,
};
use share::DEAD_LETTER_GROUP_HEADER;

use super::offsets::finish;

/// The dead-letter topic of a group.
pub(super) struct DeadLetters<'a> {
    cluster: &'a Cluster,
    pub(super) group: String,
    pub(super) topic: String,
    partitions: Vec<PartitionId>,
}

/// The redriven dead letters of a partition.
pub(super) struct RedriveProgress {
    pub(super) partition: PartitionId,
    /// All earlier dead letters are redriven.
    pub(super) start: Offset,
    /// The number of later ones that are redriven.
    pub(super) later: i64,
}

/// Returns the topic that a cluster uses for a group that has not configured one.
pub(super) async fn default_topic(cluster: &Cluster, group: &str) -> Result<Option<String>, MirrorError> {
    let prefix = cluster.broker_setting(ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX.name()).await?;
    Ok(prefix.map(|prefix| share::dead_letter_topic(&prefix, group)))
}

/// Returns the name of a group's dead-letter topic, which may not exist.
async fn topic_name(cluster: &Cluster, group: &str) -> Result<Option<String>, MirrorError> {
    let configs = cluster.group_settings(group).await?;
    match configs.get(ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name()).map(|name| name.trim()) {
        None | Some("") => default_topic(cluster, group).await,
        Some(name) => Ok(Some(name.to_owned())),
    }
}

/// Returns a problem unless the cluster confirms that a group has no dead-letter topic. A list of
/// all topics omits those that the user may not describe, but a request by name is refused.
pub(super) async fn confirm_absence(cluster: &Cluster, group: &str) -> Result<Option<String>, MirrorError> {
    let Some(topic) = topic_name(cluster, group).await? else { return Ok(None) };
    match cluster.look_up(&topic).await {
        Err(ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => Ok(None),
        Err(ClusterError::Topic { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, .. }) => Ok(Some(format!(
            "`{topic}` may have dead letters, but this user cannot see it; allow Read and DescribeConfigs on it"
        ))),
        Err(error) => Err(error.into()),
        Ok(_) => Ok(Some(format!("`{topic}` has just been created; run the command again"))),
    }
}

impl<'a> DeadLetters<'a> {
    /// Returns `None` if the topic does not exist, or is hidden: see [`confirm_absence`].
    pub(super) async fn find(
        cluster: &'a Cluster,
        known: &Metadata,
        group: &str,
    ) -> Result<Option<Self>, MirrorError> {
        Ok(topic_name(cluster, group).await?.and_then(|topic| Self::new(cluster, known, group, &topic)))
    }

    /// Returns `None` if the topic does not exist.
    pub(super) fn new(cluster: &'a Cluster, known: &Metadata, group: &str, topic: &str) -> Option<Self> {
        let partitions = known.topics.get(topic)?.partition_ids().collect();
        Some(Self { cluster, group: group.to_owned(), topic: topic.to_owned(), partitions })
    }

    /// Finds the dead letters of groups that were deleted, or have another dead-letter topic now.
    /// `names` maps the names of the topics in `cluster` to local names.
    pub(super) async fn of_former_groups(
        mirror: &Mirror,
        cluster: &'a Cluster,
        known: &Metadata,
        names: &BTreeMap<String, String>,
    ) -> Result<Vec<Self>, MirrorError> {
        let mut here = mirror.controllers.metadata.call(&api::latest_topics()).await?;
        here.retain(|topic| TopicConfig::new(&topic.configs).accepts_dead_letters);
        let mut found = Vec::new();
        for (topic, name) in names {
            let Some(existing) = known.topics.get(topic.as_str()) else { continue };
            // Other brokers have no redrives.
            if here.iter().all(|it| it.topic_name.as_str() != name)
                || !is_distributed_mq(cluster, topic).await?
            {
                continue;
            }
            let mut groups = BTreeSet::new();
            for id in existing.partition_ids() {
                scan(cluster, &TopicPartition::new(topic.clone(), id), Offset(0), &mut |record| {
                    let values = record
                        .headers
                        .iter()
                        .filter(|it| it.key == DEAD_LETTER_GROUP_HEADER.as_bytes())
                        .filter_map(|it| it.value);
                    groups.extend(values.filter_map(|value| String::from_utf8(value.to_vec()).ok()));
                })
                .await?;
            }
            let listed = cluster.share_group_ids().await?;
            for group in groups.iter().filter(|group| !group.is_empty()) {
                if !listed.contains(group) || topic_name(cluster, group).await?.as_ref() != Some(topic) {
                    found.extend(Self::new(cluster, known, group, topic));
                }
            }
        }
        Ok(found)
    }

    /// Returns the progress in the partitions that have records.
    pub(super) async fn progress(&self) -> Result<Vec<RedriveProgress>, MirrorError> {
        let Self { cluster, group, topic, partitions } = self;
        let topics = Some(vec![DescribeShareGroupOffsetsRequestTopic {
            topic_name: topic.clone(),
            partitions: partitions.iter().map(|id| id.0).collect(),
        }]);
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: group.clone(), topics }];
        let coordinator = cluster.connection(cluster.coordinator(group).await?).await?;
        let response = coordinator.call(&DescribeShareGroupOffsetsRequest { groups }).await;
        let groups = response.map_err(ClusterError::from)?.groups;
        let states: Vec<_> =
            groups.into_iter().flat_map(|it| it.topics).flat_map(|it| it.partitions).collect();
        let mut progress = Vec::new();
        for &id in partitions {
            let partition = TopicPartition::new(topic.clone(), id);
            let end = offset(cluster, &partition, OffsetSpec::Latest).await?;
            if offset(cluster, &partition, OffsetSpec::Earliest).await? >= end {
                continue;
            }
            let state = states.iter().find(|it| it.partition_index == id.0 && it.error_code.is_none());
            let (start, later) = match state.map(|it| (it.start_offset, it.lag)) {
                Some((..0, _)) => (0, 0),
                Some((start, lag @ 0..)) => (start, end.0.saturating_sub(start).saturating_sub(lag).max(0)),
                _ => return Err(unreadable(&partition, "it is unknown which dead letters are redriven")),
            };
            progress.push(RedriveProgress { partition: id, start: Offset(start), later });
        }
        Ok(progress)
    }

    /// Whether the group has dead letters from the first unfinished offsets on.
    pub(super) async fn has_waiting(&self) -> Result<bool, MirrorError> {
        let mut is_found = false;
        for RedriveProgress { partition, start, .. } in self.progress().await? {
            scan(self.cluster, &TopicPartition::new(self.topic.clone(), partition), start, &mut |record| {
                let mut headers = record.headers.iter();
                is_found |= headers.any(|it| {
                    it.key == DEAD_LETTER_GROUP_HEADER.as_bytes() && it.value == Some(self.group.as_bytes())
                });
            })
            .await?;
        }
        Ok(is_found)
    }
}

/// Marks the copies of redriven dead letters, up to the first one that is not redriven. `names`
/// maps source topic names to local names, and `ends` contains the local log end offsets.
pub(super) async fn copy_progress(
    mirror: &Mirror,
    names: &BTreeMap<String, String>,
    ends: &LogEnds,
) -> Result<(), MirrorError> {
    let source = &mirror.source.cluster;
    let known = source.refresh_all().await?;
    let mut all = match DeadLetters::of_former_groups(mirror, source, &known, names).await {
        // The checks have reported this, and the operator has accepted it.
        Err(error) if error.is_refusal() => Vec::new(),
        found => found?,
    };
    for group in source.share_group_ids().await? {
        match DeadLetters::find(source, &known, &group).await {
            Err(error) if error.is_refusal() => {}
            found => all.extend(found?),
        }
    }
    for letters in all {
        let Some(name) = names.get(&letters.topic) else { continue };
        for RedriveProgress { partition, start, .. } in letters.progress().await? {
            let end = ends.get(&TopicPartition::new(name.clone(), partition)).copied().flatten();
            if let Some(Offset(next @ 1..)) = end.min(Some(start)) {
                let ranges = vec![[Offset(0), Offset(next - 1)]];
                let records =
                    FinishedRecords { topic: name.clone(), partition, ranges, unfinished: Vec::new() };
                finish(&mirror.controllers, &letters.group, records).await?;
            }
        }
    }
    Ok(())
}

//! Reads and writes the start offsets of share groups without joining them. Backups and mirrors use
//! this.

use std::collections::BTreeMap;

use common::{CollectTree, Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest,
        DescribeShareGroupOffsetsResponse, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
        },
        describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup,
    },
};

use super::{CommittedOffset, CommittedOffsets};
use crate::{
    cluster::{Cluster, ClusterError},
    consumer::IsolationLevel,
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::{OffsetSpec, TopicPartition},
};

/// The version used for both offset requests. Later versions only add the lag.
const VERSION: i16 = 0;

/// The start offset and the lag in each partition.
type ShareProgress = BTreeMap<TopicPartition, (Offset, Option<i64>)>;

impl Cluster {
    /// Returns the topics to which each member of a share group subscribes.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn share_subscriptions(&self, group_id: &str) -> Result<Vec<Vec<String>>, ClusterError> {
        let group_ids = vec![group_id.to_owned()];
        let request = ShareGroupDescribeRequest { group_ids, include_authorized_operations: false };
        let action = format!("describing share group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let response = link.call_with_retries(&action, &request, i16::MAX, members_code).await?;
        let members = response.groups.into_iter().flat_map(|group| group.members);
        Ok(members.map(|member| member.subscribed_topic_names).collect())
    }

    /// Returns the start offset that a share group reports for each partition that it reads. Later
    /// records may already be finished. The result is empty if the group does not exist.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn share_offsets(&self, group_id: &str) -> Result<CommittedOffsets, ClusterError> {
        let progress = self.share_progress(group_id, VERSION).await?.into_iter();
        let committed = |offset| CommittedOffset { offset, metadata: String::new() };
        Ok(progress.map(|(partition, (start, _))| (partition, committed(start))).collect_tree())
    }

    /// Returns a share group's start offset in each partition, and the number of unfinished offsets
    /// if the broker reports it.
    ///
    /// The start offset that Apache Kafka reports trails the last acknowledgement. For a partition
    /// without lag, this returns the end offset instead.
    ///
    /// # Errors
    /// Returns an error if the coordinator or a leader does not respond or refuses.
    pub async fn share_lags(&self, group_id: &str) -> Result<ShareProgress, ClusterError> {
        let progress = self.share_progress(group_id, i16::MAX).await?;
        let finished = progress.iter().filter(|(_, (_, lag))| *lag == Some(0));
        let specs: Vec<_> = finished.map(|(partition, _)| (partition.clone(), OffsetSpec::Latest)).collect();
        let ends = self.offsets_as(IsolationLevel::ReadCommitted, specs).await?;
        let end = |partition: &TopicPartition| ends.get(partition).copied().flatten();
        if progress.iter().all(|(partition, (start, _))| end(partition) <= Some(*start)) {
            return Ok(progress);
        }
        // Only a lag that is read after the end shows that all earlier records are finished.
        let mut progress = self.share_progress(group_id, i16::MAX).await?;
        for (partition, (start, _)) in progress.iter_mut().filter(|(_, (_, lag))| *lag == Some(0)) {
            *start = end(partition).map_or(*start, |end| end.max(*start));
        }
        Ok(progress)
    }

    async fn share_progress(&self, group_id: &str, version: i16) -> Result<ShareProgress, ClusterError> {
        let group = DescribeShareGroupOffsetsRequestGroup { group_id: group_id.to_owned(), topics: None };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
        let action = format!("reading the offsets of share group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let response = link.call_with_retries(&action, &request, version, describe_code).await?;
        let mut offsets = ShareProgress::new();
        for topic in response.groups.into_iter().flat_map(|group| group.topics) {
            let known = topic.partitions.iter().filter(|it| it.error_code.is_none() && it.start_offset >= 0);
            offsets.extend(known.map(|result| {
                let partition =
                    TopicPartition::new(topic.topic_name.clone(), PartitionId(result.partition_index));
                (partition, (Offset(result.start_offset), (result.lag >= 0).then_some(result.lag)))
            }));
        }
        Ok(offsets)
    }

    /// Sets the start offsets of a share group that has no members. Creates the group if necessary.
    ///
    /// # Errors
    /// Returns [`ClusterError::Refused`] with `NON_EMPTY_GROUP` if the group has members.
    pub async fn set_share_offsets(
        &self,
        group_id: &str,
        offsets: &CommittedOffsets,
    ) -> Result<(), ClusterError> {
        let mut topics: BTreeMap<&str, Vec<AlterShareGroupOffsetsRequestPartition>> = BTreeMap::new();
        for (partition, start) in offsets {
            topics.entry(&partition.topic).or_default().push(AlterShareGroupOffsetsRequestPartition {
                partition_index: partition.partition.0,
                start_offset: start.offset.0,
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| AlterShareGroupOffsetsRequestTopic {
            topic_name: name.to_owned(),
            partitions,
        });
        let request =
            AlterShareGroupOffsetsRequest { group_id: group_id.to_owned(), topics: topics.collect() };
        let action = format!("setting the offsets of share group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let result = link.call_with_retries(&action, &request, VERSION, alter_code).await;
        result.map(drop).map_err(ClusterError::explain_lack_of_memory)
    }
}

/// Returns the first error. A deleted group or topic is not an error; it has no offsets.
fn describe_code(response: &DescribeShareGroupOffsetsResponse) -> ErrorCode {
    let Some(group) = response.groups.first() else { return ErrorCode::UNKNOWN_SERVER_ERROR };
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = [group.error_code].into_iter().chain(partitions.map(|partition| partition.error_code));
    let harmless = [ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
    codes.find(|code| !harmless.contains(code)).unwrap_or_default()
}

/// Returns the error. A deleted group is not an error; it has no members.
fn members_code(response: &ShareGroupDescribeResponse) -> ErrorCode {
    match response.groups.first().map(|group| group.error_code) {
        Some(ErrorCode::GROUP_ID_NOT_FOUND) => ErrorCode::NONE,
        code => code.unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}

fn alter_code(response: &AlterShareGroupOffsetsResponse) -> ErrorCode {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let mut codes = [response.error_code].into_iter().chain(partitions.map(|partition| partition.error_code));
    codes.find(|code| !code.is_none()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::{
        future::ready,
        sync::atomic::{AtomicBool, Ordering},
    };

    use kafka_wire::{
        ApiKey,
        messages::{
            FindCoordinatorResponse, ListOffsetsResponse,
            describe_share_group_offsets::{
                DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
                DescribeShareGroupOffsetsResponseTopic,
            },
            find_coordinator::Coordinator,
            list_offsets::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
        },
    };
    use uuid::Uuid;

    use super::*;
    use crate::{
        ClusterOptions,
        mock_broker::{MockBroker, MockResponse, ReceivedRequest, metadata},
    };

    /// All partitions report the start offset 5, and end at 10.
    fn respond(request: &ReceivedRequest, lags: [i64; 3]) -> MockResponse {
        match request.header.key {
            ApiKey::ApiVersions => request.respond_versions(&[
                (ApiKey::Metadata, 12),
                (ApiKey::FindCoordinator, 4),
                (ApiKey::ListOffsets, 7),
                (ApiKey::DescribeShareGroupOffsets, 1),
            ]),
            ApiKey::Metadata => {
                let brokers = std::slice::from_ref(&request.broker);
                request.respond(&metadata(brokers, ("t", Uuid::from_u128(1)), &[(1, 0); 3]))
            }
            ApiKey::FindCoordinator => {
                let host = request.broker.host.clone();
                let port = i32::from(request.broker.port);
                let found = Coordinator { key: "g".into(), node_id: 1, host, port, ..Default::default() };
                request.respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() })
            }
            ApiKey::ListOffsets => {
                let partitions = (0..3).map(|partition_index| ListOffsetsPartitionResponse {
                    partition_index,
                    offset: 10,
                    ..Default::default()
                });
                let topic = ListOffsetsTopicResponse { name: "t".into(), partitions: partitions.collect() };
                request.respond(&ListOffsetsResponse { topics: vec![topic], ..Default::default() })
            }
            _ => {
                let partitions = (0..).zip(lags).map(|(partition_index, lag)| {
                    DescribeShareGroupOffsetsResponsePartition {
                        partition_index,
                        start_offset: 5,
                        lag,
                        ..Default::default()
                    }
                });
                let topics = vec![DescribeShareGroupOffsetsResponseTopic {
                    topic_name: "t".into(),
                    partitions: partitions.collect(),
                    ..Default::default()
                }];
                let groups = vec![DescribeShareGroupOffsetsResponseGroup { topics, ..Default::default() }];
                request.respond(&DescribeShareGroupOffsetsResponse { groups, ..Default::default() })
            }
        }
    }

    #[tokio::test]
    async fn a_group_without_lag_starts_at_the_end() {
        let has_grown = AtomicBool::new(false);
        let broker = MockBroker::start(move |request| {
            // Partition 2 gets a record just before its end is read.
            let is_listed = request.header.key == ApiKey::ListOffsets;
            let lag = i64::from(has_grown.fetch_or(is_listed, Ordering::Relaxed));
            ready(respond(&request, [0, 2, lag]))
        })
        .await;
        let cluster = Cluster::new([broker.address.clone()], ClusterOptions::default());
        let found: Vec<_> = cluster.share_lags("g").await.unwrap().into_values().collect();
        assert_eq!(found, [(Offset(10), Some(0)), (Offset(5), Some(2)), (Offset(5), Some(1))]);
    }
}

//! Reads and writes the start offsets of share groups without joining them. Backups and mirrors use
//! this.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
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
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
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

    /// Returns a share group's first unfinished offset in each partition that it reads. Later
    /// records may already be finished. The result is empty if the group does not exist.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn share_offsets(&self, group_id: &str) -> Result<CommittedOffsets, ClusterError> {
        let progress = self.share_progress(group_id, VERSION).await?.into_iter();
        let committed = |offset| CommittedOffset { offset, metadata: String::new() };
        Ok(progress.map(|(partition, (start, _))| (partition, committed(start))).collect())
    }

    /// Returns a share group's first unfinished offset in each partition, and the number of
    /// unfinished offsets if the broker reports it.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn share_lags(&self, group_id: &str) -> Result<ShareProgress, ClusterError> {
        self.share_progress(group_id, i16::MAX).await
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
        link.call_with_retries(&action, &request, VERSION, alter_code).await?;
        Ok(())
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

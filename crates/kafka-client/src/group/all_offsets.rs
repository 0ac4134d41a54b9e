//! Lists all groups, and reads and writes their offsets without joining them. Backups use this.

use std::collections::{BTreeMap, BTreeSet};

use common::{Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
        list_groups::ListedGroup,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_fetch::OffsetFetchRequestGroup,
    },
};

use super::{
    membership::GroupIdentity,
    offsets::{COMMIT_BY_NAME, FETCH_BY_NAME, commit_code, fetch_code},
};
use crate::{
    cluster::{Cluster, ClusterError},
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
};

/// A group's committed offset for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The metadata string that the client committed with the offset.
    pub metadata: String,
}

/// A group's committed offsets, by partition.
pub type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;

impl Cluster {
    /// Returns the ids of all groups that commit offsets. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond.
    pub async fn group_ids(&self) -> Result<BTreeSet<String>, ClusterError> {
        self.group_ids_where(|group_type| !is_share_group(group_type)).await
    }

    /// Returns the ids of all share groups. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond.
    pub async fn share_group_ids(&self) -> Result<BTreeSet<String>, ClusterError> {
        self.group_ids_where(is_share_group).await
    }

    async fn group_ids_where(&self, has_type: fn(&str) -> bool) -> Result<BTreeSet<String>, ClusterError> {
        let groups = self.groups().await?.into_iter();
        Ok(groups.filter(|group| has_type(&group.group_type)).map(|group| group.group_id).collect())
    }

    /// Returns all groups with their types and states. Retries for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if a broker does not respond.
    pub async fn groups(&self) -> Result<Vec<ListedGroup>, ClusterError> {
        let mut retries = self.retries();
        loop {
            match self.list_groups().await {
                Err(error) => retries.wait_after(error).await?,
                listed => return listed,
            }
        }
    }

    async fn list_groups(&self) -> Result<Vec<ListedGroup>, ClusterError> {
        let mut groups = Vec::new();
        for broker in self.refresh_all().await?.brokers.into_keys() {
            let request = ListGroupsRequest { states_filter: Vec::new(), types_filter: Vec::new() };
            let response = self.connection(broker).await?.call(&request).await?;
            if !response.error_code.is_none() {
                let action = format!("listing the groups of broker {broker}");
                return Err(ClusterError::Refused { action, code: response.error_code, message: None });
            }
            groups.extend(response.groups);
        }
        Ok(groups)
    }

    /// Returns all of a group's committed offsets, excluding those in open transactions.
    ///
    /// # Errors
    /// Returns an error if the coordinator does not respond or refuses.
    pub async fn committed_offsets(&self, group_id: &str) -> Result<CommittedOffsets, ClusterError> {
        let group = OffsetFetchRequestGroup {
            group_id: group_id.to_owned(),
            topics: None,
            ..OffsetFetchRequestGroup::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let action = format!("reading the offsets of group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        let response = link.call_with_retries(&action, &request, FETCH_BY_NAME, fetch_code).await?;
        let mut offsets = CommittedOffsets::new();
        for topic in response.groups.into_iter().flat_map(|group| group.topics) {
            for result in topic.partitions.into_iter().filter(|result| result.committed_offset >= 0) {
                let partition = TopicPartition::new(topic.name.clone(), PartitionId(result.partition_index));
                let offset = Offset(result.committed_offset);
                let metadata = result.metadata.unwrap_or_default();
                offsets.insert(partition, CommittedOffset { offset, metadata });
            }
        }
        Ok(offsets)
    }

    /// Sets the committed offsets of a group that has no members.
    ///
    /// # Errors
    /// Returns [`ClusterError::Refused`] with `UNKNOWN_MEMBER_ID` if the group has members.
    pub async fn set_committed_offsets(
        &self,
        group_id: &str,
        offsets: &CommittedOffsets,
    ) -> Result<(), ClusterError> {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for (partition, committed) in offsets {
            topics.entry(&partition.topic).or_default().push(OffsetCommitRequestPartition {
                partition_index: partition.partition.0,
                committed_offset: committed.offset.0,
                committed_metadata: Some(committed.metadata.clone()),
                ..OffsetCommitRequestPartition::default()
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| OffsetCommitRequestTopic {
            name: name.to_owned(),
            partitions,
            ..OffsetCommitRequestTopic::default()
        });
        let request = OffsetCommitRequest {
            group_id: group_id.to_owned(),
            generation_id_or_member_epoch: GroupIdentity::NONE.epoch,
            topics: topics.collect(),
            ..OffsetCommitRequest::default()
        };
        let action = format!("setting the offsets of group `{group_id}`");
        let link = CoordinatorLink::new(self.clone(), CoordinatorKey::Group(group_id.to_owned()));
        link.call_with_retries(&action, &request, COMMIT_BY_NAME, commit_code).await?;
        Ok(())
    }
}

fn is_share_group(group_type: &str) -> bool {
    group_type.eq_ignore_ascii_case("share")
}

impl ClusterError {
    /// Whether a group refused new offsets because it has members.
    pub fn is_group_in_use(&self) -> bool {
        matches!(self, Self::Refused { code: ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::NON_EMPTY_GROUP, .. })
    }
}

//! Commits and reads the offsets of a group.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use kafka_wire::{
    ErrorCode,
    messages::{
        OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
    },
};

use super::{GroupError, Partitions, membership::GroupIdentity};
use crate::{coordinator_link::CoordinatorLink, offsets::TopicPartition};

/// The last versions that identify topics by name.
pub(super) const COMMIT_BY_NAME: i16 = 9;
pub(super) const FETCH_BY_NAME: i16 = 9;

/// The next offset to read in each partition.
pub(super) type Offsets = BTreeMap<TopicPartition, Offset>;

/// Commits offsets as the given member, or with [`GroupIdentity::NONE`] from outside the group.
/// Does not retry.
pub(super) async fn commit(
    link: &CoordinatorLink,
    group_id: &str,
    identity: &GroupIdentity,
    instance_id: Option<&str>,
    offsets: &Offsets,
) -> Result<(), GroupError> {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for (partition, offset) in offsets {
        topics.entry(&partition.topic).or_default().push(OffsetCommitRequestPartition {
            partition_index: partition.partition.0,
            committed_offset: offset.0,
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
        generation_id_or_member_epoch: identity.epoch,
        member_id: identity.member_id.clone(),
        group_instance_id: instance_id.map(str::to_owned),
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    };
    let response = link.call(&request, COMMIT_BY_NAME, Duration::ZERO, commit_code).await?;
    check_code(group_id, "committing offsets", commit_code(&response))
}

pub(super) fn commit_code(response: &OffsetCommitResponse) -> ErrorCode {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = partitions.map(|partition| partition.error_code);
    codes.find(|code| !code.is_none()).unwrap_or_default()
}

/// Reads committed offsets. Omits partitions without one. Does not retry.
pub(super) async fn fetch(
    link: &CoordinatorLink,
    group_id: &str,
    partitions: &Partitions,
) -> Result<Offsets, GroupError> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(&partition.topic).or_default().push(partition.partition.0);
    }
    let topics = topics.into_iter().map(|(name, partition_indexes)| OffsetFetchRequestTopics {
        name: name.to_owned(),
        partition_indexes,
        ..OffsetFetchRequestTopics::default()
    });
    let group = OffsetFetchRequestGroup {
        group_id: group_id.to_owned(),
        topics: Some(topics.collect()),
        ..OffsetFetchRequestGroup::default()
    };
    let request =
        OffsetFetchRequest { groups: vec![group], require_stable: true, ..OffsetFetchRequest::default() };
    let response = link.call(&request, FETCH_BY_NAME, Duration::ZERO, fetch_code).await?;
    check_code(group_id, "reading offsets", fetch_code(&response))?;
    let mut offsets = Offsets::new();
    for topic in response.groups.iter().flat_map(|group| &group.topics) {
        for result in topic.partitions.iter().filter(|result| result.committed_offset >= 0) {
            let partition = TopicPartition::new(&topic.name, PartitionId(result.partition_index));
            offsets.insert(partition, Offset(result.committed_offset));
        }
    }
    Ok(offsets)
}

pub(super) fn fetch_code(response: &OffsetFetchResponse) -> ErrorCode {
    let Some(group) = response.groups.first() else { return ErrorCode::UNKNOWN_SERVER_ERROR };
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let codes = partitions.map(|partition| partition.error_code);
    [group.error_code].into_iter().chain(codes).find(|code| !code.is_none()).unwrap_or_default()
}

fn check_code(group_id: &str, action: &'static str, code: ErrorCode) -> Result<(), GroupError> {
    if code.is_none() {
        return Ok(());
    }
    Err(GroupError::Refused { group_id: group_id.to_owned(), action, code })
}

//! OffsetFetch (9), versions 1 to 10: returns the committed offsets of groups.
//!
//! If a group or partition has no committed offset, the response contains offset -1 without an
//! error. Since version 8, a request can contain several groups. Since version 10, it identifies
//! topics by id.

use std::sync::Arc;

use common::{TopicId, TopicName};
use coordinator::{
    api::{FetchedPartition, FetchedTopic, OffsetFetch, OffsetFetchTopic},
    records::OffsetCommitValue,
};
use futures_util::future::join_all;
use kafka_wire::{
    ErrorCode,
    messages::{
        OffsetFetchRequest, OffsetFetchResponse,
        offset_fetch::{
            OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
            OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
            OffsetFetchResponseTopic, OffsetFetchResponseTopics,
        },
    },
};
use uuid::Uuid;

use super::shared::RequestContext;
use crate::errors;

/// First version with a top-level error code.
const TOP_ERROR_SINCE: i16 = 2;

/// First version that contains several groups.
const GROUPS_SINCE: i16 = 8;

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 10;

/// Each group waits for a confirmation of its coordinator's leadership. Groups that wait together
/// share the confirmations.
const CONCURRENT_GROUPS: usize = 30;

/// The sentinel for a missing offset.
const NO_OFFSET: i64 = -1;

pub(super) async fn handle(context: Arc<RequestContext>, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let require_stable = request.require_stable;
    if context.version() >= GROUPS_SINCE {
        let mut groups = Vec::with_capacity(request.groups.len());
        let mut requested = request.groups.into_iter();
        while requested.len() > 0 {
            let fetches = requested.by_ref().take(CONCURRENT_GROUPS);
            groups.extend(join_all(fetches.map(|group| fetch(&context, group, require_stable))).await);
        }
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let topics = request.topics.map(|topics| topics.into_iter().map(from_single_group).collect());
    let group =
        OffsetFetchRequestGroup { group_id: request.group_id, topics, ..OffsetFetchRequestGroup::default() };
    let requested = group.topics.clone().unwrap_or_default();
    let OffsetFetchResponseGroup { topics, error_code, .. } = fetch(&context, group, require_stable).await;
    let topics = if context.version() < TOP_ERROR_SINCE && !error_code.is_none() {
        requested.iter().map(|topic| failed(topic, error_code)).collect()
    } else {
        topics
    };
    let topics = topics.into_iter().map(to_single_group).collect();
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

/// Fetches the offsets of one group.
async fn fetch(
    context: &RequestContext,
    group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let by_id = context.version() >= TOPIC_IDS_SINCE;
    let mut unknown = Vec::new();
    let topics = group.topics.map(|topics| {
        let mut known = Vec::with_capacity(topics.len());
        for topic in topics {
            match topic_name(context, by_id, &topic) {
                Ok(name) => known.push(OffsetFetchTopic { name, partitions: topic.partition_indexes }),
                Err(code) => unknown.push(failed(&topic, code)),
            }
        }
        known
    });
    let fetch = OffsetFetch {
        group_id: group.group_id.as_str().into(),
        member_id: group.member_id.filter(|id| !id.is_empty()).map(Into::into),
        member_epoch: group.member_epoch,
        topics,
        require_stable,
    };
    let error_code = match context.call_coordinator(&group.group_id, fetch).await {
        Ok(Ok(topics)) => {
            // As in Kafka, the unknown topics come last.
            let known = topics.into_iter().filter_map(|topic| response(context, by_id, topic));
            let topics = known.chain(unknown).collect();
            return OffsetFetchResponseGroup {
                group_id: group.group_id,
                topics,
                error_code: ErrorCode::NONE,
            };
        }
        Ok(Err(error)) => errors::from_group_error(&error),
        Err(error) => errors::from_coordinator_error(error),
    };
    OffsetFetchResponseGroup { group_id: group.group_id, topics: Vec::new(), error_code }
}

/// Returns the name of a requested topic. An invalid name has no offsets and returns no error.
fn topic_name(
    context: &RequestContext,
    by_id: bool,
    topic: &OffsetFetchRequestTopics,
) -> Result<TopicName, ErrorCode> {
    if !by_id {
        return TopicName::new(&topic.name).map_err(|_| ErrorCode::NONE);
    }
    let id = TopicId(topic.topic_id);
    let name = context.server.image.read(|state| state.topic_by_id(id).map(|topic| topic.topic_name.clone()));
    name.ok_or(ErrorCode::UNKNOWN_TOPIC_ID)
}

/// Converts the offsets of a topic. Returns `None` if the topic was deleted and the version needs
/// its id.
fn response(context: &RequestContext, by_id: bool, topic: FetchedTopic) -> Option<OffsetFetchResponseTopics> {
    let id =
        || context.server.image.read(|state| state.topic(topic.name.as_str()).map(|topic| topic.topic_id));
    let topic_id = if by_id { id()?.0 } else { Uuid::nil() };
    let name = topic.name.as_str().to_owned();
    Some(OffsetFetchResponseTopics {
        name,
        topic_id,
        partitions: topic.partitions.into_iter().map(offset).collect(),
    })
}

fn offset(FetchedPartition { partition, result, .. }: FetchedPartition) -> OffsetFetchResponsePartitions {
    match result {
        Ok(Some(OffsetCommitValue { offset, leader_epoch, metadata, .. })) => OffsetFetchResponsePartitions {
            partition_index: partition,
            committed_offset: offset.0,
            committed_leader_epoch: leader_epoch,
            metadata: Some(metadata),
            error_code: ErrorCode::NONE,
        },
        Ok(None) => no_offset(partition, ErrorCode::NONE),
        Err(error) => no_offset(partition, errors::from_group_error(&error)),
    }
}

fn no_offset(partition_index: i32, error_code: ErrorCode) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code,
    }
}

fn failed(topic: &OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|partition| no_offset(*partition, code)).collect();
    OffsetFetchResponseTopics { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
}

/// Converts a topic from the single-group request format.
fn from_single_group(topic: OffsetFetchRequestTopic) -> OffsetFetchRequestTopics {
    OffsetFetchRequestTopics {
        name: topic.name,
        partition_indexes: topic.partition_indexes,
        ..OffsetFetchRequestTopics::default()
    }
}

/// Converts a topic to the single-group response format.
fn to_single_group(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partition = |partition: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: partition.metadata,
        error_code: partition.error_code,
    };
    OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    }
}

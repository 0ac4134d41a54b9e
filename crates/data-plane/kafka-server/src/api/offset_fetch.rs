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
use kafka_wire::messages::{
    OffsetFetchRequest, OffsetFetchResponse,
    offset_fetch::{
        OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics, OffsetFetchResponseGroup,
        OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
        OffsetFetchResponseTopics,
    },
};
use settings::broker_config::OFFSET_METADATA_MAX_BYTES;
use uuid::Uuid;

use super::prelude::*;
use crate::{
    cost::{
        UNKNOWN_STATE_BYTES,
        repeats::{merge, merge_topics, unite},
    },
    errors,
};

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

/// The maximum size of a string in a request, such as the metadata of an offset.
const OFFSET_METADATA_BYTES: usize = 32 << 10;

impl Api for OffsetFetchRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Describe), Need::Topic(Operation::Describe)]),
        "Describe on the group and the topics",
    );
    const COST: Cost<Self> = Cost { merge_repeats, state_bytes, has_unknown_size, ..Cost::READS };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: OffsetFetchRequest) -> OffsetFetchResponse {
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

fn authorize(mut request: OffsetFetchRequest, guard: &Guard<'_>) -> Verdict<OffsetFetchRequest> {
    if guard.version() < GROUPS_SINCE {
        return authorize_single_group(request, guard);
    }
    let is_allowed = |group: &OffsetFetchRequestGroup| guard.group(Operation::Describe, &group.group_id);
    let (mut allowed, denied): (Vec<_>, Vec<_>) = request.groups.into_iter().partition(is_allowed);
    // The errors of each group. `None`: the request is for all topics of the group.
    let refused: Vec<_> = allowed
        .iter_mut()
        .map(|group| group.topics.as_mut().map(|topics| refuse_topics(guard, topics)))
        .collect();
    request.groups = allowed;
    let refuse = |group: OffsetFetchRequestGroup| OffsetFetchResponseGroup {
        group_id: group.group_id,
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let denied: Vec<_> = denied.into_iter().map(refuse).collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            // The response lists the groups in request order.
            for (group, refused) in response.groups.iter_mut().zip(refused) {
                match refused {
                    Some(refused) => group.topics.extend(refused),
                    None => group.topics.retain(|topic| is_visible(guard, topic)),
                }
            }
            response.groups.extend(denied);
        }),
    )
}

/// Removes the topics whose offsets the client may not see. Returns the errors for them.
fn refuse_topics(
    guard: &Guard<'_>,
    topics: &mut Vec<OffsetFetchRequestTopics>,
) -> Vec<OffsetFetchResponseTopics> {
    let mut refused = Vec::new();
    topics.retain(|topic| {
        let name =
            if topic.topic_id.is_nil() { Some(topic.name.clone()) } else { guard.topic_name(topic.topic_id) };
        let error_code = match name {
            Some(name) if guard.topic(Operation::Describe, &name) => return true,
            Some(_) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            // The topic could appear before the handler looks it up.
            None => ErrorCode::UNKNOWN_TOPIC_ID,
        };
        refused.push(failed(topic, error_code));
        false
    });
    refused
}

/// Whether a response that lists all of a group's topics may include this topic.
fn is_visible(guard: &Guard<'_>, topic: &OffsetFetchResponseTopics) -> bool {
    if topic.topic_id.is_nil() {
        return guard.sees_topic(&topic.name);
    }
    guard.topic_name(topic.topic_id).is_some_and(|name| guard.sees_topic(&name))
}

/// Checks OffsetFetch versions below [`GROUPS_SINCE`].
fn authorize_single_group(mut request: OffsetFetchRequest, guard: &Guard<'_>) -> Verdict<OffsetFetchRequest> {
    if !guard.group(Operation::Describe, &request.group_id) {
        let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
        // Without an error for the group, an empty response would mean that it has no offsets.
        let topics = request.topics.filter(|_| guard.version() < TOP_ERROR_SINCE).into_iter().flatten();
        let topics =
            topics.map(|topic| to_single_group(failed(&from_single_group(topic), error_code))).collect();
        return Verdict::Refused(OffsetFetchResponse {
            topics,
            error_code,
            ..OffsetFetchResponse::default()
        });
    }
    let Some(topics) = request.topics.take() else {
        let finish = |response: &mut OffsetFetchResponse, guard: &Guard<'_>| {
            response.topics.retain(|topic| guard.sees_topic(&topic.name));
        };
        return Verdict::Allowed(request, Box::new(finish));
    };
    let (allowed, denied): (Vec<_>, Vec<_>) =
        topics.into_iter().partition(|topic| guard.topic(Operation::Describe, &topic.name));
    request.topics = Some(allowed);
    let partition = |partition_index| OffsetFetchResponsePartition {
        partition_index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: -1,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let refused = denied.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.topics.extend(refused)))
}

fn merge_repeats(request: &mut OffsetFetchRequest) {
    if let Some(topics) = &mut request.topics {
        merge_topics(topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
    }
    merge(
        &mut request.groups,
        |group| group.group_id.clone(),
        |first, other| unite(&mut first.topics, other.topics),
    );
    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics(
            topics,
            |topic| (topic.topic_id, topic.name.clone()),
            |topic| &mut topic.partition_indexes,
        );
    }
}

fn state_bytes(request: &OffsetFetchRequest, context: &RequestContext) -> usize {
    let metadata_bytes = context.server.config.get(OFFSET_METADATA_MAX_BYTES).min(OFFSET_METADATA_BYTES);
    named_partitions(request).map_or(UNKNOWN_STATE_BYTES, |count| count.saturating_mul(metadata_bytes))
}

/// Consumers name their partitions, so they never wait for a turn.
fn has_unknown_size(request: &OffsetFetchRequest) -> bool {
    named_partitions(request).is_none()
}

/// Counts the partitions of a request. Returns `None` if it asks for all offsets of a group.
fn named_partitions(request: &OffsetFetchRequest) -> Option<usize> {
    if request.groups.is_empty() {
        return Some(request.topics.as_ref()?.iter().map(|topic| topic.partition_indexes.len()).sum());
    }
    let counts = request.groups.iter().map(|group| {
        Some(group.topics.as_ref()?.iter().map(|topic| topic.partition_indexes.len()).sum::<usize>())
    });
    counts.sum()
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::DescribeGroupsRequest;

    use super::*;

    #[test]
    fn offset_fetches_have_a_known_size_only_if_all_groups_name_their_partitions() {
        let topic = OffsetFetchRequestTopics { partition_indexes: vec![0, 1], ..Default::default() };
        let named = OffsetFetchRequestGroup { topics: Some(vec![topic]), ..Default::default() };
        let mut request = OffsetFetchRequest { groups: vec![named; 3], ..Default::default() };
        assert_eq!((named_partitions(&request), has_unknown_size(&request)), (Some(6), false));
        request.groups.push(OffsetFetchRequestGroup { topics: None, ..Default::default() });
        assert!(has_unknown_size(&request));
        assert!(has_unknown_size(&OffsetFetchRequest { topics: None, ..Default::default() }));
        assert!((DescribeGroupsRequest::COST.has_unknown_size)(&DescribeGroupsRequest::default()));
    }
}

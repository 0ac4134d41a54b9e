//! DescribeShareGroupOffsets (90), versions 0 and 1: returns the progress of share groups.
//!
//! The lag is -1 if no member has fetched the partition yet, or if its leader does not respond.

use std::sync::Arc;

use kafka_wire::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
        DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
        DescribeShareGroupOffsetsResponseTopic,
    },
};
use settings::TopicConfig;
use share::StateKey;

use super::{
    prelude::*,
    shared::{
        request_items::run_concurrently,
        share_states::{UNKNOWN_OFFSET, epoch_number, offset_number},
    },
};
use crate::cost::{
    CALL_BYTES,
    repeats::{merge, merge_topics, unite},
};

impl Api for DescribeShareGroupOffsetsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Describe), Need::Topic(Operation::Describe)]),
        "Describe on the groups and the topics",
    );
    const COST: Cost<Self> = Cost { item_bytes: CALL_BYTES, merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        groups.push(describe_group(&context, group).await);
    }
    DescribeShareGroupOffsetsResponse { groups, ..DescribeShareGroupOffsetsResponse::default() }
}

async fn describe_group(
    context: &Arc<RequestContext>,
    request: DescribeShareGroupOffsetsRequestGroup,
) -> DescribeShareGroupOffsetsResponseGroup {
    let group_id = request.group_id;
    let known = match context.share_group(&group_id).await {
        Ok(group) => group.topics,
        // The marks of redriven dead letters outlive their group, and mirrors copy them.
        Err((ErrorCode::GROUP_ID_NOT_FOUND, _)) if has_dead_letters(context, request.topics.as_deref()) => {
            Vec::new()
        }
        Err((error_code, error_message)) => {
            return DescribeShareGroupOffsetsResponseGroup {
                group_id,
                error_code,
                error_message,
                ..DescribeShareGroupOffsetsResponseGroup::default()
            };
        }
    };
    let requested = request.topics.unwrap_or_else(|| {
        let topic = |topic: coordinator::share_records::SharedTopic| DescribeShareGroupOffsetsRequestTopic {
            topic_name: topic.name.as_str().to_owned(),
            partitions: topic.partitions,
        };
        let image = &context.server.image;
        known
            .into_iter()
            .filter(|it| !image.is_name_reused(it.name.as_str(), it.topic_id))
            .map(topic)
            .collect()
    });
    let mut topics = Vec::with_capacity(requested.len());
    for topic in requested {
        topics.push(describe_topic(context, &group_id, topic).await);
    }
    DescribeShareGroupOffsetsResponseGroup {
        group_id,
        topics,
        ..DescribeShareGroupOffsetsResponseGroup::default()
    }
}

/// Whether a request names topics, and all of them are dead-letter topics.
fn has_dead_letters(
    context: &RequestContext,
    topics: Option<&[DescribeShareGroupOffsetsRequestTopic]>,
) -> bool {
    let accepts = |it: &DescribeShareGroupOffsetsRequestTopic| {
        context
            .topic_named(&it.topic_name)
            .is_some_and(|it| TopicConfig::new(&it.configs).accepts_dead_letters)
    };
    topics.is_some_and(|topics| !topics.is_empty() && topics.iter().all(accepts))
}

async fn describe_topic(
    context: &Arc<RequestContext>,
    group_id: &str,
    request: DescribeShareGroupOffsetsRequestTopic,
) -> DescribeShareGroupOffsetsResponseTopic {
    let topic = context.topic_named(&request.topic_name);
    let describe = |partition_index: i32| {
        let context = Arc::clone(context);
        let topic = topic.clone();
        async move {
            let unknown = DescribeShareGroupOffsetsResponsePartition {
                partition_index,
                start_offset: UNKNOWN_OFFSET,
                ..DescribeShareGroupOffsetsResponsePartition::default()
            };
            let Some(topic) = topic else {
                let error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                return DescribeShareGroupOffsetsResponsePartition { error_code, ..unknown };
            };
            let key = StateKey::new(group_id, topic.topic_id, partition_index);
            let summary = match context.server.shares.share_client.summary(key).await {
                Ok(Some(summary)) => summary,
                Ok(None) => return unknown,
                Err(error_code) => {
                    return DescribeShareGroupOffsetsResponsePartition { error_code, ..unknown };
                }
            };
            let end = context.latest_offset(&topic, partition_index).await;
            let lag = summary
                .start
                .zip(end)
                .map(|(start, end)| end.saturating_sub(start.0).saturating_sub(summary.finished).max(0));
            DescribeShareGroupOffsetsResponsePartition {
                start_offset: offset_number(summary.start),
                leader_epoch: epoch_number(summary.leader_epoch).max(0),
                lag: lag.unwrap_or(UNKNOWN_OFFSET),
                ..unknown
            }
        }
    };
    let partitions = run_concurrently(request.partitions.into_iter().map(describe).collect()).await;
    DescribeShareGroupOffsetsResponseTopic {
        topic_name: request.topic_name,
        topic_id: topic.as_ref().map(|topic| topic.topic_id.0).unwrap_or_default(),
        partitions,
    }
}

fn authorize(
    mut request: DescribeShareGroupOffsetsRequest,
    guard: &Guard<'_>,
) -> Verdict<DescribeShareGroupOffsetsRequest> {
    let (mut allowed, denied): (Vec<_>, Vec<_>) =
        request.groups.into_iter().partition(|group| guard.group(Operation::Describe, &group.group_id));
    let refused_topics: Vec<_> =
        allowed.iter_mut().map(|group| refuse_named_topics(guard, group.topics.as_mut())).collect();
    request.groups = allowed;
    let refused = denied.into_iter().map(|group| DescribeShareGroupOffsetsResponseGroup {
        group_id: group.group_id,
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ..Default::default()
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            // The groups are in the same order as in the request.
            for (group, topics) in response.groups.iter_mut().zip(refused_topics) {
                group.topics.retain(|topic| guard.sees_topic(&topic.topic_name));
                group.topics.extend(topics);
            }
            response.groups.extend(refused);
        }),
    )
}

/// Removes the topics whose offsets the client may not see. Returns the errors for them. A request
/// that names no topics is for all topics, and hidden ones are omitted from the response.
fn refuse_named_topics(
    guard: &Guard<'_>,
    topics: Option<&mut Vec<DescribeShareGroupOffsetsRequestTopic>>,
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    let Some(topics) = topics else { return Vec::new() };
    let (allowed, denied): (Vec<_>, Vec<_>) = std::mem::take(topics)
        .into_iter()
        .partition(|topic| guard.topic(Operation::Describe, &topic.topic_name));
    *topics = allowed;
    let partition = |partition_index| DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: UNKNOWN_OFFSET,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let refused = denied.into_iter().map(|topic| DescribeShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    });
    refused.collect()
}

fn merge_repeats(request: &mut DescribeShareGroupOffsetsRequest) {
    merge(
        &mut request.groups,
        |group| group.group_id.clone(),
        |first, other| unite(&mut first.topics, other.topics),
    );
    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics(topics, |topic| topic.topic_name.clone(), |topic| &mut topic.partitions);
    }
}

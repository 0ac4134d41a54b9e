//! AlterShareGroupOffsets (91), version 0: resets the offsets of an empty share group (KIP-932).
//! Creates the group if necessary.

use std::sync::Arc;

use common::{Offset, PartitionId, Topic};
use coordinator::share_records::SharedTopic;
use kafka_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    alter_share_group_offsets::{
        AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
        AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
    },
};
use shares::OWNER_TIMEOUT;

use super::{prelude::*, shared::request_items::run_concurrently};

impl Api for AlterShareGroupOffsetsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Read)]),
        "Read on the group and the topics",
    );
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let AlterShareGroupOffsetsRequest { group_id, topics } = request;
    let known: Vec<_> =
        topics.into_iter().map(|topic| (context.topic_named(&topic.topic_name), topic)).collect();
    let added = known.iter().filter_map(|(topic, request)| shared_topic(topic.as_deref()?, request));
    let added: Vec<SharedTopic> = added.collect();
    if let Err((error_code, error_message)) = prepare(&context, &group_id, added).await {
        return AlterShareGroupOffsetsResponse {
            error_code,
            error_message,
            ..AlterShareGroupOffsetsResponse::default()
        };
    }
    let mut responses = Vec::with_capacity(known.len());
    for (topic, request) in known {
        let resets = request.partitions.into_iter().map(|partition| {
            let context = &context;
            let group_id = &group_id;
            let topic = topic.as_deref();
            async move {
                let partition_index = partition.partition_index;
                let error_code = match topic {
                    Some(topic) => reset(context, group_id, topic, partition).await.err().unwrap_or_default(),
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                };
                AlterShareGroupOffsetsResponsePartition {
                    partition_index,
                    error_code,
                    ..AlterShareGroupOffsetsResponsePartition::default()
                }
            }
        });
        let partitions = run_concurrently(resets.collect()).await;
        responses.push(AlterShareGroupOffsetsResponseTopic {
            topic_name: request.topic_name,
            topic_id: topic.map(|topic| topic.topic_id.0).unwrap_or_default(),
            partitions,
        });
    }
    AlterShareGroupOffsetsResponse { responses, ..AlterShareGroupOffsetsResponse::default() }
}

/// Checks that the partitions can be reset, and adds them to the group.
async fn prepare(
    context: &RequestContext,
    group_id: &str,
    topics: Vec<SharedTopic>,
) -> Result<(), (ErrorCode, Option<String>)> {
    match context.empty_share_group(group_id).await {
        Ok(_) => {
            let checked = context.server.shares.check_no_pending_letters(
                group_id,
                &topics,
                context.arrived + OWNER_TIMEOUT,
            );
            checked.await.map_err(|(code, message)| (code, Some(message)))?;
        }
        Err((ErrorCode::GROUP_ID_NOT_FOUND, _)) => {}
        Err(failure) => return Err(failure),
    }
    // Update the group's partition list first, so that an administrator can delete every state.
    context.change_share_states(group_id, topics, Vec::new()).await
}

fn exists(topic: &Topic, partition: i32) -> bool {
    usize::try_from(partition).is_ok_and(|index| index < topic.partitions.len())
}

/// Returns the requested partitions that exist.
fn shared_topic(topic: &Topic, request: &AlterShareGroupOffsetsRequestTopic) -> Option<SharedTopic> {
    let indexes = request.partitions.iter().map(|partition| partition.partition_index);
    let partitions: Vec<i32> = indexes.filter(|index| exists(topic, *index)).collect();
    let topic_id = topic.topic_id;
    let name = topic.topic_name.clone();
    (!partitions.is_empty()).then_some(SharedTopic { topic_id, name, partitions, added: Vec::new() })
}

async fn reset(
    context: &RequestContext,
    group_id: &str,
    topic: &Topic,
    partition: AlterShareGroupOffsetsRequestPartition,
) -> Result<(), ErrorCode> {
    if !exists(topic, partition.partition_index) {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    if partition.start_offset < 0 {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let index = PartitionId(partition.partition_index);
    let start = Offset(partition.start_offset);
    let deadline = context.arrived + OWNER_TIMEOUT;
    let name = &topic.topic_name;
    let audited = context.audit(format_args!("partition {name}-{index} to offset {start}, group {group_id}"));
    let result = context
        .server
        .shares
        .reset_share_offset(group_id, topic.topic_id, index, start, deadline, &context.requester())
        .await;
    audited.finish(result.err().unwrap_or_default());
    result
}

fn authorize(
    mut request: AlterShareGroupOffsetsRequest,
    guard: &Guard<'_>,
) -> Verdict<AlterShareGroupOffsetsRequest> {
    if !guard.group(Operation::Read, &request.group_id) {
        return Verdict::Refused(AlterShareGroupOffsetsResponse {
            error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ..Default::default()
        });
    }
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.topics.into_iter().partition(|topic| guard.topic(Operation::Read, &topic.topic_name));
    request.topics = allowed;
    let partition = |partition_index| AlterShareGroupOffsetsResponsePartition {
        partition_index,
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let refused = denied.into_iter().map(|topic| AlterShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name,
        partitions: topic.partitions.into_iter().map(|it| partition(it.partition_index)).collect(),
        ..Default::default()
    });
    let refused: Vec<_> = refused.collect();
    Verdict::Allowed(request, Box::new(|response, _| response.responses.extend(refused)))
}

//! ShareGroupHeartbeat (76), version 1: members of share groups join, stay alive and receive their
//! assignments (KIP-932).

use std::sync::Arc;

use common::{Offset, PartitionId};
use coordinator::api::{MemberUpdate, ShareGroupHeartbeat, TopicPartitions as Partitions};
use kafka_wire::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    share_group_heartbeat::{Assignment, TopicPartitions},
};

use super::{
    prelude::*,
    shared::{groups::NAME_BYTES_MAX, request_items::run_concurrently},
};
use crate::errors;

impl Api for ShareGroupHeartbeatRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Describe)]),
        "Read on the group, Describe on the topics",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    if request.rack_id.as_ref().is_some_and(|rack_id| rack_id.len() > NAME_BYTES_MAX) {
        return reject(ErrorCode::INVALID_REQUEST, Some("the rack id is too long".to_owned()));
    }
    let group_id = request.group_id;
    let heartbeat = ShareGroupHeartbeat {
        group_id: group_id.as_str().into(),
        member_id: request.member_id.into(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id,
        subscribed_topic_names: request.subscribed_topic_names,
        client_id: context.client_id().to_owned(),
        client_host: context.client_host(),
    };
    match context.call_coordinator(&group_id, heartbeat).await {
        Ok(Ok(update)) => match start_added_partitions(&context, &group_id, &update).await {
            Ok(()) => respond(update),
            // The member retries the heartbeat, and its epoch is still valid.
            Err(_) => reject(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, None),
        },
        Ok(Err(error)) => {
            reject(errors::from_group_error(&error), Some(errors::group_message(&error, &group_id, "share")))
        }
        Err(error) => reject(errors::from_coordinator_error(error), None),
    }
}

/// Starts the group at the beginning of any partitions that were added to its topics. Otherwise,
/// with `share.auto.offset.reset=latest`, it would miss the records written before the first fetch
/// (KAFKA-20742).
async fn start_added_partitions(
    context: &RequestContext,
    group_id: &str,
    update: &MemberUpdate,
) -> Result<(), ErrorCode> {
    let Some(assignment) = &update.assignment else { return Ok(()) };
    let group = context.share_group(group_id).await.map_err(|(error_code, _)| error_code)?;
    let requester = context.requester();
    let mut starts = Vec::new();
    for topic in &group.topics {
        let assigned = assignment.iter().filter(|assigned| assigned.topic_id == topic.topic_id);
        for id in assigned.flat_map(|assigned| &assigned.partitions) {
            if topic.added.binary_search(id).is_ok() {
                let topic_id = topic.topic_id;
                let id = PartitionId(*id);
                starts.push(context.server.shares.start_share_group(
                    group_id,
                    topic_id,
                    id,
                    Offset(0),
                    &requester,
                ));
            }
        }
    }
    run_concurrently(starts).await.into_iter().collect()
}

fn respond(update: MemberUpdate) -> ShareGroupHeartbeatResponse {
    let topic =
        |topic: Partitions| TopicPartitions { topic_id: topic.topic_id.0, partitions: topic.partitions };
    let assignment =
        |topics: Vec<Partitions>| Assignment { topic_partitions: topics.into_iter().map(topic).collect() };
    ShareGroupHeartbeatResponse {
        member_id: Some(update.member_id.as_str().to_owned()),
        member_epoch: update.member_epoch,
        heartbeat_interval_ms: update.heartbeat_interval_ms,
        assignment: update.assignment.map(assignment),
        ..ShareGroupHeartbeatResponse::default()
    }
}

fn reject(error_code: ErrorCode, error_message: Option<String>) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse { error_code, error_message, ..ShareGroupHeartbeatResponse::default() }
}

fn authorize(request: ShareGroupHeartbeatRequest, guard: &Guard<'_>) -> Verdict<ShareGroupHeartbeatRequest> {
    let mut names = request.subscribed_topic_names.iter().flatten();
    let error_code = if !guard.group(Operation::Read, &request.group_id) {
        ErrorCode::GROUP_AUTHORIZATION_FAILED
    } else if !names.all(|name| guard.topic(Operation::Describe, name)) {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
    } else {
        return allowed(request);
    };
    Verdict::Refused(ShareGroupHeartbeatResponse { error_code, ..Default::default() })
}

//! ConsumerGroupHeartbeat (68), versions 0 and 1: members that use the consumer protocol join a
//! group, stay alive and receive their assignments (KIP-848).
//!
//! Assignment is not rack-aware.

use std::sync::Arc;

use common::TopicId;
use coordinator::api::{ConsumerGroupHeartbeat, MemberUpdate, TopicFilter, TopicPartitions};
use coordinator_runtime::CoordinatorError;
use kafka_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    consumer_group_heartbeat::{Assignment, RequestTopicPartitions, ResponseTopicPartitions},
};
use uuid::Uuid;

use super::{prelude::*, shared::groups::NAME_BYTES_MAX};
use crate::errors;

/// First version in which members choose their own ids (KIP-1082).
const OWN_MEMBER_ID_SINCE: i16 = 1;

/// Maximum total length of the subscribed topic names in bytes. They become part of a record.
const SUBSCRIPTION_BYTES_MAX: usize = 1 << 20;

impl Api for ConsumerGroupHeartbeatRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Describe)]),
        "Read on the group, Describe on the topics; a pattern matches only topics with Describe",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    if let Err(reason) = check(&context, &request) {
        return reject(ErrorCode::INVALID_REQUEST, Some(reason.to_owned()));
    }
    let group_id = request.group_id.clone();
    let reply = context.server.groups.consumer_heartbeat(context.requester(), heartbeat(&context, request));
    match context.client.stop.or(reply).await.unwrap_or(Err(CoordinatorError::NotCoordinator)) {
        Ok(Ok(update)) => respond(update),
        Ok(Err(error)) => reject(
            errors::from_group_error(&error),
            Some(errors::group_message(&error, &group_id, "consumer")),
        ),
        Err(error) => reject(errors::from_coordinator_error(error), None),
    }
}

fn check(context: &RequestContext, request: &ConsumerGroupHeartbeatRequest) -> Result<(), &'static str> {
    if context.version() >= OWN_MEMBER_ID_SINCE && request.member_id.is_empty() {
        return Err("the member id is empty");
    }
    let names = [Some(&request.member_id), request.instance_id.as_ref(), request.rack_id.as_ref()];
    if names.into_iter().flatten().any(|name| name.len() > NAME_BYTES_MAX) {
        return Err("the member id, instance id or rack id is too long");
    }
    let topics = request.subscribed_topic_names.iter().flatten();
    if topics.map(String::len).sum::<usize>() > SUBSCRIPTION_BYTES_MAX {
        return Err("the subscribed topic names are too long");
    }
    Ok(())
}

fn heartbeat(context: &RequestContext, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeat {
    let partitions = |topic: RequestTopicPartitions| TopicPartitions {
        topic_id: TopicId(topic.topic_id),
        partitions: topic.partitions,
    };
    ConsumerGroupHeartbeat {
        group_id: request.group_id.into(),
        member_id: request.member_id.into(),
        member_epoch: request.member_epoch,
        instance_id: request.instance_id.map(Into::into),
        rack_id: request.rack_id,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
        subscribed_topic_names: request.subscribed_topic_names,
        subscribed_topic_regex: request.subscribed_topic_regex,
        visible_topics: visible_topics(context),
        matches: None,
        server_assignor: request.server_assignor,
        topic_partitions: request.topic_partitions.map(|topics| topics.into_iter().map(partitions).collect()),
        client_id: context.client_id().to_owned(),
        client_host: context.client_host(),
        fresh_id: Uuid::new_v4(),
    }
}

/// The assignment shows which topics match a regular expression, so the expression must match only
/// topics that the client is allowed to see (KAFKA-18813).
fn visible_topics(context: &RequestContext) -> Option<TopicFilter> {
    let permissions = &context.client.permissions;
    (!permissions.is_unlimited()).then(|| {
        let permissions = permissions.clone();
        TopicFilter::new(move |name| permissions.sees(ResourceType::Topic, name))
    })
}

fn respond(update: MemberUpdate) -> ConsumerGroupHeartbeatResponse {
    let partitions = |topic: TopicPartitions| ResponseTopicPartitions {
        topic_id: topic.topic_id.0,
        partitions: topic.partitions,
    };
    let assignment = update
        .assignment
        .map(|topics| Assignment { topic_partitions: topics.into_iter().map(partitions).collect() });
    ConsumerGroupHeartbeatResponse {
        member_id: Some(update.member_id.as_str().to_owned()),
        member_epoch: update.member_epoch,
        heartbeat_interval_ms: update.heartbeat_interval_ms,
        assignment,
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

fn reject(error_code: ErrorCode, error_message: Option<String>) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse { error_code, error_message, ..ConsumerGroupHeartbeatResponse::default() }
}

fn authorize(
    request: ConsumerGroupHeartbeatRequest,
    guard: &Guard<'_>,
) -> Verdict<ConsumerGroupHeartbeatRequest> {
    let refuse = |error_code, message: &str| -> Verdict<ConsumerGroupHeartbeatRequest> {
        Verdict::Refused(ConsumerGroupHeartbeatResponse {
            error_code,
            error_message: Some(message.to_owned()),
            ..Default::default()
        })
    };
    if !guard.group(Operation::Read, &request.group_id) {
        return refuse(ErrorCode::GROUP_AUTHORIZATION_FAILED, "missing Read permission on the group");
    }
    // The handler restricts which topics a regular expression can match.
    let mut names = request.subscribed_topic_names.iter().flatten();
    if !names.all(|name| guard.topic(Operation::Describe, name)) {
        return refuse(ErrorCode::TOPIC_AUTHORIZATION_FAILED, "missing Describe permission on the topics");
    }
    allowed(request)
}

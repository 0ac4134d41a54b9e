//! StreamsGroupHeartbeat (88), versions 0 and 1: the threads of a Kafka Streams application join a
//! streams group, stay alive and receive their tasks (KIP-1071).
//!
//! Kafka checks the permissions for the topics only when a member joins. Here, each response needs
//! them, because statuses and endpoints name topics. A member can always leave.

mod internal_topics;
mod messages;

use std::sync::Arc;

use coordinator::api::{StreamsMemberUpdate, Subtopology, Topology};
use futures_util::future::lazy;
use kafka_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::{prelude::*, shared::Refusal};
use crate::errors;

/// A topology with more topics is checked outside of the threads that serve connections.
const INLINE_TOPICS_MAX: usize = 256;

impl Api for StreamsGroupHeartbeatRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::Group(Operation::Read), Need::Topic(Operation::Describe)]),
        "Read on the group, Describe on all topics of the topology; to create internal topics, also Create",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    let group_id = request.group_id.clone();
    let heartbeat = messages::heartbeat(&context, request);
    if let Some(Err(refusal)) = heartbeat.topology.as_ref().map(|it| check_join(&context, it)) {
        return refuse(refusal);
    }
    let mut update = match context.call_coordinator(&group_id, heartbeat).await {
        Ok(Ok(update)) => update,
        Ok(Err(error)) => return refuse(Refusal::new(errors::from_group_error(&error), error.to_string())),
        Err(error) => {
            let error_code = errors::from_coordinator_error(error);
            return StreamsGroupHeartbeatResponse { error_code, ..StreamsGroupHeartbeatResponse::default() };
        }
    };
    let allowed = check_reply(&context, &update).await;
    if update.creates_topics {
        // The coordinator also needs the end of an attempt that this member may not make.
        let error = match &allowed {
            Ok(()) => Box::pin(internal_topics::create(&context, &update.missing_topics)).await,
            Err(_) => None,
        };
        internal_topics::report(&context, &group_id, error, &mut update.statuses).await;
    }
    match allowed {
        // The endpoints list the partitions of all members.
        Ok(()) => run(&context, update.endpoints.is_some(), || messages::response(update)).await,
        Err(refusal) => refuse(refusal),
    }
}

/// As in Kafka, invalid names are reported before missing permissions.
fn check_join(context: &RequestContext, topology: &Topology) -> Result<(), Refusal> {
    let names = topology.check_topic_names();
    names.map_err(|error| Refusal::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, error.to_string()))?;
    check_topology(context, topology)
}

async fn check_reply(context: &RequestContext, update: &StreamsMemberUpdate) -> Result<(), Refusal> {
    if update.member_epoch < 0 || context.permissions().is_unlimited() {
        return Ok(());
    }
    let is_large =
        update.topology.subtopologies.iter().flat_map(Subtopology::topics).nth(INLINE_TOPICS_MAX).is_some();
    run(context, is_large, || check_topology(context, &update.topology)).await
}

/// Runs work that depends on the size of the group, and so is not part of the request's cost.
async fn run<T>(context: &RequestContext, is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && !context.is_long_work {
        return context.long_work_thread().run_in_steps(lazy(|_| work())).await;
    }
    work()
}

fn refuse(refusal: Refusal) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse {
        error_code: refusal.code,
        error_message: Some(refusal.message),
        ..StreamsGroupHeartbeatResponse::default()
    }
}

fn authorize(
    request: StreamsGroupHeartbeatRequest,
    guard: &Guard<'_>,
) -> Verdict<StreamsGroupHeartbeatRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    Verdict::Refused(StreamsGroupHeartbeatResponse {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        error_message: Some("missing Read permission on the group".to_owned()),
        ..Default::default()
    })
}

/// Checks that the client may describe all topics of a topology.
fn check_topology(context: &RequestContext, topology: &Topology) -> Result<(), Refusal> {
    let permissions = context.permissions();
    let may_describe = |name| permissions.topic(Operation::Describe, name);
    if permissions.is_unlimited() || topology.topics().into_iter().all(may_describe) {
        return Ok(());
    }
    Err(Refusal::new(
        ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        "missing Describe permission on the topics of the topology",
    ))
}

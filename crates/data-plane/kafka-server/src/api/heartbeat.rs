//! Heartbeat (12), versions 0 to 4: keeps a member of a classic group alive and notifies it of
//! rebalances.
//!
//! While the coordinator is loading, heartbeats succeed, as in Kafka. Once loading is complete,
//! every member starts with a full session timeout.

use std::sync::Arc;

use coordinator::api::Heartbeat;
use coordinator_runtime::CoordinatorError;
use kafka_wire::messages::{HeartbeatRequest, HeartbeatResponse};

use super::prelude::*;
use crate::errors;

impl Api for HeartbeatRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Read), "Read on the group");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: HeartbeatRequest) -> HeartbeatResponse {
    let heartbeat = Heartbeat {
        group_id: request.group_id.as_str().into(),
        member_id: request.member_id.into(),
        group_instance_id: request.group_instance_id.map(Into::into),
        generation_id: request.generation_id,
    };
    let error_code = match context.call_coordinator(&request.group_id, heartbeat).await {
        Ok(Ok(())) | Err(CoordinatorError::Loading) => ErrorCode::NONE,
        Ok(Err(error)) => errors::from_group_error(&error),
        Err(error) => errors::from_coordinator_error(error),
    };
    HeartbeatResponse { error_code, ..HeartbeatResponse::default() }
}

fn authorize(request: HeartbeatRequest, guard: &Guard<'_>) -> Verdict<HeartbeatRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
    Verdict::Refused(HeartbeatResponse { error_code, ..Default::default() })
}

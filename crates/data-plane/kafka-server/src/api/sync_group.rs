//! SyncGroup (14), versions 0 to 5: the leader sends the assignments, and each member receives its
//! own.

use std::sync::Arc;

use coordinator::api::SyncGroup;
use kafka_wire::messages::{SyncGroupRequest, SyncGroupResponse};

use super::{prelude::*, shared::groups::copy_from_request};
use crate::errors;

/// First version that contains the protocol type and name (KIP-559).
const PROTOCOL_SINCE: i16 = 5;

/// Maximum total size of all assignments in bytes. They become one record.
const ASSIGNMENTS_BYTES_MAX: usize = 16 << 20;

impl Api for SyncGroupRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Read), "Read on the group");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::WithGroup;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: SyncGroupRequest) -> SyncGroupResponse {
    let reject = |error_code| SyncGroupResponse { error_code, ..SyncGroupResponse::default() };
    let assigned: usize = request.assignments.iter().map(|member| member.assignment.len()).sum();
    if assigned > ASSIGNMENTS_BYTES_MAX {
        return reject(ErrorCode::INVALID_REQUEST);
    }
    let has_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    if context.version() >= PROTOCOL_SINCE && !has_protocol {
        return reject(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    let assignments = request.assignments.into_iter();
    let sync = SyncGroup {
        group_id: request.group_id.as_str().into(),
        member_id: request.member_id.into(),
        group_instance_id: request.group_instance_id.map(Into::into),
        generation_id: request.generation_id,
        protocol_type: request.protocol_type,
        protocol_name: request.protocol_name,
        assignments: assignments
            .map(|member| (member.member_id.into(), copy_from_request(&member.assignment)))
            .collect(),
    };
    match context.call_coordinator(&request.group_id, sync).await {
        Ok(Ok(synced)) => SyncGroupResponse {
            protocol_type: Some(synced.protocol_type),
            protocol_name: Some(synced.protocol_name),
            assignment: synced.assignment,
            ..SyncGroupResponse::default()
        },
        Ok(Err(error)) => reject(errors::from_group_error(&error)),
        Err(error) => reject(errors::from_coordinator_error(error)),
    }
}

fn authorize(request: SyncGroupRequest, guard: &Guard<'_>) -> Verdict<SyncGroupRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
    Verdict::Refused(SyncGroupResponse { error_code, ..Default::default() })
}

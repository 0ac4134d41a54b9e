//! JoinGroup (11), versions 0 to 9: joins the next generation of a classic group.
//!
//! The response is sent when all members have joined, or when the others have been removed after
//! the rebalance timeout.

use std::sync::Arc;

use coordinator::api::{JoinGroup, JoinedGeneration, JoinedMember, Protocol};
use kafka_wire::messages::{JoinGroupRequest, JoinGroupResponse, join_group::JoinGroupResponseMember};
use uuid::Uuid;

use super::{
    prelude::*,
    shared::groups::{NAME_BYTES_MAX, copy_from_request},
};
use crate::errors;

/// First version that contains the rebalance timeout.
const REBALANCE_TIMEOUT_SINCE: i16 = 1;

/// First version in which a new member joins again with the member id from the first response
/// (KIP-394).
const KNOWN_MEMBER_SINCE: i16 = 4;

/// First version in which the protocol name can be null.
const NO_PROTOCOL_SINCE: i16 = 7;

/// First version in which the leader can be instructed to skip the assignment (KIP-814).
const SKIP_ASSIGNMENT_SINCE: i16 = 9;

/// Maximum total size of a member's metadata for all its protocols, in bytes. The metadata of all
/// members becomes one record.
const METADATA_BYTES_MAX: usize = 1 << 20;

/// Maximum number of protocols per member. Typical clients have only a few.
const PROTOCOLS_MAX: usize = 1_000;

impl Api for JoinGroupRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Read), "Read on the group");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::WithGroup;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: JoinGroupRequest) -> JoinGroupResponse {
    let version = context.version();
    let reject = |error_code, member_id| JoinGroupResponse {
        error_code,
        generation_id: -1,
        protocol_name: (version < NO_PROTOCOL_SINCE).then(String::new),
        member_id,
        ..JoinGroupResponse::default()
    };
    if !is_in_bounds(&request) {
        return reject(ErrorCode::INVALID_REQUEST, request.member_id);
    }
    let has_rebalance_timeout = version >= REBALANCE_TIMEOUT_SINCE;
    let join = JoinGroup {
        group_id: request.group_id.as_str().into(),
        member_id: request.member_id.as_str().into(),
        group_instance_id: request.group_instance_id.map(Into::into),
        client_id: context.client_id().to_owned(),
        client_host: context.client_host(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: if has_rebalance_timeout {
            request.rebalance_timeout_ms
        } else {
            request.session_timeout_ms
        },
        protocol_type: request.protocol_type,
        protocols: request
            .protocols
            .into_iter()
            .map(|protocol| Protocol { name: protocol.name, metadata: copy_from_request(&protocol.metadata) })
            .collect(),
        require_known_member_id: version >= KNOWN_MEMBER_SINCE,
        supports_skip_assignment: version >= SKIP_ASSIGNMENT_SINCE,
        fresh_id: Uuid::new_v4(),
    };
    match context.call_coordinator(&request.group_id, join).await {
        Ok(Ok(joined)) => response(joined),
        Ok(Err(refusal)) => {
            reject(errors::from_group_error(&refusal.error), refusal.member_id.as_str().to_owned())
        }
        Err(error) => reject(errors::from_coordinator_error(error), request.member_id),
    }
}

fn is_in_bounds(request: &JoinGroupRequest) -> bool {
    let metadata_bytes: usize = request.protocols.iter().map(|protocol| protocol.metadata.len()).sum();
    let names = request.protocols.iter().map(|protocol| &protocol.name);
    let mut names = names.chain([&request.protocol_type]).chain(&request.group_instance_id);
    metadata_bytes <= METADATA_BYTES_MAX
        && request.protocols.len() <= PROTOCOLS_MAX
        && names.all(|name| name.len() <= NAME_BYTES_MAX)
        && request.member_id.len() <= 4 * NAME_BYTES_MAX
}

fn response(joined: JoinedGeneration) -> JoinGroupResponse {
    let member = |member: JoinedMember| JoinGroupResponseMember {
        member_id: member.member_id.as_str().to_owned(),
        group_instance_id: member.group_instance_id.map(|id| id.as_str().to_owned()),
        metadata: member.metadata,
    };
    JoinGroupResponse {
        generation_id: joined.generation_id,
        protocol_type: Some(joined.protocol_type),
        protocol_name: Some(joined.protocol_name),
        leader: joined.leader.as_str().to_owned(),
        skip_assignment: joined.skip_assignment,
        member_id: joined.member_id.as_str().to_owned(),
        members: joined.members.into_iter().map(member).collect(),
        ..JoinGroupResponse::default()
    }
}

fn authorize(request: JoinGroupRequest, guard: &Guard<'_>) -> Verdict<JoinGroupRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
    Verdict::Refused(JoinGroupResponse { error_code, ..Default::default() })
}

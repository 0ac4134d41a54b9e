//! LeaveGroup (13), versions 0 to 5: members leave a group, or an administrator removes them.

use std::sync::Arc;

use coordinator::{
    GroupError,
    api::{LeaveGroup, LeaveResult, LeavingMember},
};
use kafka_wire::messages::{
    LeaveGroupRequest, LeaveGroupResponse,
    leave_group::{MemberIdentity, MemberResponse},
};

use super::prelude::*;
use crate::errors;

/// First version that can name several members, and can identify static members by instance id.
const SEVERAL_SINCE: i16 = 3;

impl Api for LeaveGroupRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Read), "Read on the group");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let several = context.version() >= SEVERAL_SINCE;
    let identity = |member: MemberIdentity| LeavingMember {
        member_id: member.member_id.into(),
        group_instance_id: member.group_instance_id.map(Into::into),
    };
    let leaving: Vec<LeavingMember> = if several {
        request.members.into_iter().map(identity).collect()
    } else {
        vec![LeavingMember { member_id: request.member_id.into(), group_instance_id: None }]
    };
    let leave = LeaveGroup { group_id: request.group_id.as_str().into(), members: leaving.clone() };
    let respond = |error_code| LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() };
    match context.call_coordinator(&request.group_id, leave).await {
        Ok(Ok(left)) if several => LeaveGroupResponse {
            members: left.into_iter().map(response).collect(),
            ..LeaveGroupResponse::default()
        },
        // A group that does not exist has no members.
        Ok(Err(GroupError::UnknownMemberId)) if several => {
            let unknown = leaving
                .into_iter()
                .map(|member| response(LeaveResult { member, result: Err(GroupError::UnknownMemberId) }));
            LeaveGroupResponse { members: unknown.collect(), ..LeaveGroupResponse::default() }
        }
        Ok(Ok(left)) => respond(left.first().map_or(ErrorCode::NONE, code)),
        Ok(Err(error)) => respond(errors::from_group_error(&error)),
        Err(error) => respond(errors::from_coordinator_error(error)),
    }
}

fn response(left: LeaveResult) -> MemberResponse {
    MemberResponse {
        error_code: code(&left),
        member_id: left.member.member_id.as_str().to_owned(),
        group_instance_id: left.member.group_instance_id.map(|id| id.as_str().to_owned()),
    }
}

fn code(left: &LeaveResult) -> ErrorCode {
    left.result.as_ref().map_or_else(errors::from_group_error, |()| ErrorCode::NONE)
}

fn authorize(request: LeaveGroupRequest, guard: &Guard<'_>) -> Verdict<LeaveGroupRequest> {
    if guard.group(Operation::Read, &request.group_id) {
        return allowed(request);
    }
    let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
    Verdict::Refused(LeaveGroupResponse { error_code, ..Default::default() })
}

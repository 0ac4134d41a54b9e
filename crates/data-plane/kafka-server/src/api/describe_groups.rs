//! DescribeGroups (15), versions 0 to 6: returns classic groups with their members.
//!
//! A group that does not exist has the state `Dead`, without an error before version 6. The same
//! applies to groups that use the consumer protocol; use ConsumerGroupDescribe for those.

use std::sync::Arc;

use coordinator::{
    GroupError, GroupState, GroupType,
    api::{DescribeGroup, GroupDescription, MemberDescription},
};
use kafka_wire::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse,
    describe_groups::{DescribedGroup, DescribedGroupMember},
};

use super::{
    prelude::*,
    shared::operations::{self, if_requested},
};
use crate::{cost::repeats::distinct, errors};

/// First version that returns an error for a group that does not exist (KIP-1043).
const NOT_FOUND_SINCE: i16 = 6;

impl Api for DescribeGroupsRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Describe), "Describe on the group");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let operations = if_requested(request.include_authorized_operations, operations::ON_GROUP);
    let mut groups = Vec::with_capacity(request.groups.len());
    for group_id in request.groups {
        let described =
            context.call_coordinator(&group_id, DescribeGroup { group_id: group_id.as_str().into() }).await;
        let mut group = match described {
            Ok(Ok(group)) if group.group_type == GroupType::Classic => response(group),
            Ok(Ok(_)) => not_found(&context, format!("group {group_id} is not a classic group")),
            Ok(Err(GroupError::GroupIdNotFound)) => {
                not_found(&context, format!("group {group_id} does not exist"))
            }
            Ok(Err(error)) => {
                DescribedGroup { error_code: errors::from_group_error(&error), ..DescribedGroup::default() }
            }
            Err(error) => DescribedGroup {
                error_code: errors::from_coordinator_error(error),
                ..DescribedGroup::default()
            },
        };
        group.group_id = group_id;
        group.authorized_operations = operations;
        // Older versions do not have this field, so it must keep its default.
        if context.version() < OPERATIONS_SINCE {
            group.authorized_operations = operations::NOT_REQUESTED;
        }
        groups.push(group);
    }
    DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }
}

/// First version that returns authorized operations.
const OPERATIONS_SINCE: i16 = 3;

fn not_found(context: &RequestContext, message: String) -> DescribedGroup {
    let is_error = context.version() >= NOT_FOUND_SINCE;
    DescribedGroup {
        error_code: if is_error { ErrorCode::GROUP_ID_NOT_FOUND } else { ErrorCode::NONE },
        error_message: is_error.then_some(message),
        group_state: GroupState::Dead.as_str().to_owned(),
        ..DescribedGroup::default()
    }
}

fn response(group: GroupDescription) -> DescribedGroup {
    let member = |member: MemberDescription| DescribedGroupMember {
        member_id: member.member_id.as_str().to_owned(),
        group_instance_id: member.group_instance_id.map(|id| id.as_str().to_owned()),
        client_id: member.client_id,
        client_host: member.client_host,
        member_metadata: member.metadata,
        member_assignment: member.assignment,
    };
    DescribedGroup {
        group_state: group.state.as_str().to_owned(),
        protocol_type: group.protocol_type,
        protocol_data: group.protocol_name,
        members: group.members.into_iter().map(member).collect(),
        ..DescribedGroup::default()
    }
}

fn authorize(mut request: DescribeGroupsRequest, guard: &Guard<'_>) -> Verdict<DescribeGroupsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.groups.into_iter().partition(|id| guard.group(Operation::Describe, id));
    request.groups = allowed;
    let refused = |group_id| DescribedGroup {
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        group_id,
        ..DescribedGroup::default()
    };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            for group in &mut response.groups {
                guard.limit(&mut group.authorized_operations, ResourceType::Group, &group.group_id);
            }
            response.groups.extend(refused);
        }),
    )
}

fn merge_repeats(request: &mut DescribeGroupsRequest) {
    distinct(&mut request.groups);
}

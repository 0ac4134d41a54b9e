//! ListGroups (16), versions 0 to 5: returns the groups that this broker coordinates. Clients send
//! it to every broker.

use std::sync::Arc;

use common::pool::Class;
use coordinator::{GroupState, GroupType, api};
use kafka_wire::messages::{ListGroupsRequest, ListGroupsResponse, list_groups::ListedGroup};

use super::prelude::*;
use crate::{
    cost::{LONG_WORK_BYTES, repeats::merge},
    errors,
};

impl Api for ListGroupsRequest {
    const PERMISSION: Permission = Permission::new(
        Need::Listing(&Need::AnyOf(&[Need::Cluster(Operation::Describe), Need::Group(Operation::Describe)])),
        "Describe on the cluster or the groups",
    );
    const COST: Cost<Self> = Cost { merge_repeats, state_bytes: |_, _| LONG_WORK_BYTES, ..Cost::DESCRIPTION };
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ListGroupsRequest) -> ListGroupsResponse {
    let states: Vec<_> = request.states_filter.iter().filter_map(|name| GroupState::parse(name)).collect();
    let types: Vec<_> = request.types_filter.iter().filter_map(|name| GroupType::parse(name)).collect();
    // If all names in a filter are unknown, no group matches. Return early, because the resulting
    // empty filter would match all groups.
    if context.requester().class == Class::Guest
        || (states.is_empty() && !request.states_filter.is_empty())
        || (types.is_empty() && !request.types_filter.is_empty())
    {
        return ListGroupsResponse::default();
    }
    match context.server.groups.call_all(context.requester(), &api::ListGroups { states, types }).await {
        Ok(groups) => ListGroupsResponse {
            groups: groups.into_iter().flatten().map(listed_group).collect(),
            ..ListGroupsResponse::default()
        },
        Err(error) => ListGroupsResponse {
            error_code: errors::from_coordinator_error(error),
            ..ListGroupsResponse::default()
        },
    }
}

fn listed_group(group: api::ListedGroup) -> ListedGroup {
    ListedGroup {
        group_id: group.group_id.as_str().to_owned(),
        protocol_type: group.protocol_type,
        group_state: group.state.as_str().to_owned(),
        group_type: group.group_type.as_str().to_owned(),
    }
}

fn authorize(request: ListGroupsRequest, _: &Guard<'_>) -> Verdict<ListGroupsRequest> {
    Verdict::Allowed(
        request,
        Box::new(|response, guard| {
            response.groups.retain(|group| guard.permissions().sees_group(&group.group_id))
        }),
    )
}

fn merge_repeats(request: &mut ListGroupsRequest) {
    for filter in [&mut request.states_filter, &mut request.types_filter] {
        merge(filter, |name| name.to_ascii_lowercase(), |_, _| {});
    }
}

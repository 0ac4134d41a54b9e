//! ListGroups (16), versions 0 to 5: returns the groups that this broker coordinates. Clients send
//! it to every broker.

use std::sync::Arc;

use common::pool::Class;
use coordinator::{GroupState, GroupType, api};
use kafka_wire::messages::{ListGroupsRequest, ListGroupsResponse, list_groups::ListedGroup};

use super::shared::RequestContext;
use crate::errors;

pub(super) async fn handle(context: Arc<RequestContext>, request: ListGroupsRequest) -> ListGroupsResponse {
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

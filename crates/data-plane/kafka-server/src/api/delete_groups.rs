//! DeleteGroups (42), versions 0 to 2: deletes empty groups and their offsets.
//!
//! A share group's states are deleted before the group itself, because the group holds the list of
//! these states. After a failure, the request can therefore be retried.

use std::sync::Arc;

use coordinator::api::DeleteGroup;
use kafka_wire::{
    ErrorCode,
    messages::{DeleteGroupsRequest, DeleteGroupsResponse, delete_groups::DeletableGroupResult},
};
use share_manager::OWNER_TIMEOUT;

use super::shared::RequestContext;
use crate::errors;

pub(super) async fn handle(
    context: Arc<RequestContext>,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let audited = context.audit(format_args!("group {group_id}"));
        if let Err(error_code) = delete_share_states(&context, &group_id).await {
            audited.finish(error_code);
            results.push(DeletableGroupResult { group_id, error_code });
            continue;
        }
        let error_code = match context
            .call_coordinator(&group_id, DeleteGroup { group_id: group_id.as_str().into() })
            .await
        {
            Ok(Ok(())) => ErrorCode::NONE,
            Ok(Err(error)) => errors::from_group_error(&error),
            Err(error) => errors::from_coordinator_error(error),
        };
        audited.finish(error_code);
        results.push(DeletableGroupResult { group_id, error_code });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

/// Deletes the states of a share group. Does nothing for other groups.
async fn delete_share_states(context: &RequestContext, group_id: &str) -> Result<(), ErrorCode> {
    let group = match context.empty_share_group(group_id).await {
        Ok(group) => group,
        Err((ErrorCode::GROUP_ID_NOT_FOUND, _)) => return Ok(()),
        Err((code, _)) => return Err(code),
    };
    let deadline = context.arrived + OWNER_TIMEOUT;
    context
        .server
        .shares
        .check_no_pending_letters(group_id, &group.topics, deadline)
        .await
        .map_err(|(code, _)| code)?;
    context.server.shares.delete_share_states(group_id, &group.topics, deadline).await
}

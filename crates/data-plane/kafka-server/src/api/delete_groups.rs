//! DeleteGroups (42), versions 0 to 3: deletes empty groups and their offsets.
//!
//! A share group's states are deleted before the group itself, because the group holds the list of
//! these states. After a failure, the request can therefore be retried.

use std::sync::Arc;

use coordinator::api::DeleteGroup;
use kafka_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse, delete_groups::DeletableGroupResult};
use shares::OWNER_TIMEOUT;

use super::prelude::*;
use crate::{cost::repeats::distinct, errors};

impl Api for DeleteGroupsRequest {
    const PERMISSION: Permission = Permission::new(Need::Group(Operation::Delete), "Delete on the groups");
    const COST: Cost<Self> = Cost { merge_repeats, ..Cost::SMALL_ITEMS };
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let audited = context.audit(format_args!("group {group_id}"));
        let (error_code, message) = delete(&context, &group_id).await.err().unzip();
        let error_code = error_code.unwrap_or(ErrorCode::NONE);
        audited.finish(error_code);
        results.push(DeletableGroupResult { group_id, error_code, error_message: message.flatten() });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

async fn delete(context: &RequestContext, group_id: &str) -> Result<(), (ErrorCode, Option<String>)> {
    delete_share_states(context, group_id).await.map_err(|(code, message)| (code, Some(message)))?;
    match context.call_coordinator(group_id, DeleteGroup { group_id: group_id.into() }).await {
        // As in Kafka, a group that has members or does not exist gets only a code.
        Ok(deleted) => deleted.map_err(|error| match errors::from_group_error(&error) {
            code @ (ErrorCode::NON_EMPTY_GROUP | ErrorCode::GROUP_ID_NOT_FOUND) => (code, None),
            code => (code, Some(error.to_string())),
        }),
        Err(error) => {
            let message = error.to_string();
            Err((errors::from_coordinator_error(error), Some(message)))
        }
    }
}

/// Deletes the states of a share group. Does nothing for other groups.
async fn delete_share_states(context: &RequestContext, group_id: &str) -> Result<(), (ErrorCode, String)> {
    let group = match context.empty_share_group(group_id).await {
        Ok(group) => group,
        Err((ErrorCode::GROUP_ID_NOT_FOUND, _)) => return Ok(()),
        Err((code, message)) => return Err((code, message.unwrap_or_else(|| code.to_string()))),
    };
    let deadline = context.arrived + OWNER_TIMEOUT;
    let shares = &context.server.shares;
    shares.check_no_pending_letters(group_id, &group.topics, deadline).await?;
    let deleted = shares.delete_share_states(group_id, &group.topics, deadline).await;
    deleted.map_err(|code| (code, "the state of the group's partitions was not deleted; retry".to_owned()))
}

fn authorize(mut request: DeleteGroupsRequest, guard: &Guard<'_>) -> Verdict<DeleteGroupsRequest> {
    let (allowed, denied): (Vec<_>, Vec<_>) =
        request.groups_names.into_iter().partition(|id| guard.group(Operation::Delete, id));
    request.groups_names = allowed;
    let refused = |group_id| DeletableGroupResult {
        group_id,
        error_code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        error_message: Some("missing Delete permission on the group".to_owned()),
    };
    let refused: Vec<_> = denied.into_iter().map(refused).collect();
    Verdict::Allowed(request, Box::new(|response, _| response.results.extend(refused)))
}

fn merge_repeats(request: &mut DeleteGroupsRequest) {
    distinct(&mut request.groups_names);
}

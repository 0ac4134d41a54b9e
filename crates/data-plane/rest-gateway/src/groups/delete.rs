//! `DELETE /api/v1/groups/{group}`: deletes an empty group and its offsets.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, request::Parts},
    response::{IntoResponse, Response},
};
use coordinator::{GroupState, api::DeleteGroup};
use http_api::{ErrorCode, Problem, paths};
use http_server::{NoQueryParams, PathParams, ProblemResponse};
use tokio::time::Instant;

use super::{
    requests,
    shared_offsets::{OWNER_TIMEOUT, check_no_pending_letters, load_share_group},
};
use crate::{context::Context, forward::CoordinatorRequest};

/// Delete a group
#[utoipa::path(
    delete,
    path = paths::GROUP,
    tag = "groups",
    operation_id = "deleteGroup",
    params(("group" = String, Path, description = "The group's id")),
    responses(
        (status = 204, description = "The group was deleted"),
        (status = 404, description = "The group does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The group has members or pending dead letters", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The coordinator is not available; nothing was changed", body = Problem, content_type = "application/problem+json"),
        (status = 504, description = "The coordinator failed; the group may or may not have been deleted", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn delete(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    received: Parts,
) -> Result<Response, ProblemResponse> {
    let coordinator_request =
        CoordinatorRequest::for_group(&context, &group_id, &received).non_idempotent(true);
    let local = || async {
        delete_at_coordinator(&context, &group_id).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    };
    Ok(coordinator_request.run(local).await?)
}

/// Deletes a group that this broker coordinates.
///
/// # Errors
/// Returns GROUP_NOT_EMPTY if it has members.
pub(super) async fn delete_at_coordinator(context: &Context, group_id: &str) -> Result<(), Problem> {
    delete_states(context, group_id).await?;
    requests::change_group(context, group_id, DeleteGroup { group_id: group_id.into() }).await
}

/// Deletes a share group's partition states before the group itself, which holds the list of them.
/// The request can therefore be retried after a failure. Does nothing for other groups.
async fn delete_states(context: &Context, group_id: &str) -> Result<(), Problem> {
    let group = match load_share_group(context, group_id).await {
        Ok(group) if group.state != GroupState::Empty => return Err(requests::not_empty(group_id)),
        Ok(group) => group,
        Err(problem) if problem.code == ErrorCode::UnknownGroup => return Ok(()),
        Err(problem) => return Err(problem),
    };
    let deadline = Instant::now() + OWNER_TIMEOUT;
    check_no_pending_letters(context, group_id, &group.topics, deadline).await?;
    context.shares.delete_share_states(group_id, &group.topics, deadline).await.map_err(|code| {
        let detail = format!("cannot delete the offsets of group `{group_id}`: {code}");
        Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
    })
}

//! `POST /api/v1/groups/{group}/redrive`: sends dead letters back to their original topics.

use std::sync::Arc;

use auth::Permissions;
use axum::{Json, extract::State, http::request::Parts};
use http_api::{
    ErrorCode, Problem,
    dead_letters::{RedriveRequest, RedriveResponse},
};
use http_server::{AuditNote, JsonBody, NoQueryParams, PathParams, ProblemResponse};
use shares::RedriveOutcome;

use super::sender::sender_of;
use crate::context::Context;

/// Handles `REDRIVE_DEAD_LETTERS`.
pub(crate) async fn redrive(
    State(context): State<Arc<Context>>,
    PathParams(group_id): PathParams<String>,
    _: NoQueryParams,
    permissions: Permissions,
    received: Parts,
    audit: AuditNote,
    JsonBody(request): JsonBody<RedriveRequest>,
) -> Result<Json<RedriveResponse>, ProblemResponse> {
    audit.omit_if(request.dry_run);
    let sender = sender_of(&context, group_id, permissions, &received);
    let response = match sender.redrive(&request).await? {
        RedriveOutcome::Unchanged(response) => response,
        RedriveOutcome::Sent(response) => {
            audit.confirm();
            require_complete(response)?
        }
    };
    Ok(Json(response))
}

/// Fails if dead letters remain, because many scripts check only the status.
fn require_complete(response: RedriveResponse) -> Result<RedriveResponse, Problem> {
    let failed = response.dead_letters.iter().filter(|letter| letter.problem.is_some()).count();
    if failed == 0 && response.unreadable.is_empty() {
        return Ok(response);
    }
    let sent = response.dead_letters.len() - failed;
    let unreadable = response.unreadable.iter().map(|letters| letters.count).fold(0, i64::saturating_add);
    let detail = format!(
        "some dead letters remain ({sent} sent, {failed} failed, {unreadable} unreadable); remove the causes \
         in `deadLetters` and `unreadable`, then repeat the request"
    );
    let mut problem = Problem::new(ErrorCode::RedriveIncomplete, detail);
    if let Ok(serde_json::Value::Object(members)) = serde_json::to_value(response) {
        problem.fields.extend(members);
    }
    Err(problem)
}

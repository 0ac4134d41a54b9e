//! `POST /api/v1/audit`: appends entries from other nodes to the audit log.

use std::sync::Arc;

use auth::ClientSession;
use axum::{Extension, Json, extract::State};
use http_api::{
    ErrorCode, Problem,
    audit::{AppendAuditRequest, AppendAuditResponse},
};
use http_server::{JsonBody, ProblemResponse};

use super::context::Context;

/// Append entries to the audit log
///
/// Only nodes can send entries, and only to the broker that leads the log.
#[utoipa::path(
    post,
    path = http_api::paths::AUDIT,
    tag = "storage",
    operation_id = "appendAudit",
    request_body = AppendAuditRequest,
    responses(
        (status = 200, description = "The entries are in the log", body = AppendAuditResponse),
        (status = 400, description = "Invalid request", body = Problem, content_type = "application/problem+json"),
        (status = 403, description = "The sender is not a node", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "Another broker leads the log, or it is not available", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(super) async fn append(
    State(context): State<Arc<Context>>,
    Extension(session): Extension<Arc<ClientSession>>,
    JsonBody(request): JsonBody<AppendAuditRequest>,
) -> Result<Json<AppendAuditResponse>, ProblemResponse> {
    // This check applies even when missing permissions are only reported, not enforced.
    if session.node().is_none() {
        let detail = "only nodes can write to the audit log; their certificates identify them";
        return Err(ProblemResponse::because(ErrorCode::PermissionDenied, detail));
    }
    let written = request.entries.len();
    if context.audit.append(request.entries).await {
        return Ok(Json(AppendAuditResponse { written }));
    }
    let detail = "this broker does not lead the audit log, or too few replicas are in sync";
    Err(ProblemResponse::because(ErrorCode::LeaderNotAvailable, detail))
}

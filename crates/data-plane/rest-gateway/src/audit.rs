//! `POST /api/v1/audit`: appends entries from other nodes to the audit log.

use std::sync::Arc;

use auth::ClientSession;
use axum::{Extension, Json, extract::State};
use http_api::{
    ErrorCode,
    audit::{AppendAuditRequest, AppendAuditResponse},
};
use http_server::{JsonBody, ProblemResponse};

use super::context::Context;

/// Handles `APPEND_AUDIT`.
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

//! `POST /api/v1/storage/metadata`: notifications about a new controller or new metadata.

use std::sync::Arc;

use axum::{Json, extract::State};
use http_api::{ErrorCode, MetadataPush, Problem, PushAck};
use http_server::{JsonBody, ProblemResponse};

use super::context::Context;

/// Receive a notification from the controller
///
/// If the term or version is older than one the broker has seen, the response is `applied: false`
/// and nothing changes.
#[utoipa::path(
    post,
    path = http_api::paths::STORAGE_METADATA,
    tag = "storage",
    operation_id = "pushMetadata",
    request_body = MetadataPush,
    responses(
        (status = 200, description = "Accepted; `applied` is true if the term or version is new", body = PushAck),
        (status = 400, description = "Invalid request", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "Body too large", body = Problem, content_type = "application/problem+json"),
        (status = 421, description = "Wrong cluster", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub(super) async fn push(
    State(context): State<Arc<Context>>,
    JsonBody(push): JsonBody<MetadataPush>,
) -> Result<Json<PushAck>, ProblemResponse> {
    let is_url = push.controller_url.strip_prefix("http://").is_some_and(|rest| {
        !rest.is_empty() && rest.len() <= 512 && rest.bytes().all(|byte| byte.is_ascii_graphic())
    });
    if !is_url {
        let detail = "`controllerUrl` must be an http:// URL with at most 512 characters";
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "controllerUrl").into());
    }
    let applied = context.link.push(&push);
    Ok(Json(PushAck { success: true, broker_id: context.broker_id, applied }))
}

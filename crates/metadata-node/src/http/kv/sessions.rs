//! Sessions, whose keys are deleted when the client stops renewing them.

use axum::{Json, http::StatusCode};
use common::SessionId;
use http_api::{
    Problem,
    kv::{SessionInfo, StartSessionRequest},
    paths,
};
use http_server::JsonBody;
use metadata_core::kv::{KvCommand, KvOutcome, KvRejection};
use uuid::Uuid;

use super::client::{KvClient, unexpected_outcome};
use crate::http::{
    params::{NoQueryParams, PathParams},
    problem_response::{ApiResult, ProblemResponse},
    responses::{KvWriteProblems, ReadProblems},
};

/// Start a session
///
/// Keys can be attached to the session and are deleted when it ends. The session ends if it is not
/// renewed within `ttlMs`.
#[utoipa::path(
    post, operation_id = "startSession", path = paths::KV_SESSIONS, tag = "key-value store",
    request_body = StartSessionRequest,
    responses((status = 201, body = SessionInfo), ReadProblems, KvWriteProblems)
)]
pub(crate) async fn start_session(
    client: KvClient,
    _: NoQueryParams,
    JsonBody(request): JsonBody<StartSessionRequest>,
) -> ApiResult<(StatusCode, Json<SessionInfo>)> {
    let StartSessionRequest { ttl_ms } = request;
    let session = SessionId(Uuid::new_v4());
    match client.change(KvCommand::StartSession { session, ttl_ms }).await? {
        (KvOutcome::SessionStarted { session }, _) => {
            Ok((StatusCode::CREATED, Json(SessionInfo { session, ttl_ms })))
        }
        _ => Err(unexpected_outcome()),
    }
}

/// Renew a session
///
/// Restarts the session's time to live. Renewals are not persisted, so they are cheap.
#[utoipa::path(
    post, operation_id = "renewSession", path = paths::KV_SESSION, tag = "key-value store",
    params(("session" = SessionId, Path)),
    responses((status = 200, body = SessionInfo), ReadProblems, KvWriteProblems)
)]
pub(crate) async fn renew_session(
    client: KvClient,
    PathParams(session): PathParams<SessionId>,
    _: NoQueryParams,
) -> ApiResult<Json<SessionInfo>> {
    let ttl_ms = client.renew(session).await?;
    let ttl_ms = ttl_ms.ok_or_else(|| -> ProblemResponse {
        Problem::from(KvRejection::UnknownSession { session }).into()
    })?;
    Ok(Json(SessionInfo { session, ttl_ms }))
}

/// End a session
///
/// The session's keys are deleted atomically with it.
#[utoipa::path(
    delete, operation_id = "endSession", path = paths::KV_SESSION, tag = "key-value store",
    params(("session" = SessionId, Path)),
    responses((status = 204, description = "The session has ended"), ReadProblems, KvWriteProblems)
)]
pub(crate) async fn end_session(
    client: KvClient,
    PathParams(session): PathParams<SessionId>,
    _: NoQueryParams,
) -> ApiResult<StatusCode> {
    client.change(KvCommand::EndSession { session }).await?;
    Ok(StatusCode::NO_CONTENT)
}

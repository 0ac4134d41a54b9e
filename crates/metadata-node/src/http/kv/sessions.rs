//! Sessions, whose keys are deleted when the client stops renewing them.

use axum::{Json, http::StatusCode};
use common::SessionId;
use http_api::{
    Problem,
    kv::{SessionInfo, StartSessionRequest},
};
use http_server::JsonBody;
use metadata_core::kv::{KvCommand, KvOutcome, KvRejection};
use uuid::Uuid;

use super::client::{KvClient, unexpected_outcome};
use crate::http::{
    params::{NoQueryParams, PathParams},
    problem_response::{ApiResult, ProblemResponse},
};

/// Handles `START_SESSION`.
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

/// Handles `RENEW_SESSION`.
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

/// Handles `END_SESSION`.
pub(crate) async fn end_session(
    client: KvClient,
    PathParams(session): PathParams<SessionId>,
    _: NoQueryParams,
) -> ApiResult<StatusCode> {
    client.change(KvCommand::EndSession { session }).await?;
    Ok(StatusCode::NO_CONTENT)
}

//! `POST /api/v1/metadata/suspicions`.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use http_api::suspicions::{Reporter, SuspicionRequest, SuspicionResponse};
use http_server::JsonBody;

use super::{api::Api, brokers::unknown_broker, problem_response::ApiResult, proposer::RequireLeader};

/// The maximum logged length of each string in a report.
const REASON_CHARS_MAX: usize = 200;

/// Handles `SUSPECT_BROKER`.
pub(super) async fn post(
    State(api): State<Arc<Api>>,
    _leader: RequireLeader,
    JsonBody(request): JsonBody<SuspicionRequest>,
) -> ApiResult<(StatusCode, Json<SuspicionResponse>)> {
    let id = request.suspect;
    // Any client can send reports, so the logged strings are truncated.
    let reason: String = request.reason.chars().take(REASON_CHARS_MAX).collect();
    let reporter: String = match &request.reporter {
        Reporter::Broker(id) => id.to_string(),
        Reporter::Name(name) => name.chars().take(REASON_CHARS_MAX).collect(),
    };
    let suspect = api.consensus.read(|state| state.broker(id).cloned()).ok_or_else(|| unknown_broker(id))?;
    let checking = api.controller.request_check(&suspect);
    tracing::info!(
        event = "broker.suspected", broker = %id, ?reporter, ?reason, checking,
        "a broker was reported as dead"
    );
    Ok((StatusCode::ACCEPTED, Json(SuspicionResponse { checking })))
}

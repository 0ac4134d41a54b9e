//! `GET /api/v1/logs`: the recent log lines of this broker.

use std::sync::Arc;

use axum::Json;
use http_api::logs::{LogLine, LogsQuery};
use http_server::{ProblemResponse, QueryParams};

/// Handles `GET_BROKER_LOGS`.
pub(super) async fn list(
    QueryParams(query): QueryParams<LogsQuery>,
) -> Result<Json<Vec<Arc<LogLine>>>, ProblemResponse> {
    Ok(Json(runtime::recent_logs::select(&query)?))
}

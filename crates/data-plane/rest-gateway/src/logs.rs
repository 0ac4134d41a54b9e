//! `GET /api/v1/logs`: the recent log lines of this broker.

use std::sync::Arc;

use axum::Json;
use http_api::logs::{LogLine, LogsQuery};
use http_server::{ProblemResponse, QueryParams};

/// Get the recent log lines of this broker
///
/// Returns the newest lines that match the query, oldest first. The broker keeps up to 10,000 lines
/// in memory.
#[utoipa::path(
    get,
    path = http_api::paths::LOGS,
    tag = "health",
    operation_id = "logs",
    params(LogsQuery),
    responses((status = 200, description = "The log lines", body = Vec<LogLine>)),
)]
pub(super) async fn list(
    QueryParams(query): QueryParams<LogsQuery>,
) -> Result<Json<Vec<Arc<LogLine>>>, ProblemResponse> {
    Ok(Json(runtime::recent_logs::select(&query)?))
}

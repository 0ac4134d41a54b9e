//! `GET /api/v1/logs`: the recent log lines of this node.

use std::sync::Arc;

use axum::Json;
use http_api::{
    logs::{LogLine, LogsQuery},
    paths,
};

use super::{params::QueryParams, problem_response::ApiResult, responses::ReadProblems};

/// Get the recent log lines of this node
///
/// Returns the newest lines that match the query, oldest first. The node keeps up to 10,000 lines
/// in memory. Brokers serve their own lines at the same path.
#[utoipa::path(
    get, operation_id = "getLogs", path = paths::LOGS, tag = "health", params(LogsQuery),
    responses((status = 200, body = Vec<LogLine>), ReadProblems)
)]
pub(super) async fn get(QueryParams(query): QueryParams<LogsQuery>) -> ApiResult<Json<Vec<Arc<LogLine>>>> {
    Ok(Json(runtime::recent_logs::select(&query)?))
}

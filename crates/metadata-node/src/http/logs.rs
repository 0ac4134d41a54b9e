//! `GET /api/v1/logs`: the recent log lines of this node.

use std::sync::Arc;

use axum::Json;
use http_api::logs::{LogLine, LogsQuery};

use super::{params::QueryParams, problem_response::ApiResult};

/// Handles `GET_LOGS`.
pub(super) async fn get(QueryParams(query): QueryParams<LogsQuery>) -> ApiResult<Json<Vec<Arc<LogLine>>>> {
    Ok(Json(runtime::recent_logs::select(&query)?))
}

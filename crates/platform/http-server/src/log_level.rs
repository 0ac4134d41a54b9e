//! `/api/v1/log-level`: shows the log level of this process, or sets it for a limited time.

use std::time::Duration;

use axum::{Json, extract::State};
use http_api::{
    ErrorCode, Problem,
    logs::{LOG_LEVEL_MS_MAX, LogLevelStatus, SetLogLevelRequest},
    routes,
};
use runtime::{Tasks, log_levels::LogLevels};

use super::{AuditNote, Endpoint, JsonBody, ProblemResponse, endpoint};

/// Returns the routes `GET_LOG_LEVEL` and `SET_LOG_LEVEL`.
pub fn log_level_endpoints<S: Clone + Send + Sync + 'static>(tasks: &Tasks) -> [Endpoint<S>; 2] {
    [endpoint(&routes::GET_LOG_LEVEL, get), endpoint(&routes::SET_LOG_LEVEL, set).with_state(tasks.clone())]
}

async fn get() -> Result<Json<LogLevelStatus>, ProblemResponse> {
    let levels = LogLevels::of_process().ok_or_else(no_loggers)?;
    Ok(Json(levels.status()))
}

async fn set(
    State(tasks): State<Tasks>,
    note: AuditNote,
    JsonBody(SetLogLevelRequest { level, duration_ms }): JsonBody<SetLogLevelRequest>,
) -> Result<Json<LogLevelStatus>, ProblemResponse> {
    if duration_ms > LOG_LEVEL_MS_MAX {
        let detail = format!("`durationMs` is {duration_ms}; the maximum is {LOG_LEVEL_MS_MAX}");
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).into());
    }
    let levels = LogLevels::of_process().ok_or_else(no_loggers)?;
    levels.set_root_for(level, Duration::from_millis(duration_ms), &tasks);
    let status = levels.status();
    note.add("level", format_args!("{} for {duration_ms} ms", status.filter));
    Ok(Json(status))
}

fn no_loggers() -> Problem {
    Problem::new(ErrorCode::NotFound, "this process has no loggers")
}

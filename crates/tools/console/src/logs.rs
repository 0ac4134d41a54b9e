//! `GET /api/v1/logs`: the latest log lines of all processes. The console started by `dmq up` reads
//! the log files, which also cover processes that have exited.

mod processes;

use std::{io, iter, path::Path, sync::Arc};

use axum::{
    Json,
    extract::State,
    response::{IntoResponse as _, Response},
};
use chrono::DateTime;
use http_api::{
    ErrorCode, Problem,
    logs::{LOGS_LIMIT_MAX, LogLevel, LogLine, LogsQuery},
};
use http_server::{ProblemResponse, QueryParams};
use itertools::Itertools as _;
use local_cluster::log_files::{LogReader, list_processes, log_path};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::{Console, login::Caller};

/// How many bytes to read from the end of each file.
const END_BYTES: u64 = 1 << 20;

/// Maximum number of lines in a response.
const LINES_MAX: u32 = 500;

/// Query parameters of `GET /api/v1/logs`.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LogQuery {
    /// Return only lines from this process.
    process: Option<String>,
    /// Return only lines at this level or a more severe one.
    #[serde(default)]
    #[param(inline)]
    level: LogLevel,
    /// Return only lines that contain this text. Ignores case.
    #[serde(default, with = "crate::search_text")]
    text: String,
    /// Return only lines up to this time, such as `2026-12-01T10:00:00Z`.
    until: Option<String>,
}

/// The response.
#[derive(Debug, Default, Serialize)]
struct Logs {
    /// The processes that have a log.
    processes: Vec<String>,
    /// The processes that did not return their lines.
    missing: Vec<String>,
    /// The lines, newest first.
    lines: Vec<ProcessLine>,
}

/// A log line and the process that wrote it.
#[derive(Debug, Serialize)]
struct ProcessLine {
    process: String,
    #[serde(flatten)]
    line: LogLine,
}

/// `GET /api/v1/logs`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<LogQuery>,
    Caller { login, .. }: Caller,
) -> Result<Response, ProblemResponse> {
    let recent = query.for_process()?;
    let Some(directory) = console.logs.clone() else {
        let logs = processes::read(&console, &login, &query, &recent).await?;
        return Ok(Json(logs).into_response());
    };
    let logs = runtime::blocking::run(move || read(&directory, &query, &recent)).await.map_err(|error| {
        Problem::new(ErrorCode::StorageUnavailable, format!("the logs cannot be read: {error}"))
    })?;
    Ok(Json(logs).into_response())
}

impl LogQuery {
    /// Builds the query to send to each process. Processes do not support text search.
    ///
    /// # Errors
    /// Returns `INVALID_PARAMETER` if `until` is not a time.
    fn for_process(&self) -> Result<LogsQuery, Problem> {
        let until = self.until.as_deref().map(DateTime::parse_from_rfc3339).transpose().map_err(|error| {
            let detail = format!("query: until is not a time such as 2026-12-01T10:00:00Z: {error}");
            Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "until")
        })?;
        // `to` is exclusive, so add 1 ms.
        let to = until.map(|until| u64::try_from(until.timestamp_millis().saturating_add(1)).unwrap_or(0));
        let limit = if self.text.is_empty() { LINES_MAX } else { LOGS_LIMIT_MAX };
        Ok(LogsQuery { level: self.level, event: None, from: None, to, limit: Some(limit) })
    }

    fn has_text(&self, line: &LogLine) -> bool {
        self.text.is_empty() || line.text().to_lowercase().contains(&self.text.to_lowercase())
    }
}

impl Logs {
    /// Adds the lines of a process by time, and keeps the newest lines to bound memory. `lines`
    /// start with the newest. They keep their order, even if the clock of the process was set back.
    fn add(&mut self, lines: impl IntoIterator<Item = ProcessLine>) {
        let known = std::mem::take(&mut self.lines).into_iter();
        let merged = known.merge_by(lines, |one, other| one.line.time >= other.line.time);
        self.lines = merged.take(LINES_MAX as usize).collect();
    }
}

fn read(directory: &Path, query: &LogQuery, recent: &LogsQuery) -> io::Result<Logs> {
    let processes = list_processes(directory)?;
    let mut logs = Logs::default();
    for process in processes.iter().filter(|it| query.process.as_ref().is_none_or(|wanted| wanted == *it)) {
        let mut reader = LogReader::open(&log_path(directory, process), END_BYTES)?;
        let lines: Vec<LogLine> = iter::from_fn(|| reader.next_line().transpose()).try_collect()?;
        let selected = lines.into_iter().rev().filter(|line| recent.selects(line) && query.has_text(line));
        logs.add(selected.map(|line| ProcessLine { process: process.clone(), line }));
    }
    Ok(Logs { processes, ..logs })
}

#[cfg(test)]
mod tests {
    use local_cluster::log_files::parse_line;

    use super::*;

    #[test]
    fn the_lines_of_a_process_keep_their_order_if_its_clock_goes_backwards() {
        let line = |second: u32| ProcessLine {
            process: String::new(),
            line: parse_line(&format!("2026-12-01T10:00:0{second}Z  INFO a: {second}")).unwrap(),
        };
        let mut logs = Logs::default();
        logs.add([3, 4, 1].map(line));
        logs.add([5, 2].map(line));
        let messages: Vec<&str> = logs.lines.iter().map(|one| one.line.message.as_str()).collect();
        assert_eq!(messages, ["5", "3", "4", "2", "1"]);
    }

    #[test]
    fn the_newest_selected_lines_come_first() {
        let directory = std::env::temp_dir().join(format!("dmq-logs-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir(&directory).unwrap();
        let write = |name: &str, text: &str| std::fs::write(directory.join(name), text).unwrap();
        write("broker-101.log", "2026-12-01T10:00:00Z  INFO a: one\n2026-12-01T10:00:02Z ERROR a: Three\n");
        write("metadata-1.log", "2026-12-01T10:00:01Z  WARN b: two\n");
        write("other.txt", "2026-12-01T10:00:01Z  WARN c: four\n");
        let texts = |query: LogQuery| {
            let logs = read(&directory, &query, &query.for_process().unwrap()).unwrap();
            assert_eq!(logs.processes, ["broker-101", "metadata-1"]);
            logs.lines.iter().map(|line| line.line.text()).collect::<Vec<_>>()
        };
        assert_eq!(texts(LogQuery::default()), ["a: Three", "b: two", "a: one"]);
        assert_eq!(texts(LogQuery { level: LogLevel::Warn, ..LogQuery::default() }), ["a: Three", "b: two"]);
        assert_eq!(texts(LogQuery { text: "three".to_owned(), ..LogQuery::default() }), ["a: Three"]);
        let until = Some("2026-12-01T10:00:01Z".to_owned());
        assert_eq!(texts(LogQuery { until, ..LogQuery::default() }), ["b: two", "a: one"]);
        let process = Some("metadata-1".to_owned());
        assert_eq!(texts(LogQuery { process, ..LogQuery::default() }), ["b: two"]);
        std::fs::remove_dir_all(&directory).unwrap();
    }
}

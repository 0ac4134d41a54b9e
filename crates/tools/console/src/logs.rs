//! `GET /api/v1/logs`: the latest log lines of all processes. The console started by `dmq up` reads
//! the log files, which also cover processes that have exited.

mod processes;

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    path::Path,
    sync::Arc,
};

use axum::{
    Json,
    extract::State,
    http::HeaderMap,
    response::{IntoResponse as _, Response},
};
use chrono::DateTime;
use http_api::{
    ErrorCode, Problem,
    logs::{LOGS_LIMIT_MAX, LogLevel, LogLine, LogsQuery},
};
use http_server::{ProblemResponse, QueryParams};
use itertools::Itertools as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Console;

/// How many bytes to read from the end of each file.
const END_BYTES: u64 = 1 << 20;

/// Maximum number of lines in a response.
const LINES_MAX: u32 = 500;

/// Query parameters of `GET /api/v1/logs`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct LogQuery {
    /// Return only lines from this process.
    process: Option<String>,
    /// Return only lines at this level or a more severe one.
    #[serde(default)]
    level: LogLevel,
    /// Return only lines that contain this text. Ignores case.
    #[serde(default)]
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
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let recent = query.for_process()?;
    let Some(directory) = console.logs.clone() else {
        let logs = processes::read(&console, &request_headers, &query, &recent).await?;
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
    let mut logs = Logs::default();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        let process = path.file_stem().and_then(|name| name.to_str()).filter(|_| is_log);
        let Some(process) = process else { continue };
        logs.processes.push(process.to_owned());
        if query.process.as_deref().is_none_or(|wanted| wanted == process) {
            let lines = parse(&read_end(&path)?).into_iter().rev();
            let selected = lines.filter(|line| recent.selects(line) && query.has_text(line));
            logs.add(selected.map(|line| ProcessLine { process: process.to_owned(), line }));
        }
    }
    logs.processes.sort();
    Ok(logs)
}

/// Returns the last complete lines of a file.
fn read_end(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let start = file.metadata()?.len().saturating_sub(END_BYTES);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(END_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let complete = if start == 0 { &*text } else { text.split_once('\n').map_or("", |(_, rest)| rest) };
    Ok(complete.to_owned())
}

/// Parses lines in either format. A line without a timestamp continues the previous line.
fn parse(text: &str) -> Vec<LogLine> {
    let mut lines: Vec<LogLine> = Vec::new();
    for text in text.lines() {
        if let Some(line) = parse_text(text).or_else(|| parse_json(text)) {
            lines.push(line);
        } else if let Some(last) = lines.last_mut() {
            last.message.push('\n');
            last.message.push_str(text);
        }
    }
    lines
}

/// Parses `2026-12-01T10:00:00.123456Z  INFO broker: started event="up"`. The fields stay in the
/// message, because no delimiter separates them from it.
fn parse_text(line: &str) -> Option<LogLine> {
    let (time, rest) = line.split_once(' ')?;
    let (level, text) = rest.trim_start().split_once(' ')?;
    let is_target = |text: &str| text.chars().all(|char| char.is_ascii_alphanumeric() || "_:".contains(char));
    let (target, message) =
        text.split_once(": ").filter(|(target, _)| is_target(target)).unwrap_or(("", text));
    Some(LogLine {
        time: parse_time(time)?,
        level: level_of(level)?,
        target: target.to_owned(),
        event: None,
        message: message.to_owned(),
        fields: BTreeMap::new(),
    })
}

/// Parses `{"timestamp":"2026-12-01T10:00:00.123456Z","level":"INFO","message":"started",...}`.
fn parse_json(line: &str) -> Option<LogLine> {
    let mut fields: BTreeMap<String, Value> = serde_json::from_str(line).ok()?;
    let mut take = |name: &str| match fields.remove(name) {
        Some(Value::String(text)) => Some(text),
        _ => None,
    };
    let (time, level) = (parse_time(&take("timestamp")?)?, level_of(&take("level")?)?);
    let (target, message) = (take("target").unwrap_or_default(), take("message").unwrap_or_default());
    let event = take("event");
    Some(LogLine { time, level, target, event, message, fields })
}

/// Returns the time in Unix milliseconds.
fn parse_time(text: &str) -> Option<u64> {
    u64::try_from(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis()).ok()
}

fn level_of(name: &str) -> Option<LogLevel> {
    match name {
        "ERROR" => Some(LogLevel::Error),
        "WARN" => Some(LogLevel::Warn),
        "INFO" => Some(LogLevel::Info),
        "DEBUG" => Some(LogLevel::Debug),
        "TRACE" => Some(LogLevel::Trace),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_are_parsed() {
        let text = "incomplete\n\
                    2026-12-01T10:00:00.123456Z  WARN broker: slow disk event=\"disk.slow\"\n  at line 2\n\
                    {\"timestamp\":\"2026-12-01T10:00:01.000000Z\",\"level\":\"INFO\",\"event\":\"up\",\
                    \"message\":\"started\",\"target\":\"broker\"}\n";
        let lines = parse(text);
        let found: Vec<_> = lines.iter().map(|line| (line.level, line.text())).collect();
        let slow = "broker: slow disk event=\"disk.slow\"\n  at line 2".to_owned();
        let started = "broker: started event=\"up\"".to_owned();
        assert_eq!(found, [(LogLevel::Warn, slow), (LogLevel::Info, started)]);
        assert_eq!(lines[1].time - lines[0].time, 877);
        assert_eq!((lines[0].target.as_str(), lines[1].event.as_deref()), ("broker", Some("up")));
    }

    #[test]
    fn the_lines_of_a_process_keep_their_order_if_its_clock_goes_backwards() {
        let line = |second: u32| ProcessLine {
            process: String::new(),
            line: parse_text(&format!("2026-12-01T10:00:0{second}Z  INFO a: {second}")).unwrap(),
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

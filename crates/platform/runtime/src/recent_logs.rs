//! This process's recent log lines, for `GET /api/v1/logs`. They are kept in memory, so they are
//! available regardless of where the log files are stored.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use http_api::{
    ErrorCode, Problem,
    logs::{LOGS_LIMIT_MAX, LogLevel, LogLine, LogsQuery},
};
use serde_json::Value;
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::layer::{Context, Layer};

use crate::{clock, memory::MemoryShare};

const LINES_MAX: usize = 10_000;

/// The memory overhead of a line in bytes, excluding its strings.
const LINE_BYTES: usize = 200;

/// The default number of lines in a response.
const LIMIT_DEFAULT: u32 = 100;

/// This process's recent lines. Global, like logging itself.
static RECENT: Mutex<RecentLines> = Mutex::new(RecentLines::new());

/// Returns the selected lines, oldest first.
///
/// # Errors
/// Returns `INVALID_PARAMETER` if the limit is out of range.
pub fn select(query: &LogsQuery) -> Result<Vec<Arc<LogLine>>, Problem> {
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LOGS_LIMIT_MAX).contains(&limit) {
        let detail = format!("query: limit is {limit}; it must be between 1 and {LOGS_LIMIT_MAX}");
        return Err(Problem::new(ErrorCode::InvalidParameter, detail)
            .with("parameter", "limit")
            .with("value", limit)
            .with("bound", LOGS_LIMIT_MAX));
    }
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    Ok(RECENT.lock().unwrap_or_else(PoisonError::into_inner).select(query, limit))
}

/// A bounded list of lines.
#[derive(Debug)]
struct RecentLines {
    /// Oldest first.
    lines: VecDeque<Arc<LogLine>>,
    bytes: usize,
}

impl RecentLines {
    const fn new() -> Self {
        Self { lines: VecDeque::new(), bytes: 0 }
    }

    fn push(&mut self, line: LogLine) {
        self.bytes += size(&line);
        self.lines.push_back(Arc::new(line));
        while self.lines.len() > LINES_MAX || self.bytes > MemoryShare::RecentLogs.bytes() {
            let Some(oldest) = self.lines.pop_front() else { break };
            self.bytes -= size(&oldest);
        }
    }

    fn select(&self, query: &LogsQuery, limit: usize) -> Vec<Arc<LogLine>> {
        let newest = self.lines.iter().rev().filter(|line| query.selects(line)).take(limit);
        let mut selected: Vec<Arc<LogLine>> = newest.cloned().collect();
        selected.reverse();
        selected
    }
}

/// The estimated size of a line in memory.
fn size(line: &LogLine) -> usize {
    let fields = line.fields.iter().map(|(name, value)| {
        let text = value.as_str().map_or(0, str::len);
        LINE_BYTES / 2 + name.len() + text
    });
    LINE_BYTES + line.message.len() + fields.sum::<usize>()
}

/// A tracing layer that adds every event to the recent lines.
pub(crate) struct RecentLogsLayer;

impl<S: Subscriber> Layer<S> for RecentLogsLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut texts = EventTexts::default();
        event.record(&mut texts);
        let metadata = event.metadata();
        let line = LogLine {
            time: clock::unix_ms(),
            level: match *metadata.level() {
                Level::ERROR => LogLevel::Error,
                Level::WARN => LogLevel::Warn,
                Level::INFO => LogLevel::Info,
                Level::DEBUG => LogLevel::Debug,
                Level::TRACE => LogLevel::Trace,
            },
            target: metadata.target().to_owned(),
            event: texts.event,
            message: texts.message,
            fields: texts.fields,
        };
        RECENT.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }
}

/// The values of an event.
#[derive(Default)]
struct EventTexts {
    event: Option<String>,
    message: String,
    fields: BTreeMap<String, Value>,
}

impl EventTexts {
    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            ("event", Value::String(text)) => self.event = Some(text),
            (name, value) => {
                self.fields.insert(name.to_owned(), value);
            }
        }
    }
}

impl Visit for EventTexts {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, Value::String(format!("{value:?}")));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, Value::from(value));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, Value::from(value));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, Value::from(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, Value::from(value));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, Value::from(value));
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::{Registry, layer::SubscriberExt as _};

    use super::*;

    fn line(time: u64, level: LogLevel, message: &str) -> LogLine {
        let target = "test".to_owned();
        let message = message.to_owned();
        LogLine { time, level, target, event: None, message, fields: BTreeMap::new() }
    }

    #[test]
    fn events_become_lines() {
        let subscriber = Registry::default().with(RecentLogsLayer);
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(event = "test.slow", disk = %"a b", elapsed_ms = 7, "the disk is {}", "slow");
            tracing::info!(event = "test.other", "other");
        });
        let query = LogsQuery { event: Some("test.slow".to_owned()), ..LogsQuery::default() };
        let found = select(&query).unwrap();
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].level, found[0].message.as_str()), (LogLevel::Warn, "the disk is slow"));
        let fields = [("disk", Value::from("a b")), ("elapsed_ms", Value::from(7))];
        assert_eq!(found[0].fields, fields.map(|(name, value)| (name.to_owned(), value)).into());
        let refused = select(&LogsQuery { limit: Some(0), ..LogsQuery::default() }).unwrap_err();
        assert_eq!(refused.code, ErrorCode::InvalidParameter);
    }

    #[test]
    fn the_newest_selected_lines_are_returned() {
        let mut recent = RecentLines::new();
        for time in 0..10 {
            let level = if time % 2 == 0 { LogLevel::Info } else { LogLevel::Error };
            recent.push(line(time, level, "a"));
        }
        let times = |query: LogsQuery, limit| {
            recent.select(&query, limit).iter().map(|line| line.time).collect::<Vec<_>>()
        };
        assert_eq!(times(LogsQuery::default(), 3), [7, 8, 9]);
        assert_eq!(times(LogsQuery { level: LogLevel::Warn, ..LogsQuery::default() }, 2), [7, 9]);
        assert_eq!(times(LogsQuery { from: Some(3), to: Some(5), ..LogsQuery::default() }, 10), [3, 4]);
    }

    #[test]
    fn the_number_and_the_size_of_the_lines_are_limited() {
        let mut recent = RecentLines::new();
        for time in 0..=LINES_MAX as u64 {
            recent.push(line(time, LogLevel::Info, ""));
        }
        assert_eq!((recent.lines.len(), recent.lines[0].time), (LINES_MAX, 1));
        recent.push(line(0, LogLevel::Info, &"a".repeat(MemoryShare::RecentLogs.bytes() / 4 * 3)));
        assert!(recent.lines.len() < LINES_MAX && recent.bytes <= MemoryShare::RecentLogs.bytes());
        recent.push(line(0, LogLevel::Info, &"a".repeat(MemoryShare::RecentLogs.bytes())));
        assert_eq!((recent.lines.len(), recent.bytes), (0, 0));
    }
}

//! Logging to stderr, as text for people or as JSON for machines. Each event is one line. The most
//! recent lines are also kept in memory; see [`recent_logs`](crate::recent_logs).
//!
//! Each event has a stable name in its `event` field, for example `shutdown.begin` or
//! `raft.leader`. Messages may change, but names must not.
//!
//! A thread writes the lines, because stderr can be a file on a disk that hangs, or a full pipe.
//! Lines that do not fit into its queue are dropped and counted.
//!
//! Line breaks within a value are escaped, so a value cannot forge a log line. Do not log secrets.
//! Database URLs are logged as [`DatabaseUrl`](settings::services_json::DatabaseUrl), which omits
//! the password and the parameters.

use std::{
    fmt,
    io::{self, IsTerminal as _},
    str::FromStr,
    sync::{Mutex, OnceLock},
};

use thiserror::Error;
use tracing_appender::non_blocking::{ErrorCounter, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::{
    Layer as _, Registry,
    filter::{LevelFilter, Targets, filter_fn},
    layer::SubscriberExt as _,
};

use crate::{log_levels::LogLevels, metrics::Scrape, recent_logs::RecentLogsLayer};

/// A failover can log a line for each partition at once.
const QUEUED_LINES_MAX: usize = 16_384;

static WRITER_THREAD: Mutex<Option<WorkerGuard>> = Mutex::new(None);
static DROPPED_LINES: OnceLock<ErrorCounter> = OnceLock::new();

/// Ends the log when it is dropped, after at most a second for the queued lines.
#[derive(Debug)]
#[must_use]
pub struct LogGuard(());

impl Drop for LogGuard {
    fn drop(&mut self) {
        finish();
    }
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// `time LEVEL target: message event="..." field=value`, with colors on a terminal unless
    /// `NO_COLOR` is set.
    #[default]
    Text,
    /// One JSON object with `timestamp`, `level`, `target`, `message`, `event` and the fields of
    /// the event.
    Json,
}

impl LogFormat {
    /// Returns the name used on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

impl fmt::Display for LogFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err(format!("{text:?} is not a log format; it must be `text` or `json`")),
        }
    }
}

/// The logging flags shared by all servers.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct LogOptions {
    /// Format of the log lines on stderr: `text` or `json`
    #[arg(long = "log-format", env = "DMQ_LOG_FORMAT", default_value_t, value_name = "FORMAT")]
    pub format: LogFormat,
    /// Events to log: a level (`info`), or levels by target (`warn,metadata_node=debug`)
    #[arg(long = "log-level", env = "DMQ_LOG", default_value = "info", value_name = "FILTER")]
    pub filter: String,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { format: LogFormat::Text, filter: "info".to_owned() }
    }
}

/// The reason why logging could not be initialized.
#[derive(Debug, Error)]
pub enum TelemetryError {
    #[error(
        "log filter {filter:?}: {detail}; use a level (`error`, `warn`, `info`, `debug`, `trace`, `off`) or levels by target (`warn,metadata_node=debug`)"
    )]
    Filter { filter: String, detail: String },
    #[error("logging is already initialized in this process")]
    AlreadyInitialized,
}

/// Initializes logging for this process. Panics are logged as events.
pub fn init(options: &LogOptions) -> Result<LogGuard, TelemetryError> {
    let (levels, filter) = LogLevels::new(parse_filter(&options.filter)?);
    let queue = NonBlockingBuilder::default().buffered_lines_limit(QUEUED_LINES_MAX).thread_name("dmq-log");
    let (writer, thread) = queue.finish(LineWriter);
    DROPPED_LINES.get_or_init(|| writer.error_counter());
    let layer = match options.format {
        LogFormat::Text => {
            tracing_subscriber::fmt::layer().with_writer(writer).with_ansi(is_color_enabled()).boxed()
        }
        LogFormat::Json => tracing_subscriber::fmt::layer()
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .with_span_list(false)
            .with_writer(writer)
            .boxed(),
    };
    let without_secrets = filter_fn(|metadata| !contains_password(metadata));
    tracing::subscriber::set_global_default(
        Registry::default().with(filter).with(without_secrets).with(layer).with(RecentLogsLayer),
    )
    .map_err(|_| TelemetryError::AlreadyInitialized)?;
    levels.publish();
    std::panic::set_hook(Box::new(log_panic));
    drop(WRITER_THREAD.lock().map(|mut it| it.replace(thread)));
    Ok(LogGuard(()))
}

/// Does the work of the [`LogGuard`], for an exit without destructors.
pub(crate) fn finish() {
    drop(WRITER_THREAD.lock().map(|mut it| drop(it.take())));
}

pub(crate) fn write_metrics(scrape: &mut Scrape) {
    let dropped = DROPPED_LINES.get().map_or(0, ErrorCounter::dropped_lines);
    scrape.counter("dmq_log_lines_dropped", "Log lines that stderr did not accept in time", dropped as u64);
}

/// sqlx logs each malformed line of a `.pgpass` file in full.
fn contains_password(metadata: &tracing::Metadata<'_>) -> bool {
    metadata.target() == "sqlx_postgres::options::pgpass" && metadata.fields().field("line").is_some()
}

/// Whether stderr is a terminal and colors are not disabled (<https://no-color.org>).
pub fn is_color_enabled() -> bool {
    io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

fn parse_filter(filter: &str) -> Result<Targets, TelemetryError> {
    let invalid = |detail: String| TelemetryError::Filter { filter: filter.to_owned(), detail };
    if filter.trim().is_empty() {
        return Err(invalid("the filter is empty".to_owned()));
    }
    // Validate levels first, since `Targets` would treat an unknown one as a target name.
    for part in filter.split(',').filter(|part| !part.contains('=')) {
        LevelFilter::from_str(part.trim()).map_err(|_| invalid(format!("{part:?} is not a level")))?;
    }
    filter.replace(' ', "").parse().map_err(|error| invalid(format!("{error}")))
}

fn log_panic(panic: &std::panic::PanicHookInfo<'_>) {
    let location = panic.location().map(ToString::to_string).unwrap_or_default();
    let thread = std::thread::current();
    let message = crate::tasks::panic_message(panic.payload());
    tracing::error!(
        event = "panic",
        location,
        thread = thread.name().unwrap_or("(unnamed)"),
        "panic: {message}"
    );
}

/// Writes each event to stderr with a single system call, as one line.
struct LineWriter;

impl io::Write for LineWriter {
    /// `event` is a complete event, as passed by the formatter.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        match one_line(event) {
            None => io::Write::write_all(&mut io::stderr(), event)?,
            Some(line) => io::Write::write_all(&mut io::stderr(), &line)?,
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes line breaks within `event`. Returns `None` if it contains none.
fn one_line(event: &[u8]) -> Option<Vec<u8>> {
    let body = event.strip_suffix(b"\n").unwrap_or(event);
    if !body.iter().any(|byte| matches!(byte, b'\n' | b'\r')) {
        return None;
    }
    let mut line = Vec::with_capacity(event.len() + 8);
    for byte in body {
        match byte {
            b'\n' => line.extend_from_slice(b"\\n"),
            b'\r' => line.extend_from_slice(b"\\r"),
            byte => line.push(*byte),
        }
    }
    line.push(b'\n');
    Some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_filters_are_rejected() {
        for filter in ["info", "warn,metadata_node=debug", "off", " INFO , broker = trace"] {
            assert!(parse_filter(filter).is_ok(), "{filter}");
        }
        for filter in ["", "loud", "info,broker=loud", "broker"] {
            let error = parse_filter(filter).unwrap_err().to_string();
            assert!(error.starts_with(&format!("log filter {filter:?}: ")), "{error}");
        }
    }

    #[test]
    fn line_breaks_within_an_event_are_escaped() {
        assert_eq!(one_line(b"plain\n"), None);
        assert_eq!(one_line(b"a\nINFO forged\r\n").unwrap(), b"a\\nINFO forged\\r\n");
    }
}

//! `GET /api/v1/logs`: the recent log lines of a process. `/api/v1/log-level`: its log level.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

/// The maximum number of lines in a response.
pub const LOGS_LIMIT_MAX: u32 = 10_000;

/// The longest time for which a log level can be set, in milliseconds.
pub const LOG_LEVEL_MS_MAX: u64 = 3_600_000;

/// The level of a log line, ordered from most to least severe.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum LogLevel {
    /// The process cannot do part of its work.
    Error,
    /// A problem that the process can handle.
    Warn,
    /// A normal event.
    Info,
    /// Details for developers.
    Debug,
    /// All details.
    #[default]
    Trace,
}

/// A log line.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LogLine {
    /// Time in Unix milliseconds.
    pub time: u64,
    /// Level.
    pub level: LogLevel,
    /// The part of the program that logged the line.
    #[schema(example = "metadata_node::raft::leader")]
    pub target: String,
    /// Name of the event. Names do not change between releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "raft.leader")]
    pub event: Option<String>,
    /// Human-readable description of the event.
    pub message: String,
    /// Additional structured fields.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = Object)]
    pub fields: BTreeMap<String, Value>,
}

impl LogLine {
    /// Returns the target, the message and all values, as in a log file.
    pub fn text(&self) -> String {
        let target = if self.target.is_empty() { String::new() } else { format!("{}: ", self.target) };
        let event = self.event.as_ref().map(|event| format!(" event={}", Value::from(event.as_str())));
        let fields: String = self.fields.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        format!("{target}{}{}{fields}", self.message, event.unwrap_or_default())
    }
}

/// Parameters of `GET /api/v1/logs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct LogsQuery {
    /// Return only lines at this level or a more severe one.
    #[serde(default)]
    #[param(inline, required = false)]
    pub level: LogLevel,
    /// Return only lines with this event name.
    pub event: Option<String>,
    /// Return only lines since this time, in Unix milliseconds.
    pub from: Option<u64>,
    /// Return only lines before this time, in Unix milliseconds.
    pub to: Option<u64>,
    /// Maximum number of lines. Older ones are omitted. Default: 100, maximum: 10000.
    #[param(minimum = 1, maximum = 10000)]
    pub limit: Option<u32>,
}

impl LogsQuery {
    /// Whether a line matches the filters. `limit` is not considered.
    pub fn selects(&self, line: &LogLine) -> bool {
        line.level <= self.level
            && self.event.as_ref().is_none_or(|event| line.event.as_ref() == Some(event))
            && self.from.is_none_or(|from| line.time >= from)
            && self.to.is_none_or(|to| line.time < to)
    }
}

/// `PUT /api/v1/log-level`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SetLogLevelRequest {
    /// The level of all loggers that do not have their own.
    pub level: LogLevel,
    /// Time after which the previous level returns, in milliseconds. Maximum: one hour.
    #[schema(example = 300_000)]
    pub duration_ms: u64,
}

/// The log level of a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LogLevelStatus {
    /// The current levels, in the form of `--log-level`.
    #[schema(example = "debug")]
    pub filter: String,
    /// The level that replaces a temporary one.
    pub reverts_to: Option<String>,
    /// Time until then, in milliseconds.
    pub reverts_in_ms: Option<u64>,
}

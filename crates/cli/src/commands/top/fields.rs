//! Reads and formats the fields of the console's JSON. Missing values are shown as a dash.

use serde_json::Value;

/// The process or resource that a row describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// A metadata node, by its URL. A node that has never responded has no id.
    Node(String),
    Broker(String),
    Topic(String),
    Group(String),
}

impl Subject {
    pub(super) fn of_node(node: &Value) -> Self {
        Self::Node(name(node, "/url"))
    }

    pub(super) fn of_broker(broker: &Value) -> Self {
        Self::Broker(name(broker, "/brokerId"))
    }

    pub(super) fn of_topic(topic: &Value) -> Self {
        Self::Topic(name(topic, "/topicName"))
    }

    pub(super) fn of_group(group: &Value) -> Self {
        Self::Group(name(group, "/groupId"))
    }
}

pub(super) fn list<'a>(value: &'a Value, path: &str) -> &'a [Value] {
    value.pointer(path).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// Returns a name as it is stored, to identify a row or to request its details.
pub(super) fn name(value: &Value, path: &str) -> String {
    match value.pointer(path) {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}

/// Formats a string or a number.
pub(super) fn text(value: &Value, path: &str) -> String {
    printable(&name(value, path))
}

/// Replaces control characters, which could corrupt the terminal.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, "?")
}

pub(super) fn number(value: &Value, path: &str) -> Option<f64> {
    value.pointer(path)?.as_f64()
}

pub(super) fn rate(value: &Value) -> String {
    number(value, "/recordsIn").map_or_else(|| "-".to_owned(), |records| format!("{records:.0}"))
}

pub(super) fn latency(broker: &Value) -> String {
    number(broker, "/produceP99Ms").map_or_else(|| "-".to_owned(), |ms| format!("{ms:.1} ms"))
}

pub(super) fn size(value: &Value, path: &str) -> String {
    number(value, path).map_or_else(|| "-".to_owned(), |bytes| explain::text::size(bytes as u64))
}

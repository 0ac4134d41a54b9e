//! Formats API values for table cells.

use serde::Serialize;
use serde_json::{Map, Value};

/// Maximum length of JSON in a table cell, in characters.
const CELL_CHARS_MAX: usize = 100;

/// The name that the API uses for an enum variant, such as `ONLINE` or `LEADER`.
pub(crate) fn name_of<T: Serialize>(value: &T) -> String {
    match serde_json::to_value(value) {
        Ok(Value::String(name)) => name,
        _ => "?".to_owned(),
    }
}

/// Formats a JSON object as `name=value, name=value` and shortens it for a table. Omits empty
/// values.
pub(crate) fn summary(value: &Value) -> String {
    let text = match value {
        Value::Null => "-".to_owned(),
        Value::Object(fields) => describe_fields(fields),
        value => describe_value(value),
    };
    match text.char_indices().nth(CELL_CHARS_MAX) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

fn describe_fields(fields: &Map<String, Value>) -> String {
    let fields = fields.iter().map(|(name, value)| (name, describe_value(value)));
    let fields = fields.filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("{name}={value}"));
    fields.collect::<Vec<_>>().join(", ")
}

/// Formats a value. Returns an empty string for an empty value.
fn describe_value(value: &Value) -> String {
    let in_brackets = |open: char, text: String, close: char| {
        if text.is_empty() { text } else { format!("{open}{text}{close}") }
    };
    match value {
        Value::Null => String::new(),
        Value::String(text) if !text.contains(char::is_control) => text.clone(),
        Value::Array(values) => {
            let values: Vec<_> = values.iter().map(describe_value).collect();
            in_brackets('[', values.join(", "), ']')
        }
        Value::Object(fields) => in_brackets('(', describe_fields(fields), ')'),
        // JSON escapes control characters.
        Value::String(_) | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn summaries_are_short_and_without_json_syntax() {
        let event = json!({
            "configs": {"retention.ms": "1000"},
            "empty": {},
            "isr": [101, 102],
            "rack": null,
            "text": "a\nb",
        });
        assert_eq!(summary(&event), r#"configs=(retention.ms=1000), isr=[101, 102], text="a\nb""#);
        assert_eq!(summary(&Value::Null), "-");
        assert_eq!(summary(&json!({"name": "x".repeat(200)})).chars().count(), CELL_CHARS_MAX + 3);
    }

    #[test]
    fn names_match_the_api() {
        assert_eq!(name_of(&common::BrokerStatus::Online), "ONLINE");
        assert_eq!(name_of(&http_api::StorageKind::Sqlite), "sqlite");
    }
}

//! Parses the values on the command line.

use serde_json::value::{RawValue, to_raw_value};

use crate::exit::Failure;

/// Parses a value as JSON. Any other text becomes a string.
pub(super) fn parse_value(text: String) -> Result<Box<RawValue>, Failure> {
    if serde_json::from_str::<serde_json::Value>(&text).is_ok() {
        return RawValue::from_string(text.trim().to_owned()).map_err(Failure::usage);
    }
    to_raw_value(&text).map_err(Failure::usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_json_or_text() {
        for (text, json) in [(" [1.0] ", "[1.0]"), ("alice", "\"alice\""), ("\"7\"", "\"7\""), ("", "\"\"")] {
            assert_eq!(parse_value(text.to_owned()).unwrap().get(), json);
        }
    }
}

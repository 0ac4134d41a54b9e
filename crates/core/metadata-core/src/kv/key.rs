//! [`Key`] and [`JsonText`]: the validated keys and values of the store.

use std::{borrow::Borrow, fmt, sync::Arc};

use common::JsonTree;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX, VALUE_DEPTH_MAX};

/// A key, for example `app/db`. Cheap to clone.
///
/// Keys are part of URLs. They have no control characters, and no segment is `.` or `..`, because
/// clients remove such segments from URLs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Key(Arc<str>);

/// The reason why a string is not a valid key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidKey {
    /// The text is empty or too long.
    #[error("the key is {length} bytes long; it must be 1 to {KEY_BYTES_MAX} bytes")]
    Length {
        /// The length of the text, in bytes.
        length: usize,
    },
    /// The text cannot be part of a URL.
    #[error(
        "the key contains a control character or a `.` or `..` path segment, so it cannot be used in a \
         URL"
    )]
    Characters,
}

impl Key {
    /// Validates `text` as a key.
    ///
    /// # Errors
    /// Returns the first violated rule.
    pub fn new(text: &str) -> Result<Self, InvalidKey> {
        if !(1..=KEY_BYTES_MAX).contains(&text.len()) {
            return Err(InvalidKey::Length { length: text.len() });
        }
        let is_relative = text.split('/').any(|segment| matches!(segment, "." | ".."));
        if is_relative || text.contains(char::is_control) {
            return Err(InvalidKey::Characters);
        }
        Ok(Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for Key {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Key {
    type Error = InvalidKey;

    fn try_from(text: String) -> Result<Self, InvalidKey> {
        Self::new(&text)
    }
}

impl From<Key> for String {
    fn from(key: Key) -> Self {
        key.0.as_ref().to_owned()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A stored value: any JSON value, without insignificant white space. Cheap to clone.
///
/// The text is kept as the client sent it, which preserves large numbers and field order. Two
/// values are equal if their JSON text is identical.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JsonText(Arc<RawValue>);

/// The reason why a JSON value cannot be stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidJson {
    #[error("the value is {length} bytes long; the maximum is {VALUE_BYTES_MAX}")]
    TooLarge {
        /// The length of the value as compact JSON, in bytes.
        length: usize,
    },
    /// The value has too many nested arrays and objects.
    #[error("the value is nested {depth} levels deep; the maximum is {VALUE_DEPTH_MAX}")]
    TooDeep {
        /// The nesting depth of the value.
        depth: usize,
    },
    /// Other programs cannot parse the value.
    #[error("the value is not valid JSON: {detail}")]
    Syntax {
        /// The parser's error message.
        detail: String,
    },
}

impl JsonText {
    /// Validates `text` as a JSON value.
    ///
    /// # Errors
    /// Returns an error if the text is not JSON, or violates a limit.
    pub fn new(text: &str) -> Result<Self, InvalidJson> {
        let (compact, depth) = compact(text);
        if compact.len() > VALUE_BYTES_MAX {
            return Err(InvalidJson::TooLarge { length: compact.len() });
        }
        if depth > VALUE_DEPTH_MAX {
            return Err(InvalidJson::TooDeep { depth });
        }
        let syntax = |error: serde_json::Error| InvalidJson::Syntax { detail: error.to_string() };
        // `RawValue` accepts strings that other parsers reject, such as half of a surrogate pair.
        let tree = serde_json::from_str::<JsonTree>(text).map_err(syntax)?;
        // Values become part of the Raft log and of backups, which many tools parse.
        if !tree.has_only_plain_keys() {
            let detail = "keys that begin with `$serde_json::private::` are reserved".to_owned();
            return Err(InvalidJson::Syntax { detail });
        }
        RawValue::from_string(compact).map(|json| Self(json.into())).map_err(syntax)
    }

    pub fn integer(number: i64) -> Self {
        Self(RawValue::from_string(number.to_string()).expect("an integer is JSON").into())
    }

    /// The text of the value.
    pub fn get(&self) -> &str {
        self.0.get()
    }

    /// Returns the value if it is an integer. `1.0` and `1e3` do not count as integers.
    pub fn to_integer(&self) -> Option<i64> {
        self.get().parse().ok()
    }
}

impl PartialEq for JsonText {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for JsonText {}

impl fmt::Debug for JsonText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.get())
    }
}

/// Deserializes an optional field, treating `null` as a value rather than as a missing field.
///
/// # Errors
/// Returns the error of the value.
pub fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Removes white space outside of strings. Also returns the nesting depth.
fn compact(text: &str) -> (String, usize) {
    let mut compact = String::with_capacity(text.len());
    let mut depth = 0_usize;
    let mut deepest = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for character in text.chars() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' if is_in_string => is_escaped = true,
            '"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            ' ' | '\t' | '\n' | '\r' => continue,
            '[' | '{' => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        compact.push(character);
    }
    (compact, deepest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_can_be_part_of_urls() {
        for text in ["a", "app/db", "a//b", "/a", "a/", "...", "a.b", "Zoë", "a b?c#d%2F"] {
            assert_eq!(Key::new(text).unwrap().as_str(), text);
        }
        for text in [".", "..", "a/../b", "./a", "a/.", "a\nb", "\0"] {
            assert_eq!(Key::new(text), Err(InvalidKey::Characters), "{text:?}");
        }
        assert_eq!(Key::new(""), Err(InvalidKey::Length { length: 0 }));
        assert!(Key::new(&"a".repeat(KEY_BYTES_MAX)).is_ok());
        assert!(Key::new(&"a".repeat(KEY_BYTES_MAX + 1)).is_err());
        assert!(serde_json::from_str::<Key>("\"..\"").is_err());
    }

    #[test]
    fn values_keep_their_text_without_white_space() {
        for (text, stored) in [
            (" { \"b\" : 1.0 , \"a\":\n[ 1e3 ] } ", r#"{"b":1.0,"a":[1e3]}"#),
            (r#""a \" b\\" "#, r#""a \" b\\""#),
            ("123456789012345678901234567890", "123456789012345678901234567890"),
            ("null", "null"),
        ] {
            assert_eq!(JsonText::new(text).unwrap().get(), stored);
        }
    }

    #[test]
    fn invalid_values_are_refused() {
        for text in ["", "{", "a", "1 2", "[1,]", "\"\\ud800\"", "\"a\nb\"", "1e999"] {
            assert!(matches!(JsonText::new(text), Err(InvalidJson::Syntax { .. })), "{text}");
        }
        for text in
            [r#"{"$serde_json::private::RawValue":"1"}"#, r#"[{"\u0024serde_json::private::Number":1}]"#]
        {
            assert!(matches!(JsonText::new(text), Err(InvalidJson::Syntax { .. })), "{text}");
        }
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(JsonText::new(&nested(VALUE_DEPTH_MAX)).is_ok());
        assert_eq!(JsonText::new(&nested(65)), Err(InvalidJson::TooDeep { depth: 65 }));
        let text = |length| format!("\"{}\"", "a".repeat(length));
        assert!(JsonText::new(&text(VALUE_BYTES_MAX - 2)).is_ok());
        assert!(matches!(JsonText::new(&text(VALUE_BYTES_MAX)), Err(InvalidJson::TooLarge { .. })));
    }

    #[test]
    fn only_integers_can_be_counters() {
        for (text, integer) in
            [("7", Some(7)), ("-1", Some(-1)), ("1.0", None), ("\"7\"", None), ("{}", None)]
        {
            assert_eq!(JsonText::new(text).unwrap().to_integer(), integer, "{text}");
        }
    }
}

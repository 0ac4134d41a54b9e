//! Parses untrusted JSON of any shape.
//!
//! Do not deserialize such JSON as a [`Value`]. If the first key of an object is a private token of
//! `serde_json`, it parses the string after that key as a new document, with a new limit for the
//! nesting. A few hundred kilobytes can then overflow the stack.

use std::fmt;

use serde::{
    Deserialize, Deserializer, Serialize,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::{Map, Value};

/// How the private tokens of `serde_json` begin.
const PRIVATE_KEY_PREFIX: &str = "$serde_json::private::";

/// A JSON value in which no key has a special meaning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct JsonTree(pub Value);

impl JsonTree {
    /// Converts data that can contain raw JSON. `serde_json::to_value` would parse that as a
    /// [`Value`].
    ///
    /// # Errors
    /// The data cannot be serialized, or has more than 128 levels.
    pub fn of(data: &impl Serialize) -> serde_json::Result<Self> {
        serde_json::from_slice(&serde_json::to_vec(data)?)
    }

    /// Whether it is safe to parse the text of this tree as a [`Value`].
    pub fn has_only_plain_keys(&self) -> bool {
        fn is_plain(value: &Value) -> bool {
            match value {
                Value::Array(items) => items.iter().all(is_plain),
                Value::Object(members) => {
                    members.iter().all(|(key, value)| !key.starts_with(PRIVATE_KEY_PREFIX) && is_plain(value))
                }
                _ => true,
            }
        }
        is_plain(&self.0)
    }
}

impl<'de> Deserialize<'de> for JsonTree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor).map(Self)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(JsonTree(item)) = access.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some((key, JsonTree(value))) = access.next_entry()? {
            members.insert(key, value);
        }
        Ok(Value::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_json_is_parsed_like_a_value() {
        let text = r#"{"a":[null,true,-1,18446744073709551615,1.5,"\u00e4"],"b":{},"b":2}"#;
        assert_eq!(serde_json::from_str::<JsonTree>(text).unwrap().0, text.parse::<Value>().unwrap());
    }

    #[test]
    fn a_string_is_never_parsed_as_a_document() {
        let text = r#"{"$serde_json::private::RawValue":"[1]"}"#;
        let tree = serde_json::from_str::<JsonTree>(text).unwrap();
        assert_eq!(tree.0.to_string(), text);
        assert!(!tree.has_only_plain_keys());
    }
}

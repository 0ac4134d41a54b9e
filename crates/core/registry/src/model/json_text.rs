//! JSON of any shape, which is a tree only while it is read or written.

use common::JsonTree;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The `metadata` or the `ruleSet` in a request or a response. It is kept as text, because its tree
/// can be 100 times as large, and lists, caches and waiting requests hold many of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonText(pub(crate) String);

impl JsonText {
    /// Returns the length of the text.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn to_value(&self) -> Value {
        serde_json::from_str::<JsonTree>(&self.0).unwrap_or_default().0
    }
}

impl From<Value> for JsonText {
    fn from(value: Value) -> Self {
        Self(value.to_string())
    }
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        JsonTree::deserialize(deserializer).map(|tree| tree.0.into())
    }
}

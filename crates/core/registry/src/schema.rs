//! A schema as the registry stores it.

use std::sync::Arc;

use common::{
    SchemaGuid,
    schemas::{SchemaFormat, SchemaReference},
};
use serde_json::Value;

use crate::{JsonText, RegisteredSchema, RegistryError};

/// The largest `metadata` or `ruleSet`, in bytes of JSON.
const ATTACHMENT_BYTES_MAX: usize = 256 << 10;

/// The deepest nesting of `metadata` or `ruleSet`. Records and responses add further levels, and
/// their parser accepts only 128.
const ATTACHMENT_DEPTH_MAX: usize = 32;

/// The property in `metadata` that has the number of the version. Clients choose migration rules by
/// it.
const VERSION_PROPERTY: &str = "confluent:version";

/// The text of a schema. Cheap to clone.
///
/// It is kept as the JSON string of its record, because unescaping would take most of the time of a
/// replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaText {
    /// The length of the text without escapes.
    pub(crate) bytes: usize,
    pub(crate) json: Arc<[u8]>,
}

impl SchemaText {
    /// Escapes a text.
    pub fn new(text: &str) -> Self {
        Self { bytes: text.len(), json: serde_json::to_vec(text).unwrap_or_default().into() }
    }

    /// Returns the length of the text.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the text.
    pub fn unescape(&self) -> String {
        serde_json::from_slice(&self.json).unwrap_or_default()
    }
}

/// The `metadata` or the `ruleSet` of a schema. The default means that it has none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attachment {
    /// With sorted keys, and without members that are `null` or empty, which clients send or omit.
    pub(crate) json: String,
    /// The members of `properties`, sorted.
    pub(crate) properties: Vec<(String, String)>,
    /// `json` without the number of the version, if it has one.
    pub(crate) unnumbered: Option<String>,
}

impl Attachment {
    /// Converts the field `name` of a request.
    ///
    /// # Errors
    /// Returns an error if the value is not an object or exceeds a limit.
    pub fn from_request(name: &str, value: Value) -> Result<Self, RegistryError> {
        if !value.is_object() || depth(&value) > ATTACHMENT_DEPTH_MAX {
            return Err(RegistryError::invalid_schema(format_args!(
                "`{name}` must be an object with at most {ATTACHMENT_DEPTH_MAX} levels"
            )));
        }
        let attachment = Self::new(value);
        let bytes = attachment.json.len();
        if bytes > ATTACHMENT_BYTES_MAX {
            let message = format!("`{name}` has {bytes} bytes; the maximum is {ATTACHMENT_BYTES_MAX}");
            return Err(RegistryError::too_large(message));
        }
        Ok(attachment)
    }

    pub(crate) fn new(mut value: Value) -> Self {
        if !prune(&mut value) {
            return Self::default();
        }
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let members = value.get("properties").and_then(Value::as_object).into_iter().flatten();
        let properties = members.map(|(key, value)| (key.clone(), text(value))).collect();
        let json = value.to_string();
        let members = value.get_mut("properties").and_then(Value::as_object_mut);
        let number = members.and_then(|members| members.remove(VERSION_PROPERTY));
        Self { json, properties, unnumbered: number.map(|_| Self::new(value).json) }
    }

    /// Returns the number of the version that this metadata names.
    pub(crate) fn number(&self) -> Option<&str> {
        self.property(VERSION_PROPERTY)
    }

    /// Returns this metadata for the version with `number`.
    pub(crate) fn numbered(&self, number: i32) -> Self {
        let mut tree = self.to_text().map(|it| it.to_value()).unwrap_or_default();
        let mut metadata = tree.as_object_mut().map(std::mem::take).unwrap_or_default();
        let properties = metadata.get_mut("properties").and_then(Value::as_object_mut);
        let mut properties = properties.map(std::mem::take).unwrap_or_default();
        properties.insert(VERSION_PROPERTY.to_owned(), number.to_string().into());
        metadata.insert("properties".to_owned(), properties.into());
        Self::new(metadata.into())
    }

    /// Whether both are equal apart from the numbers of their versions.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.unnumbered.as_ref().unwrap_or(&self.json) == other.unnumbered.as_ref().unwrap_or(&other.json)
    }

    pub(crate) fn to_text(&self) -> Option<JsonText> {
        (!self.json.is_empty()).then(|| JsonText(self.json.clone()))
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        let index = self.properties.binary_search_by(|(key, _)| key.as_str().cmp(name)).ok()?;
        self.properties.get(index).map(|(_, value)| value.as_str())
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Removes the members without content. Returns whether the value has any.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Null => false,
        Value::Array(items) => {
            for item in items.iter_mut() {
                prune(item);
            }
            !items.is_empty()
        }
        Value::Object(members) => {
            members.retain(|_, member| prune(member));
            !members.is_empty()
        }
        _ => true,
    }
}

/// The parts of a schema that only clients interpret. They belong to its identity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attachments {
    pub metadata: Attachment,
    pub rule_set: Attachment,
}

/// The meaning of an id. It never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSchema {
    pub guid: SchemaGuid,
    pub format: SchemaFormat,
    pub text: SchemaText,
    /// Subjects without a qualifier are in the context of the schema.
    pub references: Vec<SchemaReference>,
    pub attachments: Attachments,
    /// The SHA-256 of the normal form with the references, then those of the looser forms. Empty if
    /// an import could not parse the text.
    pub(crate) fingerprints: Vec<String>,
}

impl StoredSchema {
    /// Whether both are spellings of one schema.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let has_same_form =
            self.fingerprints.first().is_some_and(|it| other.fingerprints.first() == Some(it));
        self.format == other.format
            && self.attachments == other.attachments
            && (has_same_form || self.has_text(&other.text, &other.references))
    }

    pub(crate) fn has_text(&self, text: &SchemaText, references: &[SchemaReference]) -> bool {
        self.text == *text && self.references == references
    }

    /// Returns the length of the escaped text, the references and the attachments.
    pub fn content_bytes(&self) -> usize {
        let references: usize = self.references.iter().map(|it| it.name.len() + it.subject.len()).sum();
        self.text.json.len()
            + references
            + self.attachments.metadata.json.len()
            + self.attachments.rule_set.json.len()
    }

    /// Returns the schema for a response.
    pub fn to_registered(&self) -> RegisteredSchema {
        RegisteredSchema {
            guid: Some(self.guid),
            schema_type: self.format,
            references: self.references.clone(),
            metadata: self.attachments.metadata.to_text(),
            rule_set: self.attachments.rule_set.to_text(),
            schema: self.text.unescape(),
            max_id: None,
        }
    }
}

//! The records of `__schema_registry`. Keys are text, and values are JSON.
//!
//! Each value is the complete state of its key. `None` is a tombstone.

use std::sync::Arc;

use common::{
    SchemaGuid, SchemaId,
    schemas::{RegistryMode, SchemaFormat, SchemaReference},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thiserror::Error;

use crate::{
    Attachment, Attachments, ConfigUpdate, ContextId, ContextName, JsonText, SchemaText, Scope, StoredSchema,
    SubjectVersion,
};

/// Precedes the text, which is the last member of a schema. The rest of the value has no line
/// break, so a replay finds the text without reading it.
const TEXT_MEMBER: &[u8] = b",\n\"schema\":";

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// `next-id/CONTEXT`. It is never deleted, and is 2^31 when all ids are used.
    NextId(ContextName, u32),
    /// `schema/CONTEXT/ID`.
    Schema(ContextId, Option<Arc<StoredSchema>>),
    /// `retired-guid/GUID`: the hash of a permanently deleted schema. It is never deleted.
    RetiredGuid(SchemaGuid, SchemaGuid),
    /// `version/SUBJECT/N`.
    Version(SubjectVersion, Option<Version>),
    /// `config/SCOPE`.
    Config(Scope, Option<ConfigUpdate>),
    /// `mode/SCOPE`.
    Mode(Scope, Option<RegistryMode>),
    /// `mirror`: the name of the mirror that fills the registry.
    Mirror(Option<String>),
}

/// The state of a version of a subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub id: SchemaId,
    /// Whether it is soft-deleted.
    pub deleted: bool,
    /// When it was registered, in ms since 1970.
    pub time: u64,
    /// The user who registered it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Arc<str>>,
}

/// The members of a schema before its text.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaHeader {
    guid: SchemaGuid,
    schema_type: SchemaFormat,
    fingerprints: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    references: Vec<SchemaReference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<JsonText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rule_set: Option<JsonText>,
    schema_bytes: usize,
}

/// The reason why a record cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// A newer broker wrote the record. It can be skipped.
    #[error("the key `{0}` has an unknown type")]
    UnknownKey(String),
    #[error("the record with the key `{0}` is malformed")]
    Malformed(String),
}

/// Returns the key and the value of a record.
pub fn encode(record: &Record) -> (Vec<u8>, Option<Vec<u8>>) {
    let (key, value) = match record {
        Record::NextId(context, id) => (format!("next-id/{context}"), Some(to_json(id))),
        Record::Schema(ContextId { context, id }, schema) => {
            (format!("schema/{context}/{id}"), schema.as_deref().map(encode_schema))
        }
        Record::RetiredGuid(guid, hash) => (format!("retired-guid/{guid}"), Some(to_json(hash))),
        Record::Version(SubjectVersion { subject, version }, state) => {
            (format!("version/{subject}/{version}"), state.as_ref().map(to_json))
        }
        Record::Config(scope, config) => (format!("config/{scope}"), config.as_ref().map(to_json)),
        Record::Mode(scope, mode) => (format!("mode/{scope}"), mode.as_ref().map(to_json)),
        Record::Mirror(name) => ("mirror".to_owned(), name.as_ref().map(to_json)),
    };
    (key.into_bytes(), value)
}

fn to_json<T: Serialize>(value: &T) -> Vec<u8> {
    // Serializing these types cannot fail.
    serde_json::to_vec(value).unwrap_or_default()
}

fn encode_schema(schema: &StoredSchema) -> Vec<u8> {
    let mut header = to_json(&SchemaHeader {
        guid: schema.guid,
        schema_type: schema.format,
        fingerprints: schema.fingerprints.clone(),
        references: schema.references.clone(),
        metadata: schema.attachments.metadata.to_text(),
        rule_set: schema.attachments.rule_set.to_text(),
        schema_bytes: schema.text.bytes,
    });
    header.pop();
    [header.as_slice(), TEXT_MEMBER, &schema.text.json, b"}"].concat()
}

/// Decodes a record, without parsing the text of a schema.
pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Record, DecodeError> {
    let key = String::from_utf8_lossy(key);
    let (kind, name) = key.split_once('/').unwrap_or((&key, ""));
    let decode: fn(&str, Option<&[u8]>) -> Option<Record> = match kind {
        "next-id" => |name, value| Some(Record::NextId(name.parse().ok()?, from_json(value?)?)),
        "schema" => |name, value| {
            let (context, id) = name.rsplit_once('/')?;
            let key = ContextId { context: context.parse().ok()?, id: id.parse().ok()? };
            Some(Record::Schema(key, optional(value, decode_schema)?))
        },
        "retired-guid" => |name, value| Some(Record::RetiredGuid(name.parse().ok()?, from_json(value?)?)),
        "version" => |name, value| {
            let (subject, version) = name.rsplit_once('/')?;
            let key = SubjectVersion { subject: subject.parse().ok()?, version: version.parse().ok()? };
            Some(Record::Version(key, optional(value, from_json)?))
        },
        "config" => |name, value| Some(Record::Config(name.parse().ok()?, optional(value, from_json)?)),
        "mode" => |name, value| Some(Record::Mode(name.parse().ok()?, optional(value, from_json)?)),
        "mirror" if name.is_empty() => |_, value| Some(Record::Mirror(optional(value, from_json)?)),
        _ => return Err(DecodeError::UnknownKey(key.to_string())),
    };
    decode(name, value).ok_or_else(|| DecodeError::Malformed(key.to_string()))
}

/// Returns `None` for an invalid value, and `Some(None)` for a tombstone.
fn optional<T>(value: Option<&[u8]>, decode: fn(&[u8]) -> Option<T>) -> Option<Option<T>> {
    value.map_or(Some(None), |value| decode(value).map(Some))
}

fn from_json<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

fn decode_schema(value: &[u8]) -> Option<Arc<StoredSchema>> {
    let line_break = value.iter().position(|byte| *byte == b'\n')?;
    let (header, text) = value.split_at_checked(line_break.checked_sub(1)?)?;
    let text = text.strip_prefix(TEXT_MEMBER)?.strip_suffix(b"}")?;
    let header: SchemaHeader = from_json(&[header, b"}"].concat())?;
    let attachment =
        |text: Option<JsonText>| text.map(|it| Attachment::new(it.to_value())).unwrap_or_default();
    Some(Arc::new(StoredSchema {
        guid: header.guid,
        format: header.schema_type,
        text: SchemaText { bytes: header.schema_bytes, json: text.into() },
        references: header.references,
        attachments: Attachments {
            metadata: attachment(header.metadata),
            rule_set: attachment(header.rule_set),
        },
        fingerprints: header.fingerprints,
    }))
}

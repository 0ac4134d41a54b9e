//! Encodes JSON keys and values with schemas from the registry.

use std::collections::BTreeMap;

use common::{SchemaId, schemas::SchemaFormat};
use http_api::records::RecordSchema;
use registry::Subject;
use schema_formats::{InvalidPayload, Schema, Steps};

use crate::{
    input::{DataForm, ParsedRecord},
    schemas::{RecordPart, VersionName},
    send_error::SendError,
};

/// A parsed schema from the registry.
pub struct LoadedVersion {
    pub id: SchemaId,
    /// The name for messages.
    pub name: String,
    pub schema: Schema,
}

/// Encodes records with the schemas that the caller has loaded.
#[derive(Default)]
pub struct Encoder {
    /// The schema of all keys. It takes precedence over the one that a line names.
    pub key: Option<VersionName>,
    /// The same for all values.
    pub value: Option<VersionName>,
    /// The Protobuf message of all values.
    pub message: Option<String>,
    pub versions: BTreeMap<VersionName, LoadedVersion>,
}

impl Encoder {
    /// Replaces each key and value that has a schema with its encoded form. After
    /// [`SendError::MissingSchema`], another call continues with the remaining part.
    pub(crate) fn encode(&self, record: &mut ParsedRecord) -> Result<(), SendError> {
        let parts = [
            (RecordPart::Key, &mut record.key, &mut record.key_form, &self.key),
            (RecordPart::Value, &mut record.value, &mut record.value_form, &self.value),
        ];
        for (part, data, form, selected) in parts {
            let own = match &*form {
                DataForm::Stored => continue,
                DataForm::Text => None,
                DataForm::Json(own) => own.as_deref(),
            };
            let named = match (selected, own) {
                (Some(named), _) => named.clone(),
                (None, Some(own)) => version_of(own, part)?,
                (None, None) => continue,
            };
            // `dmq consume` prints a null key as an empty text.
            data.take_if(|key| part == RecordPart::Key && key.is_empty());
            let Some(bytes) = data else { continue };
            let option = self.message.as_deref().filter(|_| part == RecordPart::Value);
            let Some(version) = self.versions.get(&named) else {
                return Err(SendError::MissingSchema(named));
            };
            let is_protobuf = version.schema.format() == SchemaFormat::Protobuf;
            let message = option.or_else(|| own?.message.as_deref().filter(|_| is_protobuf));
            let may_be_bare = part == RecordPart::Key && *form == DataForm::Text;
            *bytes = version.encode(bytes, message, may_be_bare).map_err(|error| {
                let advice =
                    if bytes.is_empty() { "\n     for a tombstone, add --empty-as-null" } else { "" };
                SendError::Invalid(format!(
                    "the {} does not match {}: {error}{advice}",
                    part.name(),
                    version.name
                ))
            })?;
            *form = DataForm::Stored;
            // The header would take precedence over the new prefix.
            record.headers.retain(|(name, _)| name != part.header());
        }
        Ok(())
    }
}

impl LoadedVersion {
    /// With `may_be_bare`, a string needs no quotation marks.
    fn encode(
        &self,
        bytes: &[u8],
        message: Option<&str>,
        may_be_bare: bool,
    ) -> Result<Vec<u8>, InvalidPayload> {
        let not_text =
            |_| InvalidPayload { path: String::new(), reason: "it is binary, not JSON".to_owned() };
        let text = str::from_utf8(bytes).map_err(not_text)?;
        let encode =
            |json: &str| self.schema.encode(self.id, message, json, &mut Steps::for_payloads(json.len()));
        match encode(text) {
            Err(error) if may_be_bare => encode(&serde_json::Value::from(text).to_string()).or(Err(error)),
            encoded => encoded,
        }
    }
}

/// Returns the version that a line names. Its id is ignored, because the line can be from another
/// cluster.
fn version_of(schema: &RecordSchema, part: RecordPart) -> Result<VersionName, SendError> {
    let no_subject = || SendError::Invalid(format!("`{}Schema` has no `subject`", part.name()));
    let subject = schema.subject.as_deref().ok_or_else(no_subject)?;
    let subject = subject.parse::<Subject>().map_err(|error| SendError::Invalid(error.to_string()))?;
    Ok(VersionName { subject, number: schema.version })
}

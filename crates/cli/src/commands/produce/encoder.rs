//! Encodes JSON keys and values with schemas from the registry.

use std::collections::{BTreeMap, btree_map::Entry};

use clap::Args;
use common::{SchemaId, schemas::SchemaFormat};
use http_api::{
    records::RecordSchema,
    schemas::{Subject, VersionSelector},
};
use kafka_client::Cluster;
use schema_formats::{InvalidPayload, Schema, Steps};

use super::input::{DataForm, ParsedRecord};
use crate::{
    commands::schema::{RecordPart, Registry, VersionArg, name_version},
    connection::ConnectionArgs,
    exit::Failure,
};

/// The options that select schemas.
#[derive(Debug, Args)]
pub(super) struct SchemaOptions {
    /// Encode each value, which is JSON, with the latest version of this subject, or with version N
    #[arg(long, alias = "value-schema", value_name = "SUBJECT[:N]")]
    pub(super) schema: Option<VersionArg>,
    /// Encode each key with this subject
    #[arg(long, value_name = "SUBJECT[:N]")]
    pub(super) key_schema: Option<VersionArg>,
    /// Protobuf message of the values [default: the first one in the schema]
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
}

impl SchemaOptions {
    fn of(&self, part: RecordPart) -> Option<&VersionArg> {
        if part == RecordPart::Key { self.key_schema.as_ref() } else { self.schema.as_ref() }
    }
}

struct LoadedVersion {
    id: SchemaId,
    /// The name for messages.
    name: String,
    schema: Schema,
}

/// Encodes records. It connects to the registry only when it needs a schema.
pub(super) struct Encoder<'a> {
    options: &'a SchemaOptions,
    connection: &'a ConnectionArgs,
    unverified: Option<Cluster>,
    registry: Option<Registry>,
    /// The latest version of a subject has no number here, and is requested only once.
    versions: BTreeMap<(Subject, Option<i32>), LoadedVersion>,
}

impl<'a> Encoder<'a> {
    /// Loads the schemas of the options, so that an error appears before the user types any input.
    pub(super) async fn new(
        options: &'a SchemaOptions,
        connection: &'a ConnectionArgs,
        unverified: Option<Cluster>,
    ) -> Result<Self, Failure> {
        let mut encoder = Self { options, connection, unverified, registry: None, versions: BTreeMap::new() };
        for named in RecordPart::BOTH.into_iter().filter_map(|part| options.of(part)) {
            encoder.load(named).await?;
        }
        Ok(encoder)
    }

    /// Replaces each key and value that has a schema with its encoded form.
    pub(super) async fn encode(&mut self, record: &mut ParsedRecord) -> Result<(), Failure> {
        let parts = [
            (RecordPart::Key, &mut record.key, &record.key_form),
            (RecordPart::Value, &mut record.value, &record.value_form),
        ];
        for (part, data, form) in parts {
            let own = match form {
                DataForm::Stored => continue,
                DataForm::Text => None,
                DataForm::Json(own) => own.as_deref(),
            };
            let named = match (self.options.of(part), own) {
                (Some(named), _) => named.clone(),
                (None, Some(own)) => version_of(own, part)?,
                (None, None) => continue,
            };
            // `dmq consume` prints a null key as an empty text.
            data.take_if(|key| part == RecordPart::Key && key.is_empty());
            let Some(bytes) = data else { continue };
            let option = self.options.message.as_deref().filter(|_| part == RecordPart::Value);
            let version = self.load(&named).await?;
            let is_protobuf = version.schema.format() == SchemaFormat::Protobuf;
            let message = option.or_else(|| own?.message.as_deref().filter(|_| is_protobuf));
            let may_be_bare = part == RecordPart::Key && *form == DataForm::Text;
            *bytes = version.encode(bytes, message, may_be_bare).map_err(|error| {
                let advice =
                    if bytes.is_empty() { "\n     for a tombstone, add --empty-as-null" } else { "" };
                Failure::failed(format!(
                    "the {} does not match {}: {error}{advice}",
                    part.name(),
                    version.name
                ))
            })?;
            // The header would take precedence over the new prefix.
            record.headers.retain(|(name, _)| name != part.header());
        }
        Ok(())
    }

    async fn load(&mut self, named: &VersionArg) -> Result<&LoadedVersion, Failure> {
        let number = if let VersionSelector::Number(number) = named.selector() { Some(number) } else { None };
        let entry = match self.versions.entry((named.subject.clone(), number)) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        if self.registry.is_none() {
            self.registry = Box::pin(Registry::find(self.connection, self.unverified.as_ref())).await?;
        }
        let registry = self.registry.as_ref().ok_or_else(|| {
            Failure::usage(
                "the registry of these brokers is unknown; add `--metadata HOST:9091` of their cluster",
            )
        })?;
        let version = Box::pin(registry.version(&named.subject, named.selector())).await?;
        let schema = Box::pin(registry.parse(&version)).await?;
        let name = name_version(&version.subject, version.version);
        Ok(entry.insert(LoadedVersion { id: version.id, name, schema }))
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
fn version_of(schema: &RecordSchema, part: RecordPart) -> Result<VersionArg, Failure> {
    let no_subject = || Failure::failed(format!("`{}Schema` has no `subject`", part.name()));
    let subject = schema.subject.as_deref().ok_or_else(no_subject)?.parse().map_err(Failure::failed)?;
    Ok(VersionArg { subject, version: schema.version.map(VersionSelector::Number) })
}

//! Parses schema files: JSON with `//` comments.

use serde::Deserialize;

use super::versions::Versions;

/// A schema file: a request or a response, or the key or the value of a record.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Schema {
    pub(super) api_key: i16,
    #[serde(rename = "type")]
    _type: String,
    #[serde(rename = "listeners", default)]
    _listeners: Vec<String>,
    pub(super) name: String,
    #[serde(deserialize_with = "versions")]
    pub(super) valid_versions: Versions,
    #[serde(deserialize_with = "versions")]
    pub(super) flexible_versions: Versions,
    /// Whether the highest version is still in development.
    #[serde(default)]
    latest_version_unstable: bool,
    pub(super) fields: Vec<Field>,
    #[serde(default)]
    pub(super) common_structs: Vec<CommonStruct>,
}

/// A structure that several fields use.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct CommonStruct {
    pub(super) name: String,
    #[serde(rename = "versions")]
    _versions: String,
    pub(super) fields: Vec<Field>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Field {
    pub(super) name: String,
    #[serde(rename = "type")]
    pub(super) kind: String,
    /// By default, the versions in which the field is tagged.
    #[serde(deserialize_with = "versions", default = "no_versions")]
    pub(super) versions: Versions,
    #[serde(deserialize_with = "versions", default = "no_versions")]
    pub(super) nullable_versions: Versions,
    #[serde(deserialize_with = "versions", default = "no_versions")]
    pub(super) tagged_versions: Versions,
    pub(super) tag: Option<u32>,
    /// Like Kafka's generator, this treats a plain `null` as no default, and `"null"` as null.
    #[serde(default)]
    pub(super) default: Option<serde_json::Value>,
    /// Whether a version without this field may drop its value.
    #[serde(default)]
    pub(super) ignorable: bool,
    /// Kafka's description of the field. It is not copied.
    #[serde(rename = "about", default)]
    _about: String,
    /// Fields of the structure that this field declares.
    pub(super) fields: Option<Vec<Field>>,
    #[serde(rename = "mapKey", default)]
    _map_key: bool,
    /// The kind of resource that the field names, such as `topicName`.
    pub(super) entity_type: Option<String>,
    #[serde(rename = "zeroCopy", default)]
    _zero_copy: bool,
}

/// Parses a schema file. Unstable versions are omitted.
pub(super) fn parse(text: &str) -> Result<Schema, String> {
    let json: String =
        text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
    let mut schema: Schema =
        serde_json::from_str(&json).map_err(|error| format!("cannot parse the schema: {error}"))?;
    if schema.latest_version_unstable {
        schema.valid_versions.max -= 1;
    }
    schema.fields.iter_mut().for_each(Field::complete_versions);
    Ok(schema)
}

impl Field {
    fn complete_versions(&mut self) {
        if self.versions.is_none() {
            self.versions = self.tagged_versions;
        }
        self.fields.iter_mut().flatten().for_each(Self::complete_versions);
    }
}

fn versions<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Versions, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

fn no_versions() -> Versions {
    Versions::NONE
}

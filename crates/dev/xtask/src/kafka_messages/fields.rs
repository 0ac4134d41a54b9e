//! Generates the fields of all messages as JSON, from which the lab builds its attacks.

use serde::Serialize;

use super::{
    schema::{Field, Schema},
    versions::Versions,
};

/// The generated file, relative to the root of the workspace.
pub(super) const FILE: &str = "crates/dev/lab/src/attack/kafka_fields.json";

#[derive(Serialize)]
struct FieldEntry<'a> {
    name: &'a str,
    kind: &'a str,
    versions: [i16; 2],
    #[serde(skip_serializing_if = "Option::is_none")]
    nullable: Option<[i16; 2]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tag: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entity: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<Self>,
}

/// Returns the content of [`FILE`], with one line for each message.
pub(super) fn file<'a>(messages: impl Iterator<Item = &'a Schema>) -> Result<String, String> {
    let mut lines = Vec::new();
    for schema in messages {
        let fields = serde_json::to_string(&entries(schema, &schema.fields));
        lines.push(format!("\"{}\":{}", schema.name, fields.map_err(|error| error.to_string())?));
    }
    Ok(format!("{{\n{}\n}}\n", lines.join(",\n")))
}

fn entries<'a>(schema: &'a Schema, fields: &'a [Field]) -> Vec<FieldEntry<'a>> {
    let bounds = |versions: Versions| [versions.min, versions.max];
    let entry = |field: &'a Field| {
        let common = schema.common_structs.iter().find(|it| it.name == field.kind.trim_start_matches("[]"));
        let inner = field.fields.as_ref().or_else(|| common.map(|it| &it.fields));
        FieldEntry {
            name: &field.name,
            kind: &field.kind,
            versions: bounds(field.versions),
            nullable: (!field.nullable_versions.is_none()).then(|| bounds(field.nullable_versions)),
            tag: field.tag,
            entity: field.entity_type.as_deref(),
            default: field
                .default
                .as_ref()
                .map(|it| it.as_str().map_or_else(|| it.to_string(), str::to_owned)),
            fields: inner.map(|inner| entries(schema, inner)).unwrap_or_default(),
        }
    };
    fields.iter().map(entry).collect()
}

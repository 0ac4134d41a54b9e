//! The JSON schema of `services.json`, generated from the declarations of its fields.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};

use super::{
    cluster::FILE,
    fields::{Field, FieldKind, Presence, Section},
};

/// Returns the schema (draft 2020-12), which is stored in `docs/reference/services.schema.json`. A
/// schema cannot express rules that involve several fields; only the parser checks them.
pub fn json_schema() -> String {
    let mut schema = section(&FILE);
    if let Value::Object(entries) = &mut schema {
        entries.insert("$schema".to_owned(), json!("https://json-schema.org/draft/2020-12/schema"));
        entries.insert("title".to_owned(), json!("services.json of DistributedMQ"));
    }
    format!("{schema:#}\n")
}

fn section(section: &Section) -> Value {
    let properties: Map<String, Value> =
        section.fields.iter().map(|declared| (declared.name.to_owned(), field(declared))).collect();
    let required: Vec<&str> = section
        .fields
        .iter()
        .filter(|field| field.presence == Presence::Required)
        .map(|field| field.name)
        .collect();
    json!({
        "type": "object",
        "description": section.description,
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

fn field(field: &Field) -> Value {
    let mut schema = kind(&field.kind);
    if let Value::Object(entries) = &mut schema {
        entries.insert("description".to_owned(), json!(field.description));
        if let Presence::Default(text) = field.presence
            && let Ok(default) = serde_json::from_str::<Value>(text)
        {
            entries.insert("default".to_owned(), default);
        }
    }
    schema
}

fn integer(bounds: &RangeInclusive<u64>, unit: &str) -> Value {
    let minimum = bounds.start();
    let maximum = bounds.end();
    if unit != "ms" {
        return json!({"type": "integer", "minimum": minimum, "maximum": maximum});
    }
    let pattern = "^[0-9.]+ ?[A-Za-z]+$";
    json!({"type": ["integer", "string"], "minimum": minimum, "maximum": maximum, "pattern": pattern})
}

fn kind(kind: &FieldKind) -> Value {
    match kind {
        FieldKind::Integer(bounds, unit) => integer(bounds, unit),
        FieldKind::IntegerPair(bounds, unit) => {
            json!({"type": "array", "minItems": 2, "maxItems": 2, "items": integer(bounds, unit)})
        }
        FieldKind::Name(length_max) => {
            json!({"type": "string", "pattern": format!("^[A-Za-z0-9._-]{{1,{length_max}}}$")})
        }
        FieldKind::Text(bytes_max) => json!({"type": "string", "minLength": 1, "maxLength": bytes_max}),
        FieldKind::Choice(words) => json!({"type": "string", "enum": words}),
        FieldKind::Host => json!({"type": "string", "minLength": 1, "maxLength": 253}),
        FieldKind::Url => json!({"type": "string", "pattern": "^http://.+:[0-9]{1,5}/?$"}),
        FieldKind::HttpsUrl => json!({"type": "string", "pattern": "^https://.+$"}),
        FieldKind::Database => {
            json!({"type": "string", "pattern": "^(sqlite:.+|postgres(ql)?://.+|\\$\\{.+)$"})
        }
        FieldKind::Directory => json!({"type": "string", "minLength": 1, "maxLength": 4096}),
        FieldKind::Section(inner) => section(inner),
        FieldKind::List(inner, min, max) => {
            json!({"type": "array", "minItems": min, "maxItems": max, "items": section(inner)})
        }
    }
}

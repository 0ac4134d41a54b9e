//! Parses schemas. These functions block, so call them in
//! [`compute`](super::SchemaService::compute).

use common::schemas::SchemaFormat;
use http_api::schemas::TextForm;
use registry::{References, RegistryError, SchemaDetails, SchemaDraft, SchemaText};
use schema_formats::{InvalidSchema, ReferencedSchema, Schema};

/// Parses a schema that the owner has returned. It blocks.
///
/// # Errors
/// Returns [`InvalidSchema`] for a schema that was imported although it is invalid.
pub fn parse_details(details: &SchemaDetails) -> Result<Schema, InvalidSchema> {
    let referenced =
        details.referenced.iter().map(|it| ReferencedSchema { name: &it.name, text: &it.schema });
    Schema::parse(details.schema.schema_type, &details.schema.schema, &referenced.collect::<Vec<_>>())
}

/// Parses a stored schema, even if the memory limit was higher at its registration.
pub(super) fn parse(
    format: SchemaFormat,
    text: &SchemaText,
    references: &References,
) -> Result<Schema, InvalidSchema> {
    parse_within(format, text, references, false, usize::MAX)
}

fn parse_within(
    format: SchemaFormat,
    text: &SchemaText,
    references: &References,
    normalize: bool,
    bytes_max: usize,
) -> Result<Schema, InvalidSchema> {
    let mut texts = Vec::with_capacity(references.all.len());
    for referenced in &references.all {
        if referenced.schema.format != format {
            let name = &referenced.name;
            let other = referenced.schema.format;
            return Err(InvalidSchema(format!("reference `{name}` is {other}, not {format}")));
        }
        texts.push((referenced.name.as_str(), referenced.schema.text.unescape()));
    }
    let referenced: Vec<_> = texts.iter().map(|(name, text)| ReferencedSchema { name, text }).collect();
    let parse = if normalize { Schema::parse_normalized } else { Schema::parse_within };
    parse(format, &text.unescape(), &referenced, bytes_max)
}

/// Parses a draft, and gives it its printed text and its fingerprints.
pub(super) fn parse_draft(
    draft: &mut SchemaDraft,
    normalize: bool,
    bytes_max: usize,
) -> Result<Schema, RegistryError> {
    let schema = parse_within(draft.format, &draft.received, &draft.references, normalize, bytes_max)
        .map_err(|error| {
            let advice = advise_on_request(draft.format, &draft.received.unescape());
            RegistryError::invalid_schema(format_args!("{error}{advice}"))
        })?;
    let form =
        if normalize { schema_formats::TextForm::Normalized } else { schema_formats::TextForm::Stored };
    let text = schema.text(form);
    draft.set_parsed(&text, &schema.normal_form(), &schema.lookup_forms())?;
    draft.hashed_text = schema.hashed_text().map(SchemaText::new);
    drop(text);
    if normalize {
        // A version with the received text can have other message indexes than this client writes.
        draft.received = draft.text().clone();
    }
    Ok(schema)
}

/// Parses the text that a draft would store, and gives the draft the fingerprint of that text.
pub(super) fn parse_printed(draft: &mut SchemaDraft) -> Result<Schema, RegistryError> {
    let schema = parse(draft.format, draft.text(), &draft.references)
        .map_err(|error| RegistryError::invalid_schema(format_args!("as the registry prints it, {error}")))?;
    draft.set_parsed(&draft.text().unescape(), &schema.normal_form(), &schema.lookup_forms())?;
    Ok(schema)
}

/// Names the field that the request for an invalid schema probably lacks. Avro is the default.
fn advise_on_request(format: SchemaFormat, text: &str) -> &'static str {
    let is_object = text.trim_start().starts_with('{');
    match format {
        _ if text.is_empty() => "; send the schema as a JSON string in the field `schema`",
        SchemaFormat::Avro if !is_object && text.contains("message ") => {
            r#"; for Protobuf, add "schemaType": "PROTOBUF""#
        }
        SchemaFormat::Avro if text.contains("\"object\"") && !text.contains("\"fields\"") => {
            r#"; for JSON Schema, add "schemaType": "JSON""#
        }
        _ => "",
    }
}

/// Returns the form to print, unless it is the stored text.
pub(super) fn printed_form(format: SchemaFormat, form: TextForm) -> Option<schema_formats::TextForm> {
    match (format, form) {
        (SchemaFormat::Avro, TextForm::Resolved) => Some(schema_formats::TextForm::Resolved),
        (SchemaFormat::Protobuf, TextForm::Serialized) => Some(schema_formats::TextForm::Serialized),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_schema_names_the_field_that_its_request_lacks() {
        let advice = |text| advise_on_request(SchemaFormat::Avro, text);
        assert!(advice("").contains("`schema`"));
        assert!(advice("message A {}").contains("PROTOBUF"));
        assert!(advice(r#"{"type": "object"}"#).contains("JSON Schema"));
        assert_eq!(advice(r#"{"doc": "a message ", "fields": [{"type": "object"}]}"#), "");
    }
}

//! A parsed schema of any format.

use std::borrow::Cow;

use common::{
    SchemaId,
    schemas::{
        FindingSeverity, REFERENCED_BYTES_MAX, REFERENCES_MAX, SCHEMA_BYTES_MAX, SchemaFinding, SchemaFormat,
    },
};

use crate::{
    Framed, InvalidPayload, InvalidSchema, ReferencedSchema, Steps, TextForm,
    arguments::Comparison,
    avro::{self, AvroSchema},
    framing,
    json_schema::{self, JsonSchema},
    protobuf::{self, Numbering, ProtobufSchema},
    steps::OutOfSteps,
};

/// The memory that the parsers of Avro and JSON Schema fill in one microsecond.
const BYTES_PER_MICROSECOND: usize = 200;

/// The peak memory of those parsers, as a multiple of that of the JSON values in their input.
const PARSING_FACTOR: usize = 3;

/// A valid schema with all schemas that it references.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(Box<AvroSchema>),
    Protobuf(Box<ProtobufSchema>),
    Json(Box<JsonSchema>),
}

macro_rules! of_any_format {
    ($schema:expr, $it:ident => $call:expr) => {
        match &$schema.0 {
            Parsed::Avro($it) => $call,
            Parsed::Protobuf($it) => $call,
            Parsed::Json($it) => $call,
        }
    };
}

/// Returns the names that a text uses but does not define: full names of Avro types, paths of
/// Protobuf imports that are not built in, or the documents in `$ref`.
///
/// # Errors
/// Returns [`InvalidSchema`] if the syntax is invalid.
pub fn imports(format: SchemaFormat, text: &str) -> Result<Vec<String>, InvalidSchema> {
    check_sizes(text, &[])?;
    match format {
        SchemaFormat::Avro => avro::imports(text),
        SchemaFormat::Protobuf => protobuf::imports(text),
        SchemaFormat::Json => json_schema::imports(text),
    }
}

fn check_sizes(text: &str, references: &[ReferencedSchema<'_>]) -> Result<(), InvalidSchema> {
    let total = text.len() + references.iter().map(|it| it.text.len()).sum::<usize>();
    let limits = [
        (text.len(), SCHEMA_BYTES_MAX, "bytes"),
        (references.len(), REFERENCES_MAX, "references"),
        (total, REFERENCED_BYTES_MAX, "bytes with its references"),
    ];
    match limits.into_iter().find(|(value, max, _)| value > max) {
        Some((value, max, unit)) => {
            Err(InvalidSchema(format!("the schema has {value} {unit}; the maximum is {max}")))
        }
        None => Ok(()),
    }
}

impl Schema {
    /// Parses a schema. `references` has all direct and indirect references once, each after those
    /// that it uses. Protobuf can be text or a `FileDescriptorProto` in base64.
    pub fn parse(
        format: SchemaFormat,
        text: &str,
        references: &[ReferencedSchema<'_>],
    ) -> Result<Self, InvalidSchema> {
        Self::parse_within(format, text, references, usize::MAX)
    }

    /// Like [`parse`](Self::parse), but refuses a schema that needs more than about `bytes_max` of
    /// memory. A parser can need several hundred times the size of its text.
    pub fn parse_within(
        format: SchemaFormat,
        text: &str,
        references: &[ReferencedSchema<'_>],
        bytes_max: usize,
    ) -> Result<Self, InvalidSchema> {
        Self::build(format, text, references, Numbering::AsDeclared, bytes_max)
    }

    /// Like [`parse_within`](Self::parse_within), for a client that uses [`TextForm::Normalized`].
    /// In that form, a Protobuf message can have other indexes and an Avro field can lose its
    /// default, so the normal form can differ.
    pub fn parse_normalized(
        format: SchemaFormat,
        text: &str,
        references: &[ReferencedSchema<'_>],
        bytes_max: usize,
    ) -> Result<Self, InvalidSchema> {
        Self::build(format, text, references, Numbering::Normalized, bytes_max)
    }

    fn build(
        format: SchemaFormat,
        text: &str,
        references: &[ReferencedSchema<'_>],
        numbering: Numbering,
        bytes_max: usize,
    ) -> Result<Self, InvalidSchema> {
        check_sizes(text, references)?;
        if format != SchemaFormat::Protobuf {
            let texts = references.iter().map(|it| it.text).chain([text]);
            if texts.map(json_schema::parsed_bytes).sum::<usize>() > bytes_max / PARSING_FACTOR {
                return Err(InvalidSchema::exceeds_memory(bytes_max));
            }
        }
        let schema = Self(match format {
            SchemaFormat::Avro => Parsed::Avro(Box::new(match numbering {
                Numbering::Normalized => AvroSchema::parse_normalized(text, references)?,
                Numbering::AsDeclared => AvroSchema::parse(text, references)?,
            })),
            SchemaFormat::Protobuf => {
                Parsed::Protobuf(Box::new(ProtobufSchema::parse(text, references, numbering, bytes_max)?))
            }
            SchemaFormat::Json => Parsed::Json(Box::new(JsonSchema::parse(text, references)?)),
        });
        if schema.memory_bytes() > bytes_max {
            return Err(InvalidSchema::exceeds_memory(bytes_max));
        }
        Ok(schema)
    }

    /// Returns the language of the schema.
    pub fn format(&self) -> SchemaFormat {
        match self.0 {
            Parsed::Avro(_) => SchemaFormat::Avro,
            Parsed::Protobuf(_) => SchemaFormat::Protobuf,
            Parsed::Json(_) => SchemaFormat::Json,
        }
    }

    /// Whether the client that sent this Protobuf schema writes indexes that would lead to other
    /// messages in the normalized text. `client_normalizes` is false if only the registry does.
    pub fn needs_declared_indexes(&self, client_normalizes: bool) -> bool {
        matches!(&self.0, Parsed::Protobuf(it) if it.needs_declared_indexes(client_normalizes))
    }

    /// Checks the rules that hold only for new schemas, such as valid names and defaults.
    pub fn check_new(&self) -> Result<(), InvalidSchema> {
        of_any_format!(self, it => it.check_new())
    }

    /// Prints the schema.
    pub fn text(&self, form: TextForm) -> Cow<'_, str> {
        of_any_format!(self, it => it.text(form))
    }

    /// Returns the text that Confluent's registry prints and hashes, if it is not the stored one.
    pub fn hashed_text(&self) -> Option<&str> {
        if let Parsed::Protobuf(it) = &self.0 { it.hashed_text.as_deref() } else { None }
    }

    /// Returns bytes that are equal for two spellings of one schema. They do not include the
    /// references. Registries store their hash, so the form must never change.
    pub fn normal_form(&self) -> Vec<u8> {
        of_any_format!(self, it => it.normal_form())
    }

    /// Returns the forms that a lookup compares if no normal form is equal, the strictest first.
    /// Only Avro has some: without `avro.java.string`, then also with all references inlined.
    pub fn lookup_forms(&self) -> Vec<Vec<u8>> {
        match &self.0 {
            Parsed::Avro(it) => it.lookup_forms(),
            Parsed::Protobuf(_) | Parsed::Json(_) => Vec::new(),
        }
    }

    /// Estimates the memory of the parsed schema, in bytes.
    pub fn memory_bytes(&self) -> usize {
        of_any_format!(self, it => it.memory_bytes())
    }

    /// Estimates the time that [`parse`](Self::parse) has taken, in microseconds.
    pub(crate) fn parsing_micros(&self) -> usize {
        match &self.0 {
            // It keeps little of what it has parsed.
            Parsed::Protobuf(it) => it.parsing_work,
            Parsed::Avro(it) => it.values.max(self.memory_bytes() / BYTES_PER_MICROSECOND),
            Parsed::Json(_) => self.memory_bytes() / BYTES_PER_MICROSECOND,
        }
    }

    /// Returns the name that `RecordNameStrategy` uses: the full name of the Avro type or of the
    /// record's Protobuf message, or the `title` of a JSON Schema.
    pub fn record_name(&self, record: &Framed<'_>) -> Option<String> {
        match &self.0 {
            Parsed::Avro(it) => it.record_name(),
            Parsed::Protobuf(it) => it.record_name(&record.indexed_payload().ok()?.0),
            Parsed::Json(it) => it.record_name(),
        }
    }

    /// Checks only the framing. For Protobuf, the indexes must lead to a message.
    pub fn validate_framing(&self, record: &Framed<'_>) -> Result<(), InvalidPayload> {
        match &self.0 {
            Parsed::Protobuf(it) => it.check_indexes(&record.indexed_payload()?.0),
            Parsed::Avro(_) | Parsed::Json(_) => Ok(()),
        }
    }

    /// Checks that the payload is valid and has no trailing bytes.
    ///
    /// # Errors
    /// Returns [`InvalidPayload`], also if `steps` are used up.
    pub fn validate(&self, record: &Framed<'_>, steps: &mut Steps) -> Result<(), InvalidPayload> {
        match &self.0 {
            Parsed::Avro(it) => steps.with_short_steps(|steps| it.validate(record.payload(), steps)),
            Parsed::Protobuf(it) => {
                let (indexes, payload) = record.indexed_payload()?;
                steps.with_short_steps(|steps| it.validate(&indexes, payload, steps))
            }
            Parsed::Json(it) => it.validate(record.payload(), steps),
        }
    }

    /// Returns the payload as one line of JSON. [`encode`](Self::encode) accepts it if the payload
    /// is valid.
    ///
    /// # Errors
    /// Returns [`InvalidPayload`], also if `steps` are used up. They also limit the output.
    pub fn decode(&self, record: &Framed<'_>, steps: &mut Steps) -> Result<String, InvalidPayload> {
        match &self.0 {
            Parsed::Avro(it) => it.decode(record.payload(), steps),
            Parsed::Protobuf(it) => {
                let (indexes, payload) = record.indexed_payload()?;
                it.decode(&indexes, payload, steps)
            }
            Parsed::Json(it) => it.decode(record.payload(), steps),
        }
    }

    /// Converts JSON to a key or value with the prefix `id`. `message` selects a Protobuf message
    /// by its full or short name; the default is the first one.
    ///
    /// # Errors
    /// Returns [`InvalidPayload`], also if `steps` are used up.
    pub fn encode(
        &self,
        id: SchemaId,
        message: Option<&str>,
        json: &str,
        steps: &mut Steps,
    ) -> Result<Vec<u8>, InvalidPayload> {
        let (indexes, payload) = match &self.0 {
            Parsed::Protobuf(it) => {
                it.encode(message, json, steps).map(|(indexes, payload)| (Some(indexes), payload))?
            }
            _ if message.is_some() => {
                return Err(InvalidPayload::whole("only a Protobuf schema has several messages"));
            }
            Parsed::Avro(it) => (None, it.encode(json, steps)?),
            Parsed::Json(it) => (None, it.encode(json, steps)?),
        };
        let mut bytes = framing::prefix(id, indexes.as_deref());
        bytes.extend(payload);
        Ok(bytes)
    }

    /// Checks that a consumer with this schema can read a record that was written with `writer`.
    /// Unlike a comparison, this accepts a record that does not use the changed part.
    ///
    /// # Errors
    /// Returns [`InvalidPayload`] with the first place that the consumer cannot read.
    pub fn check_reads(
        &self,
        writer: &Self,
        record: &Framed<'_>,
        steps: &mut Steps,
    ) -> Result<(), InvalidPayload> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => {
                reader.check_reads(writer, record.payload(), steps)
            }
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => {
                let (indexes, payload) = record.indexed_payload()?;
                reader.check_reads(writer, &indexes, payload, steps)
            }
            (Parsed::Json(reader), Parsed::Json(_)) => reader.validate(record.payload(), steps),
            _ => Err(InvalidPayload::whole(format!(
                "the record is {}, not {}",
                writer.format(),
                self.format()
            ))),
        }
    }

    /// Returns what matters in the change from this schema to `new`.
    pub(crate) fn compare(
        &self,
        new: &Self,
        comparison: Comparison,
        steps: &mut Steps,
    ) -> Result<Vec<SchemaFinding>, OutOfSteps> {
        match (&self.0, &new.0) {
            (Parsed::Avro(old), Parsed::Avro(new)) => old.compare(new, comparison, steps),
            (Parsed::Protobuf(old), Parsed::Protobuf(new)) => old.compare(new, comparison, steps),
            (Parsed::Json(old), Parsed::Json(new)) => old.compare(new, comparison, steps),
            _ => Ok(vec![SchemaFinding {
                severity: FindingSeverity::Error,
                code: "FORMAT_CHANGED".to_owned(),
                path: "schemaType".to_owned(),
                old: Some(self.format().to_string()),
                new: Some(new.format().to_string()),
                reason: "a consumer reads only one format".to_owned(),
                fix: "use a new topic and subject for the other format".to_owned(),
            }]),
        }
    }
}

//! [`DecodedRecord`]: a record whose key and value are JSON if they have a schema.

use std::sync::Arc;

use common::schemas::{SchemaFormat, SchemaKey};
use http_api::records::RecordSchema;
use kafka_client::Record;
use schema_formats::{Framed, Steps};

use crate::schemas::{KnownSchema, RecordPart, Resolved, SchemaCache};

/// A key or value that names a schema.
#[derive(Debug)]
pub(crate) struct DecodedPart {
    /// `None` if `schema` has an error.
    pub(crate) json: Option<String>,
    pub(crate) schema: RecordSchema,
}

/// A stored record, with the decoded form of each part that names a schema.
#[derive(Debug)]
pub(crate) struct DecodedRecord<'a> {
    pub(crate) stored: Record<'a>,
    pub(crate) key: Option<Box<DecodedPart>>,
    pub(crate) value: Option<Box<DecodedPart>>,
}

impl SchemaCache {
    /// Decodes a visited record.
    pub(crate) fn decode<'a>(&self, topic: &Arc<str>, stored: Record<'a>) -> DecodedRecord<'a> {
        let [key, value] = RecordPart::BOTH.map(|part| match self.resolve(topic, part, &stored) {
            Resolved::Plain => None,
            Resolved::Known(known, framed) => {
                Some(Box::new(decode(known, &framed, part.of(&stored).unwrap_or_default().len())))
            }
            Resolved::Unusable(key, reason) => {
                let id = if let SchemaKey::Id(id) = key { Some(id) } else { None };
                let schema = RecordSchema { id, error: Some(reason), ..RecordSchema::default() };
                Some(Box::new(DecodedPart { json: None, schema }))
            }
        });
        DecodedRecord { stored, key, value }
    }
}

fn decode(known: &KnownSchema, framed: &Framed<'_>, bytes: usize) -> DecodedPart {
    let parsed = known.parsed.as_ref();
    let decoded = parsed.map_err(Clone::clone).and_then(|schema| {
        schema.decode(framed, &mut Steps::for_payloads(bytes)).map_err(|error| error.to_string())
    });
    let protobuf = parsed.ok().filter(|schema| schema.format() == SchemaFormat::Protobuf);
    let schema = RecordSchema {
        id: Some(known.version.id),
        subject: Some(known.version.subject.to_string()),
        version: Some(known.version.version),
        schema_type: parsed.ok().map(schema_formats::Schema::format),
        message: protobuf.and_then(|schema| schema.record_name(framed)),
        error: decoded.as_ref().err().cloned(),
    };
    DecodedPart { json: decoded.ok(), schema }
}

impl DecodedRecord<'_> {
    pub(crate) fn part(&self, part: RecordPart) -> Option<&DecodedPart> {
        if part == RecordPart::Key { self.key.as_deref() } else { self.value.as_deref() }
    }

    /// Returns the JSON of a decoded part.
    pub(crate) fn json(&self, part: RecordPart) -> Option<&str> {
        self.part(part)?.json.as_deref()
    }

    /// Returns the JSON of a decoded part, and the stored bytes of any other.
    pub(crate) fn bytes(&self, part: RecordPart) -> Option<&[u8]> {
        self.json(part).map(str::as_bytes).or_else(|| part.of(&self.stored))
    }
}

/// Describes the schema of a decoded key or value: "version 3 of `orders-value` (id 7, AVRO)".
pub fn describe_schema(schema: &RecordSchema) -> String {
    let id = schema.id.map(|id| format!("id {id}"));
    let details =
        id.into_iter().chain(schema.schema_type.map(|it| it.to_string())).chain(schema.message.clone());
    let details = details.collect::<Vec<_>>().join(", ");
    match schema.subject.as_ref().zip(schema.version) {
        Some((subject, version)) => format!("version {version} of `{subject}` ({details})"),
        None => details,
    }
}

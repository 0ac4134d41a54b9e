//! Examples for each rule. The system tests compare generated schemas with Java's library.

mod compatibility;
mod hostile;
mod library;
mod payloads;
mod schemas;

use common::schemas::{CompatibilityPolicy, Direction, SchemaFinding};

use super::AvroSchema;
use crate::{InvalidPayload, Steps, arguments::Comparison};

fn parse(text: &str) -> AvroSchema {
    AvroSchema::parse(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn parse_error(text: &str) -> String {
    AvroSchema::parse(text, &[]).map(drop).unwrap_err().0
}

/// Returns a record named `Order` with these fields.
fn order(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"Order","namespace":"shop","fields":[{fields}]}}"#)
}

/// Returns a record with one field `a` of this type.
fn with_field(field_type: &str) -> String {
    order(&format!(r#"{{"name":"a","type":{field_type}}}"#))
}

fn logical(underlying: &str, name: &str) -> String {
    format!(r#"{{"type":"{underlying}","logicalType":"{name}"}}"#)
}

fn decimal(precision: u32, scale: u32) -> String {
    format!(r#"{{"type":"bytes","logicalType":"decimal","precision":{precision},"scale":{scale}}}"#)
}

fn findings(old: &str, new: &str, direction: Direction) -> Vec<SchemaFinding> {
    let comparison = Comparison { direction, policy: CompatibilityPolicy::Strict };
    parse(old).compare(&parse(new), comparison, &mut Steps::for_comparisons()).unwrap()
}

fn encode(schema: &AvroSchema, json: &str) -> Result<Vec<u8>, InvalidPayload> {
    schema.encode(json, &mut Steps::for_payloads(json.len()))
}

fn decode(schema: &AvroSchema, payload: &[u8]) -> Result<String, InvalidPayload> {
    schema.decode(payload, &mut Steps::for_payloads(payload.len()))
}

fn validate(schema: &AvroSchema, payload: &[u8]) -> Result<(), InvalidPayload> {
    schema.validate(payload, &mut Steps::for_payloads(payload.len()))
}

fn check_reads(reader: &AvroSchema, writer: &AvroSchema, payload: &[u8]) -> Result<(), InvalidPayload> {
    reader.check_reads(writer, payload, &mut Steps::for_payloads(payload.len()))
}

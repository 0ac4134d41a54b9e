//! Tests of the whole format, through its public functions.

mod compatibility;
mod hostile;
mod payloads;
mod schemas;
mod texts;

use base64::{Engine, engine::general_purpose::STANDARD};
use common::{SchemaId, schemas::SchemaFormat};
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use crate::{Framed, InvalidSchema, ReferencedSchema, Schema, TextForm, framing::prefix};

fn parse_with(text: &str, references: &[(&str, &str)]) -> Result<Schema, InvalidSchema> {
    let references: Vec<_> = references.iter().map(|&(name, text)| ReferencedSchema { name, text }).collect();
    Schema::parse(SchemaFormat::Protobuf, text, &references)
}

#[track_caller]
fn parse(text: &str) -> Schema {
    parse_with(text, &[]).unwrap()
}

fn proto3_text(declarations: &str) -> String {
    format!("syntax = \"proto3\"; {declarations}")
}

#[track_caller]
fn proto3(declarations: &str) -> Schema {
    parse(&proto3_text(declarations))
}

#[track_caller]
fn assert_refused(text: &str, expected: &str) {
    let error = parse_with(text, &[]).map(drop).unwrap_err().0;
    assert!(error.contains(expected), "{error}");
}

fn descriptor(schema: &Schema) -> FileDescriptorProto {
    let bytes = STANDARD.decode(schema.text(TextForm::Serialized).as_bytes()).unwrap();
    FileDescriptorProto::decode(bytes.as_slice()).unwrap()
}

fn name_at(schema: &Schema, indexes: &[usize]) -> Option<String> {
    schema.record_name(&Framed::of(None, &prefix(SchemaId(1), Some(indexes))).unwrap())
}

/// Adds the prefix for the first message.
fn record(payload: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, 1, 0], payload].concat()
}

//! Tests of the whole format, through its public functions.

mod compatibility;
mod hostile;
mod payloads;
mod schemas;

use common::schemas::SchemaFormat;

use crate::{InvalidSchema, ReferencedSchema, Schema};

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

/// Adds the prefix for the first message.
fn record(payload: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, 1, 0], payload].concat()
}

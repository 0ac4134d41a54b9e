//! Tests through the public interface of the crate.

mod compatibility;
mod hostile;
mod patterns;
mod payloads;
mod texts;
mod unions;

use common::{SchemaId, schemas::SchemaFormat};

use crate::{Framed, InvalidPayload, InvalidSchema, ReferencedSchema, Schema, Steps};

/// Tests write `'` for `"`.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn try_parse(text: &str, references: &[(&str, &str)]) -> Result<Schema, InvalidSchema> {
    let texts: Vec<_> = references.iter().map(|it| (it.0, json(it.1))).collect();
    let references: Vec<_> = texts.iter().map(|(name, text)| ReferencedSchema { name, text }).collect();
    Schema::parse(SchemaFormat::Json, &json(text), &references)
}

fn parse(text: &str) -> Schema {
    try_parse(text, &[]).unwrap()
}

fn framed(payload: &str) -> Vec<u8> {
    [&[0, 0, 0, 0, 1], json(payload).as_bytes()].concat()
}

fn validate(schema: &Schema, payload: &str) -> Result<(), InvalidPayload> {
    let bytes = framed(payload);
    schema.validate(&Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(bytes.len()))
}

fn decode(schema: &Schema, payload: &str) -> Result<String, InvalidPayload> {
    let bytes = framed(payload);
    schema.decode(&Framed::of(None, &bytes).unwrap(), &mut Steps::for_payloads(bytes.len()))
}

fn encode(schema: &Schema, text: &str) -> Result<Vec<u8>, InvalidPayload> {
    schema.encode(SchemaId(1), None, &json(text), &mut Steps::for_payloads(text.len()))
}

fn join(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

/// Returns a schema whose root is definition 0. Each uses the next one as `NEXT`.
fn chain(length: usize, link: &str, end: &str) -> String {
    let links = join(length, |it| {
        format!("'{it}':{}", link.replace("NEXT", &format!("{{'$ref':'#/$defs/{}'}}", it + 1)))
    });
    format!("{{'$ref':'#/$defs/0','$defs':{{{links},'{length}':{end}}}}}")
}

//! Protobuf, with the syntaxes proto2 and proto3.
//!
//! `protox` parses a text, and `prost-reflect` resolves its names and options. Their descriptors
//! are large, so they are dropped after parsing. Payloads and comparisons use the compact `model`.

mod builtin;
mod compare;
mod decode;
mod encode;
mod indexes;
mod limits;
mod link;
mod model;
mod options;
mod print;
mod reads;
mod schema;
mod source;
#[cfg(test)]
mod tests;
mod validate;
mod visit;
mod well_known;
mod wire;

pub(crate) use schema::{ProtobufSchema, imports};

/// Appends a name to a scope, which is empty for a file without a package.
fn qualified(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// Returns the default JSON name of a field.
fn camel_case(name: &str) -> String {
    let mut parts = name.split('_');
    let mut out = parts.next().unwrap_or_default().to_owned();
    for mut characters in parts.map(str::chars) {
        out.extend(characters.next().map(|first| first.to_ascii_uppercase()));
        out.extend(characters);
    }
    out
}

//! Protobuf, with the syntaxes proto2 and proto3.
//!
//! `protox` parses a text, and `prost-reflect` resolves its names and options. Their descriptors
//! are large, so they are dropped after parsing. Payloads and comparisons use the compact `model`.
//! `syntax` produces the text that the registry stores.

mod aliases;
mod builtin;
mod compare;
mod decode;
mod encode;
mod indexes;
mod limits;
mod link;
mod model;
mod normal_form;
mod options;
mod reads;
mod schema;
mod source;
mod syntax;
#[cfg(test)]
mod tests;
mod validate;
mod visit;
mod well_known;
mod wire;

pub(crate) use indexes::Numbering;
pub use schema::with_map_entries;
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

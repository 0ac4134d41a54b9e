//! Apache Avro. Java's library is the reference for accepted schemas, printed text and verdicts.
//!
//! `parse` builds the graph in `types`, and each other module walks it. `tests/library.rs` shows
//! why the crate `apache-avro` is used only in tests.

mod check;
mod compare;
mod decode;
mod encode;
mod fault;
mod findings;
mod input;
mod logical;
mod matching;
mod parse;
mod print;
mod resolve;
mod schema;
#[cfg(test)]
mod tests;
mod types;
mod validate;
mod value;

pub(crate) use schema::{AvroSchema, imports};

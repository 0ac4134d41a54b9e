//! Apache Avro. The reference for accepted schemas, printed text and verdicts is Confluent's
//! registry, which uses Java's library.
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
mod normalize;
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

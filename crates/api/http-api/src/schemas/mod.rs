//! The REST API of the schema registry, which is that of Confluent's.
//!
//! It differs from the other APIs. [`registry::InputPlace`] decides about unknown fields and
//! parameters, and an error is a [`registry::RegistryError`]. The crate [`registry`] has the types
//! of all bodies.

pub mod paths;
mod problem;
mod query;

pub use query::{RegistryQuery, TextForm};

/// The media type of requests and responses.
pub const REGISTRY_JSON: &str = "application/vnd.schemaregistry.v1+json";

//! The cluster configuration file, `services.json`.
//!
//! - `cluster`, `members`, `listeners`, `broker_defaults`, `timings`, `security`: the sections.
//!   Each file has their type, the declarations of their fields, their reader and their writer.
//! - `fields`, `read`: the kinds of fields, and how their values are read.
//! - `checks`: rules that involve several fields. [`ClusterConfig::parse`] is the entry point.
//! - `docs`, `schema`: the tables in `docs/reference/configuration.md` and
//!   `docs/reference/services.schema.json`.
//!
//! Each field is declared once. The parser, the JSON schema and the documentation all use that
//! declaration. The parser is strict: it reports all errors at once, each with the path of the
//! field, its value and the allowed values.
//!
//! This crate does not perform I/O. `runtime::services_json` reads the file and the environment
//! variables.

mod broker_defaults;
mod checks;
mod cluster;
mod database;
mod docs;
mod error;
mod fields;
mod json;
mod listeners;
mod members;
mod path_list;
mod read;
mod schema;
mod security;
mod timings;

pub use broker_defaults::BrokerDefaults;
pub use cluster::ClusterConfig;
pub use database::{DatabaseKind, DatabaseUrl, InvalidDatabaseUrl, MissingVariable, redact_url};
pub use docs::markdown;
pub use error::{ConfigError, ConfigErrors};
pub use listeners::ListenerEntry;
pub use members::{BrokerEntry, MetadataNodeEntry};
pub use path_list::{join_paths, split_paths};
pub use schema::json_schema;
pub use security::{AuthorizationMode, OidcConfig, SecurityConfig, SecurityMode};
pub use timings::{BrokerTimings, RaftTimings, TimingProfile};

#[cfg(test)]
mod tests;

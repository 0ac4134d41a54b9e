//! The cluster configuration file, `services.json`.
//!
//! - `fields`: every field, its allowed values, its default and its description.
//! - `read`: parses the file. [`ClusterConfig::parse`] is the entry point.
//! - `checks`: rules that involve several fields.
//! - `cluster`, `database`, `security`, `timings`: the parsed configuration.
//! - `listeners`: the Kafka listeners of a broker.
//! - `broker_defaults`: the entry of the brokers that the file does not list.
//! - `render`: writes a configuration as a file.
//! - `docs`, `schema`: the tables in `docs/reference/configuration.md` and
//!   `docs/reference/services.schema.json`.
//!
//! Each field is declared once, in `fields`. The parser, the JSON schema and the documentation use
//! that declaration. The parser is strict: it reports all errors at once, each with the path of the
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
mod path_list;
mod read;
mod render;
mod schema;
mod security;
mod timings;

pub use broker_defaults::BrokerDefaults;
pub use cluster::{BrokerEntry, ClusterConfig, MetadataNodeEntry};
pub use database::{DatabaseKind, DatabaseUrl, InvalidDatabaseUrl, MissingVariable, redact_url};
pub use docs::markdown;
pub use error::{ConfigError, ConfigErrors};
pub use listeners::ListenerEntry;
pub use path_list::{join_paths, split_paths};
pub use schema::json_schema;
pub use security::{AuthorizationMode, OidcConfig, SecurityConfig, SecurityMode};
pub use timings::{BrokerTimings, RaftTimings, TimingProfile};

#[cfg(test)]
mod tests;

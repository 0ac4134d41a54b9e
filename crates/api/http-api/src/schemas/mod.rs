//! The REST API of the schema registry, which is that of Confluent's.
//!
//! It differs from the other APIs. Requests ignore unknown fields and parameters, `null` is the
//! same as an absent field, and an error is a [`RegistryError`].

mod details;
mod error;
mod lenient;
pub mod paths;
mod query;
pub mod routes;
mod settings;
mod subject;
mod transfer;
mod versions;

pub use details::{ReferencedText, SchemaDetails, VersionOfSchema};
pub use error::{RegistryCode, RegistryError};
pub use query::{RegistryQuery, TextForm};
pub use settings::{ConfigUpdate, ModeSetting, RegistryConfig};
pub use subject::{ContextName, SUBJECT_BYTES_MAX, Scope, Subject, SubjectPrefix};
pub use transfer::{
    IMPORT_SCHEMAS_BYTES_MAX, ImportProblem, ImportReport, ImportRequest, ImportedSettings, RegistryMirror,
};
pub use versions::{
    CompatibilityResult, ContextId, RegisteredSchema, SchemaRequest, SchemaVersion, SubjectVersion,
    VersionSelector,
};

/// The media type of requests and responses.
pub const REGISTRY_JSON: &str = "application/vnd.schemaregistry.v1+json";

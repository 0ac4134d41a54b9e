//! The schema registry: the state in the only partition of `__schema_registry`.
//!
//! [`Registry`] never parses a schema. Its owner does that on another thread, so a registration has
//! three steps:
//!
//! 1. [`Registry::resolve`] returns the references. The owner parses the schema into a
//!    [`SchemaDraft`].
//! 2. [`Registry::basis`] returns the versions and settings that decide about the draft. The owner
//!    compares the schemas.
//! 3. [`Registry::register`] accepts the result if the references and the basis are still the same.
//!
//! A decision only returns records. [`Registry::apply`] changes the state, both after a decision
//! and in a replay. The records of a decision are ordered so that each prefix is a valid state.

mod attachment_checks;
mod deletions;
mod draft;
mod guids;
mod import;
mod index;
mod model;
mod reads;
mod records;
mod references;
mod register;
mod registry;
mod schema;
mod settings;
mod stored_version;
#[cfg(test)]
mod tests;

pub use draft::SchemaDraft;
pub use import::PreparedImport;
pub use model::{
    CompatibilityResult, ConfigChange, ConfigUpdate, ContextId, ContextName, IMPORT_SCHEMAS_BYTES_MAX,
    ImportProblem, ImportReport, ImportRequest, ImportedSettings, InputPlace, JsonText, ModeSetting,
    ReferencedText, RegisteredSchema, RegistryCode, RegistryConfig, RegistryError, RegistryMirror,
    SUBJECT_BYTES_MAX, SchemaDetails, SchemaRequest, SchemaVersion, Scope, Subject, SubjectPrefix,
    SubjectVersion, VersionOfSchema, VersionSelector,
};
pub use reads::{Deleted, FoundSchema};
pub use records::{DecodeError, Record, Version, decode, encode};
pub use references::{Referenced, References};
pub use register::{Basis, CheckedSchema, EarlierSchema, Registration};
pub use registry::{Decided, Registry, RegistryUsage};
pub use schema::{Attachment, Attachments, SchemaText, StoredSchema};
pub use stored_version::StoredVersion;

//! The names, requests, results and errors of the registry. Their JSON is that of Confluent's.

mod details;
mod error;
mod inputs;
mod json_text;
mod lenient;
mod settings;
mod subject;
mod transfer;
mod versions;

pub use details::{ReferencedText, SchemaDetails, VersionOfSchema};
pub use error::{RegistryCode, RegistryError};
pub use inputs::InputPlace;
pub use json_text::JsonText;
pub use settings::{ConfigChange, ConfigUpdate, ModeSetting, RegistryConfig};
pub use subject::{ContextName, SUBJECT_BYTES_MAX, Scope, Subject, SubjectPrefix};
pub use transfer::{
    IMPORT_SCHEMAS_BYTES_MAX, ImportProblem, ImportReport, ImportRequest, ImportedSettings, RegistryMirror,
};
pub use versions::{
    CompatibilityResult, ContextId, RegisteredSchema, SchemaRequest, SchemaVersion, SubjectVersion,
    VersionSelector,
};

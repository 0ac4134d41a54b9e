//! The paths of the registry. They are at the root of a broker's REST port.

use common::schemas::SchemaKey;

use super::{ContextName, Scope, Subject, VersionSelector};
use crate::paths::segment;

/// Lists the subjects.
pub const SUBJECTS: &str = "/subjects";
/// Lists the versions of all subjects, with their schemas.
pub const SCHEMAS: &str = "/schemas";
/// Lists the contexts.
pub const CONTEXTS: &str = "/contexts";

/// The beginning of the paths that Confluent's API does not have.
pub const EXTENSIONS: &str = "/api/v1/schemas";
/// Adds versions with given ids, all or none.
pub const IMPORT: &str = "/api/v1/schemas/import";
/// The mirror that fills the registry.
pub const MIRROR: &str = "/api/v1/schemas/mirror";

/// The first segments of all paths, including those of Confluent's API that are not supported.
const FIRST_SEGMENTS: [&str; 11] = [
    "",
    "subjects",
    "schemas",
    "compatibility",
    "config",
    "mode",
    "contexts",
    "associations",
    "dek-registry",
    "exporters",
    "v1",
];

/// Whether errors at this path have the form of the registry.
#[inline]
pub fn is_registry_path(path: &str) -> bool {
    path.trim_start_matches('/').split('/').next().is_some_and(|first| FIRST_SEGMENTS.contains(&first))
        || path.strip_prefix(EXTENSIONS).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns the path for lookups in a subject, and for its deletion.
pub fn subject(subject: &Subject) -> String {
    format!("{SUBJECTS}/{}", segment(&subject.to_string()))
}

/// Returns the path that lists and adds versions.
pub fn versions(name: &Subject) -> String {
    format!("{}/versions", subject(name))
}

/// Returns the path of a version.
pub fn version(subject: &Subject, version: VersionSelector) -> String {
    format!("{}/{version}", versions(subject))
}

/// Returns the path of a schema.
pub fn schema(key: SchemaKey) -> String {
    match key {
        SchemaKey::Id(id) => format!("{SCHEMAS}/ids/{id}"),
        SchemaKey::Guid(guid) => format!("{SCHEMAS}/guids/{guid}"),
    }
}

/// Returns the path of a schema with its versions and all that it references.
pub fn details(key: SchemaKey) -> String {
    format!("/api/v1{}", schema(key))
}

/// Returns the path of a test against one version, or against those that the level requires.
pub fn compatibility(subject: &Subject, against: Option<VersionSelector>) -> String {
    format!("/compatibility{}", against.map_or_else(|| versions(subject), |it| version(subject, it)))
}

/// Returns the path of the settings of a scope.
pub fn config(scope: &Scope) -> String {
    scoped("/config", scope)
}

/// Returns the path of the mode of a scope.
pub fn mode(scope: &Scope) -> String {
    scoped("/mode", scope)
}

fn scoped(path: &str, scope: &Scope) -> String {
    // Registries without contexts know only this form.
    if *scope == Scope::Context(ContextName::DEFAULT) {
        return path.to_owned();
    }
    format!("{path}/{}", segment(&scope.to_string()))
}

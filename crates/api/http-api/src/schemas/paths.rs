//! Chooses the route of the registry for a subject, a scope or a key, and fills in its path.

use common::schemas::SchemaKey;
use registry::{ContextName, Scope, Subject, VersionSelector};

use crate::{route::Route, routes::registry as rows};

/// The beginning of the paths that Confluent's API does not have.
const EXTENSIONS: &str = "/api/v1/schemas";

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
    rows::LOOK_UP.path_with(&[subject])
}

/// Returns the path that lists and adds versions.
pub fn versions(name: &Subject) -> String {
    rows::LIST_VERSIONS.path_with(&[name])
}

/// Returns the path of a version.
pub fn version(subject: &Subject, version: VersionSelector) -> String {
    rows::GET_VERSION.path_with(&[subject, &version])
}

/// Returns the path of a schema.
pub fn schema(key: SchemaKey) -> String {
    keyed(&rows::GET_BY_ID, &rows::GET_BY_GUID, key)
}

/// Returns the path of a schema with its versions and all that it references.
pub fn details(key: SchemaKey) -> String {
    keyed(&rows::GET_DETAILS_BY_ID, &rows::GET_DETAILS_BY_GUID, key)
}

/// Returns the path of a test against one version, or against those that the level requires.
pub fn compatibility(subject: &Subject, against: Option<VersionSelector>) -> String {
    match against {
        None => rows::CHECK_COMPATIBILITY.path_with(&[subject]),
        Some(version) => rows::CHECK_AGAINST_VERSION.path_with(&[subject, &version]),
    }
}

/// Returns the path of the settings of a scope.
pub fn config(scope: &Scope) -> String {
    scoped(&rows::GET_CONFIG, &rows::GET_SCOPE_CONFIG, scope)
}

/// Returns the path of the mode of a scope.
pub fn mode(scope: &Scope) -> String {
    scoped(&rows::GET_MODE, &rows::GET_SCOPE_MODE, scope)
}

fn keyed(by_id: &Route, by_guid: &Route, key: SchemaKey) -> String {
    match key {
        SchemaKey::Id(id) => by_id.path_with(&[&id]),
        SchemaKey::Guid(guid) => by_guid.path_with(&[&guid]),
    }
}

fn scoped(unnamed: &Route, named: &Route, scope: &Scope) -> String {
    // Registries without contexts know only this form.
    if *scope == Scope::Context(ContextName::DEFAULT) {
        return unnamed.path.to_owned();
    }
    named.path_with(&[scope])
}

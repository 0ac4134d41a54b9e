//! Moves schemas between registries with their ids. Other registries do not have these requests.

use std::collections::BTreeMap;

use common::{SchemaGuid, SchemaId, schemas::RegistryMode};
use serde::{Deserialize, Serialize};

use super::{ConfigUpdate, ContextName, SchemaVersion, Scope, Subject};

/// The largest body of an import, in bytes.
pub const IMPORT_SCHEMAS_BYTES_MAX: usize = 16 << 20;

/// Adds versions regardless of modes and compatibility. Repeating it has no further effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportRequest {
    /// Each version follows those that it references. An existing version is soft-deleted if it has
    /// `deleted`, and is never made live again.
    pub versions: Vec<SchemaVersion>,
    /// The settings to change.
    pub settings: Vec<ImportedSettings>,
    /// The lowest id that each context may assign from now on. A next id never decreases.
    pub next_ids: BTreeMap<ContextName, SchemaId>,
    /// The GUIDs of permanently deleted schemas, each with the hash of its content.
    pub retired_guids: BTreeMap<SchemaGuid, SchemaGuid>,
    /// Whether to report the result without writing anything.
    pub dry_run: bool,
}

/// The settings of one scope. Absent parts do not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedSettings {
    /// The subject, the context or the registry.
    pub scope: Scope,
    /// Replaces the settings of the scope. An empty object removes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<ConfigUpdate>,
    /// Replaces the mode of the scope.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<RegistryMode>,
}

/// The result of an import. If there is a conflict, nothing was written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportReport {
    /// The number of new versions.
    pub added: usize,
    /// The number of versions that the registry already had.
    pub unchanged: usize,
    /// The versions whose id, number or GUID has another meaning in this registry.
    pub conflicts: Vec<ImportProblem>,
    /// The versions that are stored and served, but cannot be compared or used to decode records.
    pub unparsable: Vec<ImportProblem>,
    /// The versions to which the target of an export has given another GUID, or none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed_guids: Vec<ImportProblem>,
}

/// A version that needs attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportProblem {
    /// The subject, with its context.
    pub subject: Subject,
    /// The number of the version.
    pub version: i32,
    /// The id in the request.
    pub id: SchemaId,
    /// The problem.
    pub reason: String,
}

impl ImportProblem {
    /// Describes a problem of `version`.
    pub fn new(version: &SchemaVersion, reason: impl Into<String>) -> Self {
        Self {
            subject: version.subject.clone(),
            version: version.version,
            id: version.id,
            reason: reason.into(),
        }
    }
}

impl std::fmt::Display for ImportProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}` version {} (id {}): {}", self.subject, self.version, self.id, self.reason)
    }
}

/// The mirror that fills the registry. A mirrored registry refuses new versions, and validation
/// only reports invalid records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryMirror {
    /// The name of the mirror, or `null` if the registry is not mirrored.
    pub mirror: Option<String>,
}

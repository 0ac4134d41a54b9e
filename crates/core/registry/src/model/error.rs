//! The errors of the registry. Scripts match the beginnings of their messages.

use std::fmt::{self, Display};

use common::schemas::CompatibilityReport;
use serde::{Deserialize, Serialize};

/// An HTTP status, or a status followed by two digits. Other registries have further codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RegistryCode(pub u32);

#[expect(missing_docs, reason = "the constructors of `RegistryError` describe the codes")]
impl RegistryCode {
    pub const BAD_REQUEST: Self = Self(400);
    pub const NOT_AUTHENTICATED: Self = Self(401);
    pub const DENIED: Self = Self(40301);
    pub const UNKNOWN_ROUTE: Self = Self(404);
    pub const SUBJECT_NOT_FOUND: Self = Self(40401);
    pub const VERSION_NOT_FOUND: Self = Self(40402);
    pub const SCHEMA_NOT_FOUND: Self = Self(40403);
    pub const SUBJECT_SOFT_DELETED: Self = Self(40404);
    pub const SUBJECT_NOT_SOFT_DELETED: Self = Self(40405);
    pub const VERSION_SOFT_DELETED: Self = Self(40406);
    pub const VERSION_NOT_SOFT_DELETED: Self = Self(40407);
    pub const CONFIG_NOT_FOUND: Self = Self(40408);
    pub const MODE_NOT_FOUND: Self = Self(40409);
    pub const INCOMPATIBLE: Self = Self(40901);
    pub const INVALID_SCHEMA: Self = Self(42201);
    pub const INVALID_VERSION: Self = Self(42202);
    pub const INVALID_LEVEL: Self = Self(42203);
    pub const INVALID_MODE: Self = Self(42204);
    pub const NOT_PERMITTED: Self = Self(42205);
    pub const STILL_REFERENCED: Self = Self(42206);
    pub const INVALID_SUBJECT: Self = Self(42208);
    pub const TOO_LARGE: Self = Self(42209);
    pub const INVALID_RULE_SET: Self = Self(42210);
    pub const CONTEXT_NOT_EMPTY: Self = Self(42211);
    pub const QUOTA_EXCEEDED: Self = Self(429);
    pub const INTERNAL: Self = Self(500);
    pub const OUTCOME_UNKNOWN: Self = Self(50002);
    pub const UNAVAILABLE: Self = Self(50003);
}

impl RegistryCode {
    /// Returns the HTTP status.
    pub fn status(self) -> u16 {
        let status = if self.0 >= 10_000 { self.0 / 100 } else { self.0 };
        match u16::try_from(status) {
            _ if self == Self::UNAVAILABLE => 503,
            _ if self == Self::OUTCOME_UNKNOWN => 504,
            Ok(status @ 400..600) => status,
            _ => 500,
        }
    }
}

/// An error response of the registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryError {
    /// The code for programs.
    #[serde(rename = "error_code")]
    pub code: RegistryCode,
    /// The reason.
    #[serde(default, deserialize_with = "super::lenient::or_default")]
    pub message: String,
    /// The findings for an incompatible schema. Other registries do not have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<Box<CompatibilityReport>>,
}

impl RegistryError {
    /// Creates an error with any message.
    pub fn new(code: RegistryCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), report: None }
    }

    /// The subject has no version that the request can see.
    pub fn subject_not_found(subject: &dyn Display) -> Self {
        Self::new(RegistryCode::SUBJECT_NOT_FOUND, format!("Subject '{subject}' not found."))
    }

    /// The subject exists, but does not have this version.
    pub fn version_not_found(version: impl Display) -> Self {
        Self::new(RegistryCode::VERSION_NOT_FOUND, format!("Version {version} not found."))
    }

    /// A lookup has found no version with the schema.
    pub fn schema_not_found() -> Self {
        Self::new(RegistryCode::SCHEMA_NOT_FOUND, "Schema not found")
    }

    /// No schema has this id or GUID.
    pub fn id_not_found(key: impl Display) -> Self {
        Self::new(RegistryCode::SCHEMA_NOT_FOUND, format!("Schema {key} not found"))
    }

    /// The subject is already soft-deleted.
    pub fn subject_soft_deleted(subject: &dyn Display) -> Self {
        let message =
            format!("Subject '{subject}' was soft deleted. Set permanent=true to delete it for good.");
        Self::new(RegistryCode::SUBJECT_SOFT_DELETED, message)
    }

    /// A permanent deletion of a subject that has live versions.
    pub fn subject_not_soft_deleted(subject: &dyn Display) -> Self {
        let message = format!("Subject '{subject}' was not deleted first. Delete it without permanent=true.");
        Self::new(RegistryCode::SUBJECT_NOT_SOFT_DELETED, message)
    }

    /// The version is already soft-deleted.
    pub fn version_soft_deleted(subject: &dyn Display, version: i32) -> Self {
        let message = format!(
            "Subject '{subject}' Version {version} was soft deleted. Set permanent=true to delete it for good."
        );
        Self::new(RegistryCode::VERSION_SOFT_DELETED, message)
    }

    /// A permanent deletion of a live version.
    pub fn version_not_soft_deleted(subject: &dyn Display, version: i32) -> Self {
        let message = format!(
            "Subject '{subject}' Version {version} was not deleted first. Delete it without permanent=true."
        );
        Self::new(RegistryCode::VERSION_NOT_SOFT_DELETED, message)
    }

    /// The scope has no settings of its own.
    pub fn config_not_found(scope: &dyn Display) -> Self {
        let message = format!("Subject '{scope}' does not have subject-level compatibility configured");
        Self::new(RegistryCode::CONFIG_NOT_FOUND, message)
    }

    /// The scope has no mode of its own.
    pub fn mode_not_found(scope: &dyn Display) -> Self {
        let message = format!("Subject '{scope}' does not have subject-level mode configured");
        Self::new(RegistryCode::MODE_NOT_FOUND, message)
    }

    /// The new schema breaks the compatibility level of the subject.
    pub fn incompatible(subject: &dyn Display, report: CompatibilityReport) -> Self {
        let message = format!(
            "Schema being registered is incompatible with an earlier schema for subject \"{subject}\":\n{report}"
        );
        Self { report: Some(Box::new(report)), ..Self::new(RegistryCode::INCOMPATIBLE, message) }
    }

    /// The schema or one of its references is invalid.
    pub fn invalid_schema(reason: impl Display) -> Self {
        Self::new(RegistryCode::INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }

    /// The `ruleSet` of a new version is invalid.
    pub fn invalid_rule_set(reason: impl Display) -> Self {
        Self::new(RegistryCode::INVALID_RULE_SET, format!("Invalid rule set: {reason}"))
    }

    /// The text is not a version.
    pub fn invalid_version(text: impl Display) -> Self {
        let message = format!(
            "The specified version '{text}' is not a valid version id. \
             Use a number from 1 to {}, or \"latest\".",
            i32::MAX
        );
        Self::new(RegistryCode::INVALID_VERSION, message)
    }

    /// The compatibility level or policy is unknown.
    pub fn invalid_level(reason: impl Display) -> Self {
        Self::new(RegistryCode::INVALID_LEVEL, format!("Invalid compatibility level: {reason}"))
    }

    /// The mode is unknown.
    pub fn invalid_mode(reason: impl Display) -> Self {
        Self::new(RegistryCode::INVALID_MODE, format!("Invalid mode: {reason}"))
    }

    /// The mode or the state of the registry does not allow the change.
    pub fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(RegistryCode::NOT_PERMITTED, message)
    }

    /// Another schema references the version that is to be deleted.
    pub fn still_referenced(reason: impl Display) -> Self {
        let message = format!("One or more references exist to the schema: {reason}");
        Self::new(RegistryCode::STILL_REFERENCED, message)
    }

    /// The name of a subject or context is invalid.
    pub fn invalid_subject(reason: impl Display) -> Self {
        Self::new(RegistryCode::INVALID_SUBJECT, format!("Invalid subject: {reason}"))
    }

    /// A schema or a request exceeds a limit.
    pub fn too_large(message: impl Into<String>) -> Self {
        Self::new(RegistryCode::TOO_LARGE, message)
    }

    /// The registry has no owner, or the owner cannot respond now. The request can be retried.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(RegistryCode::UNAVAILABLE, message)
    }

    /// A deletion may or may not have taken effect.
    pub fn outcome_unknown(reason: impl Display) -> Self {
        Self::new(
            RegistryCode::OUTCOME_UNKNOWN,
            format!("The deletion may or may not have taken effect: {reason}"),
        )
    }

    /// Whether a subject, version, schema or setting does not exist. False for an unknown route.
    pub fn is_not_found(&self) -> bool {
        self.code.status() == 404 && self.code != RegistryCode::UNKNOWN_ROUTE
    }
}

impl Display for RegistryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for RegistryError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_determines_its_status() {
        let statuses =
            [409, 40901, 40403, 42209, 50003, 50001, 0, u32::MAX].map(|it| RegistryCode(it).status());
        assert_eq!(statuses, [409, 409, 404, 422, 503, 500, 500, 500]);
    }
}

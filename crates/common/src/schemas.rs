//! The terms of the schema registry. Their JSON is that of Confluent's REST API.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::{SchemaGuid, SchemaId};

/// The largest text of one schema, in bytes.
pub const SCHEMA_BYTES_MAX: usize = 1024 * 1024;

/// The most schemas that a schema can reference, directly or through other schemas.
pub const REFERENCES_MAX: usize = 256;

/// The largest total of a schema and all schemas that it references, in bytes.
pub const REFERENCED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A text that is not one of the allowed words.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{text}` is not one of {}", allowed.join(", "))]
pub struct UnknownWord {
    pub text: String,
    pub allowed: &'static [&'static str],
}

/// Declares an enum whose values are words in upper case. `FromStr` accepts any case.
macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$variant_meta:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, ToSchema)]
        pub enum $name {
            $($(#[$variant_meta])* #[serde(rename = $word)] $variant,)+
        }

        impl $name {
            /// Returns the word in the REST API.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = UnknownWord;

            fn from_str(text: &str) -> Result<Self, UnknownWord> {
                [$(Self::$variant,)+]
                    .into_iter()
                    .find(|it| it.as_str().eq_ignore_ascii_case(text))
                    .ok_or_else(|| UnknownWord { text: text.to_owned(), allowed: &[$($word,)+] })
            }
        }
    };
}

words! {
    /// The language of a schema.
    SchemaFormat {
        #[default]
        Avro = "AVRO",
        Protobuf = "PROTOBUF",
        Json = "JSON",
    }
}

words! {
    /// Which versions of a subject must be able to read each other's records.
    CompatibilityLevel {
        /// Any change is allowed.
        None = "NONE",
        /// The new schema reads the records of the latest version.
        #[default]
        Backward = "BACKWARD",
        /// The new schema reads the records of all versions.
        BackwardTransitive = "BACKWARD_TRANSITIVE",
        /// The latest version reads the records of the new schema.
        Forward = "FORWARD",
        /// All versions read the records of the new schema.
        ForwardTransitive = "FORWARD_TRANSITIVE",
        /// Both backward and forward, with the latest version.
        Full = "FULL",
        /// Both backward and forward, with all versions.
        FullTransitive = "FULL_TRANSITIVE",
    }
}

impl CompatibilityLevel {
    /// Returns the directions in which two versions are compared.
    pub fn directions(self) -> &'static [Direction] {
        match self {
            Self::None => &[],
            Self::Backward | Self::BackwardTransitive => &[Direction::Backward],
            Self::Forward | Self::ForwardTransitive => &[Direction::Forward],
            Self::Full | Self::FullTransitive => &[Direction::Backward, Direction::Forward],
        }
    }

    /// Whether all versions count, and not only the latest.
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

words! {
    /// How strictly the properties of JSON Schema objects are compared.
    CompatibilityPolicy {
        #[default]
        Strict = "STRICT",
        /// Also allows adding optional properties, removing properties and closing an object.
        Lenient = "LENIENT",
    }
}

words! {
    /// Which changes a subject, a context or the registry accepts.
    RegistryMode {
        #[default]
        ReadWrite = "READWRITE",
        ReadOnly = "READONLY",
        /// Requests choose the id and the version, and compatibility is not checked.
        Import = "IMPORT",
    }
}

/// How a record names its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaKey {
    Id(SchemaId),
    Guid(SchemaGuid),
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// A version of a subject that a schema uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct SchemaReference {
    /// How the schema refers to it: the full name of an Avro type, the path of a Protobuf import,
    /// or the URL in a `$ref`.
    pub name: String,
    pub subject: String,
    /// In a request, -1 means the latest version.
    pub version: i32,
}

/// Which of two versions reads the records of the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// The new schema reads old records.
    Backward,
    /// The old schema reads new records.
    Forward,
}

/// Whether a finding refuses the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum FindingSeverity {
    Error,
    /// The change is accepted, but it can harm readers.
    Warning,
}

/// One difference between two schemas that matters to their readers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct SchemaFinding {
    pub severity: FindingSeverity,
    /// A stable name in upper case, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub code: String,
    /// The place of the difference, such as `Order.currency`.
    pub path: String,
    /// The form in the earlier version, such as `decimal(9,2)`. Absent if the part is added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old: Option<String>,
    /// The form in the new schema. Absent if the part is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<String>,
    /// The consequence for a reader.
    pub reason: String,
    /// How to change the new schema.
    pub fix: String,
}

/// The findings of one comparison with an earlier version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionFindings {
    pub version: i32,
    pub direction: Direction,
    /// Never empty. Errors come first.
    pub findings: Vec<SchemaFinding>,
}

/// The result of a compatibility check. `Display` prints the differences with their fixes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CompatibilityReport {
    pub level: CompatibilityLevel,
    /// The comparisons that have findings, the newest version first.
    pub versions: Vec<VersionFindings>,
}

impl VersionFindings {
    /// Whether all findings are warnings.
    pub fn is_compatible(&self) -> bool {
        self.findings.iter().all(|finding| finding.severity == FindingSeverity::Warning)
    }
}

impl CompatibilityReport {
    /// Whether all findings are warnings.
    pub fn is_compatible(&self) -> bool {
        self.versions.iter().all(VersionFindings::is_compatible)
    }
}

impl fmt::Display for SchemaFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = &self.path;
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => writeln!(f, "  ~ {path}: {old} -> {new}")?,
            (None, Some(new)) => writeln!(f, "  + {path}: {new}")?,
            (Some(old), None) => writeln!(f, "  - {path}: {old}")?,
            (None, None) => writeln!(f, "  ~ {path}")?,
        }
        let label = if self.severity == FindingSeverity::Warning { "warning: " } else { "" };
        write!(f, "      {label}{}\n      fix: {}", self.reason, self.fix)
    }
}

impl fmt::Display for CompatibilityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.versions.is_empty() {
            return write!(f, "compatible ({})", self.level);
        }
        for (index, compared) in self.versions.iter().enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            let version = compared.version;
            let level = self.level;
            let rule = match compared.direction {
                Direction::Backward => "new consumers must read old records",
                Direction::Forward => "old consumers must read new records",
            };
            let verdict = if compared.is_compatible() { "warnings for" } else { "incompatible with" };
            write!(f, "{separator}{verdict} version {version} ({level}: {rule})")?;
            for finding in &compared.findings {
                write!(f, "\n{finding}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_read_in_any_case_and_errors_list_them() {
        assert_eq!("full_transitive".parse(), Ok(CompatibilityLevel::FullTransitive));
        let error = "xml".parse::<SchemaFormat>().unwrap_err();
        assert_eq!(error.to_string(), "`xml` is not one of AVRO, PROTOBUF, JSON");
    }

    #[test]
    fn a_report_shows_each_difference_with_its_fix() {
        let finding = SchemaFinding {
            severity: FindingSeverity::Error,
            code: "READER_FIELD_MISSING_DEFAULT_VALUE".to_owned(),
            path: "Order.currency".to_owned(),
            old: None,
            new: Some("string".to_owned()),
            reason: "old records do not have it".to_owned(),
            fix: "add a default".to_owned(),
        };
        let compared =
            VersionFindings { version: 3, direction: Direction::Backward, findings: vec![finding] };
        let report = CompatibilityReport { level: CompatibilityLevel::Backward, versions: vec![compared] };
        assert!(!report.is_compatible());
        assert_eq!(
            report.to_string().lines().collect::<Vec<_>>(),
            [
                "incompatible with version 3 (BACKWARD: new consumers must read old records)",
                "  + Order.currency: string",
                "      old records do not have it",
                "      fix: add a default",
            ]
        );
    }
}

//! Schemas and versions in requests and responses.

use std::{fmt, str::FromStr};

use common::{
    SchemaGuid, SchemaId,
    schemas::{CompatibilityReport, SchemaFormat, SchemaReference},
};
use serde::{Deserialize, Serialize};

use super::{ContextName, JsonText, RegistryError, Subject, lenient};

/// A version in a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionSelector {
    /// The highest live version, written `latest` or -1.
    Latest,
    /// From 1.
    Number(i32),
}

impl FromStr for VersionSelector {
    type Err = RegistryError;

    fn from_str(text: &str) -> Result<Self, RegistryError> {
        match text.trim().parse() {
            Ok(number @ 1..) => Ok(Self::Number(number)),
            Ok(-1) => Ok(Self::Latest),
            _ if text.eq_ignore_ascii_case("latest") => Ok(Self::Latest),
            _ => Err(RegistryError::invalid_version(text)),
        }
    }
}

impl fmt::Display for VersionSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

/// The body of a registration, a lookup or a compatibility test.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchemaRequest {
    /// The text, or a Protobuf descriptor in base64.
    #[serde(deserialize_with = "lenient::or_default")]
    pub schema: String,
    /// The language of the text.
    #[serde(deserialize_with = "lenient::word")]
    pub schema_type: SchemaFormat,
    /// The versions that the schema uses.
    #[serde(deserialize_with = "lenient::or_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<SchemaReference>,
    /// Tags and properties. If absent, those of the latest version apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<JsonText>,
    /// Rules that clients run. If absent, those of the latest version apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<JsonText>,
    /// The id, in IMPORT mode.
    #[serde(deserialize_with = "lenient::id", skip_serializing_if = "Option::is_none")]
    pub id: Option<SchemaId>,
    /// The number that the version must have. With -1, it must be the latest.
    #[serde(deserialize_with = "lenient::version", skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    /// The GUID, in IMPORT mode.
    #[serde(deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub guid: Option<SchemaGuid>,
    /// The parameter `normalize` of the URL.
    #[serde(skip)]
    pub normalize: bool,
}

/// A schema in a response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegisteredSchema {
    /// Absent only in responses of older registries.
    #[serde(default, deserialize_with = "lenient::optional_word", skip_serializing_if = "Option::is_none")]
    pub guid: Option<SchemaGuid>,
    /// The language of the text. Omitted for Avro.
    #[serde(default, deserialize_with = "lenient::word", skip_serializing_if = "is_avro")]
    pub schema_type: SchemaFormat,
    /// The versions that the schema uses.
    #[serde(default, deserialize_with = "lenient::or_default", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<SchemaReference>,
    /// Tags and properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<JsonText>,
    /// Rules that clients run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<JsonText>,
    /// The text.
    pub schema: String,
    /// The highest id of the context, with `fetchMaxId`.
    #[serde(default, deserialize_with = "lenient::id", skip_serializing_if = "Option::is_none")]
    pub max_id: Option<SchemaId>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_avro(format: &SchemaFormat) -> bool {
    *format == SchemaFormat::Avro
}

impl From<RegisteredSchema> for SchemaRequest {
    fn from(registered: RegisteredSchema) -> Self {
        let RegisteredSchema { schema, schema_type, references, metadata, rule_set, .. } = registered;
        Self { schema, schema_type, references, metadata, rule_set, ..Self::default() }
    }
}

/// A version of a subject, with its schema. Responses have `user` only with `details=true`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaVersion {
    /// The subject, with its context.
    pub subject: Subject,
    /// The number, from 1.
    pub version: i32,
    /// The id of the schema in the context of the subject.
    pub id: SchemaId,
    /// Its fields are on the same level as the others.
    #[serde(flatten)]
    pub schema: RegisteredSchema,
    /// Whether the version is soft-deleted.
    #[serde(default, deserialize_with = "lenient::or_default", skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The time of the registration, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ts: Option<u64>,
    /// The user who registered the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// The name of a version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubjectVersion {
    /// The subject, with its context.
    pub subject: Subject,
    /// The number, from 1.
    pub version: i32,
}

/// An id of a GUID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ContextId {
    /// The context in which the id is valid.
    pub context: ContextName,
    pub id: SchemaId,
}

/// The result of a compatibility test.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompatibilityResult {
    /// Whether the subject would accept the schema.
    pub is_compatible: bool,
    /// The reasons for a refusal, with `verbose`.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub messages: Vec<String>,
    /// All findings, with `verbose`. Other registries do not have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<CompatibilityReport>,
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// ka#916, ka#195
    #[test]
    fn unknown_fields_nulls_and_placeholders_are_absent() {
        let body = json!({"schema": "{}", "schemaType": null, "references": null, "metadata": null,
            "ruleSet": null, "id": -1, "version": 0, "guid": "", "propagateSchemaTags": false});
        let expected = SchemaRequest { schema: "{}".to_owned(), ..SchemaRequest::default() };
        assert_eq!(from_value::<SchemaRequest>(body).unwrap(), expected);
    }

    /// rp#24782
    #[test]
    fn numbers_end_at_the_largest_i32() {
        assert!(from_value::<SchemaRequest>(json!({"id": 1_u64 << 31})).is_err());
        assert_eq!("2147483647".parse(), Ok(VersionSelector::Number(i32::MAX)));
        assert_eq!("-1".parse(), Ok(VersionSelector::Latest));
        for text in ["0", "-2", "2147483648", "newest", ""] {
            assert!(text.parse::<VersionSelector>().is_err(), "{text}");
        }
    }
}

//! All that the owner of the registry knows about one schema.

use common::SchemaId;
use serde::{Deserialize, Serialize};

use super::{ContextName, RegisteredSchema, Subject};

/// A schema with all that a broker needs to parse it and to authorize a read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaDetails {
    /// The context in which `id` is valid.
    pub context: ContextName,
    /// The id. If a GUID has several, this is one of them.
    pub id: SchemaId,
    /// The schema with its stored text.
    pub schema: RegisteredSchema,
    /// The highest id that the context has assigned.
    pub max_id: SchemaId,
    /// The versions that have the schema. For a GUID, these are the versions of all its ids.
    pub versions: Vec<VersionOfSchema>,
    /// All direct and indirect references, each after those that it uses. Empty if an import has
    /// left one of them missing.
    pub referenced: Vec<ReferencedText>,
    /// The subjects whose versions reference the schema, directly or through other schemas.
    pub referenced_by: Vec<Subject>,
    /// Whether a mirror copies another registry into this one.
    pub is_mirrored: bool,
}

/// A version that has a certain schema.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VersionOfSchema {
    /// The subject, with its context.
    pub subject: Subject,
    /// The number, from 1.
    pub version: i32,
    /// The id of the schema in the context of the subject.
    pub id: SchemaId,
    /// Whether the version is soft-deleted.
    pub deleted: bool,
    /// The time of the registration, in Unix milliseconds. Older brokers omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ts: Option<u64>,
    /// Whether the subject is in another context, although the default one has a live subject with
    /// this name. Validation does not accept such a version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shadowed: bool,
}

/// A schema that another one uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferencedText {
    /// The name in the reference.
    pub name: String,
    /// The subject, with its context.
    pub subject: Subject,
    /// The stored text.
    pub schema: String,
}

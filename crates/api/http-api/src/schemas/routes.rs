//! The templates of the registry's routes, without a `/contexts/.name` prefix or a trailing slash.
//!
//! Confluent documents this API, so the OpenAPI document of a broker omits it.
#![expect(missing_docs, reason = "docs/reference/schema-registry.md describes each route")]

use access::Operation::{AlterConfigs, DescribeConfigs};

pub use super::paths::{CONTEXTS, IMPORT, MIRROR, SCHEMAS, SUBJECTS};
use crate::rights::Right::{self, Cluster, Contents};

pub const ROOT: &str = "/";
pub const ASSOCIATIONS: &str = "/associations/resources/{namespace}/{topic}";
pub const TYPES: &str = "/schemas/types";
pub const CONTEXT: &str = "/contexts/{context}";
pub const ID: &str = "/schemas/ids/{id}";
pub const ID_TEXT: &str = "/schemas/ids/{id}/schema";
pub const ID_SUBJECTS: &str = "/schemas/ids/{id}/subjects";
pub const ID_VERSIONS: &str = "/schemas/ids/{id}/versions";
pub const GUID: &str = "/schemas/guids/{guid}";
pub const GUID_IDS: &str = "/schemas/guids/{guid}/ids";
pub const SUBJECT: &str = "/subjects/{subject}";
pub const METADATA: &str = "/subjects/{subject}/metadata";
pub const VERSIONS: &str = "/subjects/{subject}/versions";
pub const VERSION: &str = "/subjects/{subject}/versions/{version}";
pub const VERSION_TEXT: &str = "/subjects/{subject}/versions/{version}/schema";
pub const REFERENCED_BY: &str = "/subjects/{subject}/versions/{version}/referencedby";
pub const COMPATIBILITY: &str = "/compatibility/subjects/{subject}/versions";
pub const VERSION_COMPATIBILITY: &str = "/compatibility/subjects/{subject}/versions/{version}";
pub const CONFIG: &str = "/config";
pub const SCOPE_CONFIG: &str = "/config/{subject}";
pub const MODE: &str = "/mode";
pub const SCOPE_MODE: &str = "/mode/{subject}";
pub const ID_DETAILS: &str = "/api/v1/schemas/ids/{id}";
pub const GUID_DETAILS: &str = "/api/v1/schemas/guids/{guid}";

/// The permission for each method and path. The handlers check subjects, because a permission can
/// follow from the references between them.
pub static REGISTRY_RIGHTS: &[(&str, &str, Right)] = &[
    ("GET", ROOT, Contents),
    ("GET", ASSOCIATIONS, Contents),
    ("GET", TYPES, Contents),
    ("GET", CONTEXTS, Contents),
    ("GET", SCHEMAS, Contents),
    ("GET", ID, Contents),
    ("GET", ID_TEXT, Contents),
    ("GET", ID_SUBJECTS, Contents),
    ("GET", ID_VERSIONS, Contents),
    ("GET", ID_DETAILS, Contents),
    ("GET", GUID, Contents),
    ("GET", GUID_IDS, Contents),
    ("GET", GUID_DETAILS, Contents),
    ("GET", SUBJECTS, Contents),
    ("GET", METADATA, Contents),
    ("GET", VERSIONS, Contents),
    ("GET", VERSION, Contents),
    ("GET", VERSION_TEXT, Contents),
    ("GET", REFERENCED_BY, Contents),
    ("POST", SUBJECT, Contents),
    ("POST", VERSIONS, Contents),
    ("POST", COMPATIBILITY, Contents),
    ("POST", VERSION_COMPATIBILITY, Contents),
    ("DELETE", SUBJECT, Contents),
    ("DELETE", VERSION, Contents),
    ("GET", CONFIG, Contents),
    ("PUT", CONFIG, Contents),
    ("DELETE", CONFIG, Contents),
    ("GET", SCOPE_CONFIG, Contents),
    ("PUT", SCOPE_CONFIG, Contents),
    ("DELETE", SCOPE_CONFIG, Contents),
    ("GET", MODE, Contents),
    ("PUT", MODE, Contents),
    ("DELETE", MODE, Contents),
    ("GET", SCOPE_MODE, Contents),
    ("PUT", SCOPE_MODE, Contents),
    ("DELETE", SCOPE_MODE, Contents),
    ("DELETE", CONTEXT, Cluster(AlterConfigs)),
    ("POST", IMPORT, Cluster(AlterConfigs)),
    ("GET", MIRROR, Cluster(DescribeConfigs)),
    ("PUT", MIRROR, Cluster(AlterConfigs)),
];

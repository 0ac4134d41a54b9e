//! ACLs: `/api/v1/metadata/acls`.

use access::{AclBinding, AclFilter};
use common::MetadataVersion;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The ACLs that match a filter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AclList {
    /// The ACLs, sorted by principal and resource.
    pub acls: Vec<AclBinding>,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// Adds and removes ACLs in one step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterAclsRequest {
    /// ACLs to add. ACLs that already exist are left unchanged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<AclBinding>,
    /// Filters for ACLs to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<AclFilter>,
    /// Allows a filter without conditions, which removes all ACLs, including those that deny.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub match_all: bool,
}

/// The removed ACLs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlterAclsResponse {
    /// For each filter, the ACLs that it matched.
    pub removed: Vec<Vec<AclBinding>>,
    /// Metadata version after the change. A broker enforces the change once it reaches this
    /// version.
    pub metadata_version: MetadataVersion,
}

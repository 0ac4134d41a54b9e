//! The requests that `security.authorization` = `enforce` would refuse:
//! `/api/v1/access/would-refuse`.

use access::AclBinding;
use common::PrincipalName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Requests in the last 24 hours that were allowed only because permissions are not enforced yet.
/// Each process has its own list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WouldRefuse {
    /// The missing permissions, most frequent first.
    pub denials: Vec<ReportedDenial>,
    /// Number of requests omitted because the list was full.
    pub omitted: u64,
}

/// Requests from one user that require the same permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedDenial {
    /// User.
    pub principal: PrincipalName,
    /// The missing permission.
    #[schema(example = "Write on Topic `orders`")]
    pub missing: String,
    /// An ACL that would allow the requests. `null` if they require a login, a node certificate, or
    /// a permission on any resource of a given type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl: Option<AclBinding>,
    /// Number of requests.
    pub count: u64,
    /// Time of the last request.
    pub last_at: u64,
    /// Client address of the last request.
    #[schema(example = "10.0.0.7")]
    pub last_address: String,
}

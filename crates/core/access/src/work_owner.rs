//! [`WorkOwner`]: the user for whom a broker continues to work after the request has ended.

use std::net::IpAddr;

use common::{PrincipalName, pool::Owner};
use serde::{Deserialize, Serialize};

use crate::RoleName;

/// The owner of background work, such as a schedule. The work needs the owner's current
/// permissions, and counts against the owner's quotas.
///
/// Servers create it from the session of a request, and store it with the work. It must never be
/// read from a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkOwner {
    pub principal: PrincipalName,
    /// The address of the request, for ACLs that name a host.
    pub address: IpAddr,
    /// The roles from the user's OIDC token. All other roles are read from the metadata.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<RoleName>,
    /// Whether the user logged in with a password or an API token. The cluster does not store the
    /// users of certificates and OIDC, so it cannot notice their deletion.
    #[serde(default)]
    pub has_stored_login: bool,
}

impl WorkOwner {
    /// Returns the party that is charged for the memory of the work.
    pub fn pool_owner(&self) -> Owner {
        Owner::of_client(&self.principal, self.address)
    }

    /// Returns the approximate size in memory and in a log, in bytes.
    pub fn size_bytes(&self) -> usize {
        let roles: usize = self.roles.iter().map(|role| size_of::<RoleName>() + role.as_str().len()).sum();
        size_of::<Self>() + self.principal.as_str().len() + roles
    }
}

//! The sender of a request, after authentication.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use common::{CollectTree, Principal, PrincipalName};

use crate::role::RoleName;

/// The sender of a request: a user with their roles, and the address from which they connect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// `None` for one of the node's internal tasks.
    principal: Option<Principal>,
    /// Sorted.
    roles: Arc<[RoleName]>,
    host: IpAddr,
}

/// The user and role names that ACLs are matched against, and the user's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity<'a> {
    pub name: &'a PrincipalName,
    pub roles: &'a [RoleName],
    /// The address from which the user connects.
    pub host: IpAddr,
}

impl Subject {
    /// Creates the subject for a client without roles. `host` is the address of its connection, not
    /// one from a header.
    pub fn new(principal: Principal, host: IpAddr) -> Self {
        Self { principal: Some(principal), roles: Arc::default(), host }
    }

    /// Creates the subject for one of the node's internal tasks, such as retention. It has all
    /// permissions.
    pub fn system() -> Self {
        Self { principal: None, roles: Arc::default(), host: IpAddr::V4(Ipv4Addr::LOCALHOST) }
    }

    /// Returns the same client with additional roles.
    #[must_use]
    pub fn with_roles<'a>(&self, roles: impl IntoIterator<Item = &'a RoleName>) -> Self {
        let roles = roles.into_iter().cloned();
        let all: BTreeSet<RoleName> = self.roles.iter().cloned().chain(roles).collect_tree();
        Self { roles: all.into_iter().collect(), ..self.clone() }
    }

    /// The user name. `None` for one of the node's internal tasks.
    pub fn name(&self) -> Option<&PrincipalName> {
        self.principal.as_ref().map(Principal::name)
    }

    /// The roles of the user, sorted.
    pub fn roles(&self) -> &Arc<[RoleName]> {
        &self.roles
    }

    /// The address of the client.
    pub fn host(&self) -> IpAddr {
        self.host
    }

    /// The user and role names that ACLs are matched against. `None` for one of the node's internal
    /// tasks.
    pub fn identity(&self) -> Option<Identity<'_>> {
        self.name().map(|name| Identity { name, roles: &self.roles, host: self.host })
    }
}

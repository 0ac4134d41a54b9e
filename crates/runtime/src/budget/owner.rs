//! The party that is charged for memory, and the reserves that it can use.

use std::net::{IpAddr, Ipv6Addr};

use common::{BrokerId, PrincipalName};

use crate::ClientSession;

/// The party whose reservations count against one share of a budget.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A user with a login or a certificate.
    User(PrincipalName),
    /// The anonymous clients at an IPv4 address or in an IPv6 /64 network.
    Network(IpAddr),
    /// A broker that replicates partitions.
    Follower(BrokerId),
    /// The nodes of the cluster, for all other work.
    Cluster,
}

impl Owner {
    /// Returns the owner of a client's reservations.
    pub fn of(session: &ClientSession) -> Self {
        if session.node().is_some() {
            return Self::Cluster;
        }
        if session.has_credential() {
            return Self::User(session.principal().name().clone());
        }
        Self::Network(match session.address().to_canonical() {
            // One host can use all addresses of its network.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        })
    }
}

/// Determines which parts of a budget a client can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A client without any permission. All such clients are confined to one small part.
    Guest,
    /// A client with at least one permission, or any client if permissions are not enforced.
    Ordinary,
    /// A node, or a user with Alter on the cluster. They have a reserve.
    Administrator,
    /// A follower that has proven its identity. Followers have a reserve.
    Replication,
}

//! The party that is charged for memory, and the reserves that it can use.

use std::{fmt, net::IpAddr, str::FromStr};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use crate::{BrokerId, PrincipalName, client_network};

/// The party whose memory counts against one share of a pool. Logs and the metadata store its text
/// form: `User:alice`, `Network:10.0.0.7`, `Follower:101` or `Cluster`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Owner {
    /// A user with a login or a certificate.
    User(PrincipalName),
    /// The anonymous clients at an IPv4 address or in an IPv6 /64 network.
    Network(IpAddr),
    /// A broker that replicates partitions.
    Follower(BrokerId),
    /// An owner that is known only by its [digest](Self::to_digest). A pool must use this form for
    /// all of its owners or for none.
    Digest(i64),
    /// The nodes of the cluster, for all other work and for state without a stored owner.
    #[default]
    Cluster,
}

impl Owner {
    /// Returns the owner for a client: its user, or its network if it is anonymous.
    pub fn of_client(principal: &PrincipalName, address: IpAddr) -> Self {
        if principal.is_anonymous() {
            Self::Network(client_network(address))
        } else {
            Self::User(principal.clone())
        }
    }

    /// Returns a hash of the owner, or 0 for the cluster. Frequent records, such as committed
    /// offsets, store it instead of a name, which can have 512 bytes.
    pub fn to_digest(&self) -> i64 {
        match self {
            Self::Cluster => 0,
            Self::Digest(digest) => *digest,
            Self::User(_) | Self::Network(_) | Self::Follower(_) => {
                Sha256::digest(self.to_string()).first_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes))
            }
        }
    }

    /// Returns the owner with this [digest](Self::to_digest).
    pub fn from_digest(digest: i64) -> Self {
        if digest == 0 { Self::Cluster } else { Self::Digest(digest) }
    }
}

/// A text that names no [`Owner`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the owner must have the form `User:NAME`, `Network:ADDRESS`, `Follower:ID` or `Cluster`")]
pub struct InvalidOwner;

impl FromStr for Owner {
    type Err = InvalidOwner;

    fn from_str(text: &str) -> Result<Self, InvalidOwner> {
        let owner = match text.split_once(':') {
            Some(("Network", address)) => address.parse().ok().map(Self::Network),
            Some(("Follower", id)) => id.parse().ok().map(Self::Follower),
            Some(("Digest", digest)) => digest.parse().ok().map(Self::from_digest),
            Some(_) => text.parse().ok().map(Self::User),
            None => (text == "Cluster").then_some(Self::Cluster),
        };
        owner.ok_or(InvalidOwner)
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => name.fmt(f),
            Self::Network(address) => write!(f, "Network:{address}"),
            Self::Follower(id) => write!(f, "Follower:{id}"),
            Self::Digest(digest) => write!(f, "Digest:{digest}"),
            Self::Cluster => f.write_str("Cluster"),
        }
    }
}

impl TryFrom<String> for Owner {
    type Error = InvalidOwner;

    fn try_from(text: String) -> Result<Self, InvalidOwner> {
        text.parse()
    }
}

impl From<Owner> for String {
    fn from(owner: Owner) -> Self {
        owner.to_string()
    }
}

/// Determines which reserves of a pool a client can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A client without any permission. It has no reserve, and little memory for requests.
    Guest,
    /// A client with at least one permission, or any client if permissions are not enforced.
    Ordinary,
    /// A node, or a user with Alter on the cluster. They have a reserve.
    Administrator,
    /// A follower that has proven its identity. Followers have a reserve.
    Replication,
}

/// The client id of backups and restores, and of mirrors in their target.
pub const BACKUP_CLIENT_ID: &str = "dmq-backup";

/// The prefix of the client ids of mirrors in their source.
pub const MIRROR_CLIENT_IDS: &str = "dmq-mirror-";

/// The sender of a request that can create state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The party that is charged for the state.
    pub owner: Owner,
    /// The reserves that it can use.
    pub class: Class,
}

impl Requester {
    /// A node that acts for itself, or an administrator who copies the state of all users.
    pub const CLUSTER: Self = Self { owner: Owner::Cluster, class: Class::Administrator };

    /// Returns the owner as an [`Owner::Digest`], unless it is the cluster.
    pub fn digest_owner(&self) -> Owner {
        Owner::from_digest(self.owner.to_digest())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs contain digests, so they must never change.
    #[test]
    fn digests_are_stable() {
        let digest = "User:alice".parse::<Owner>().unwrap().to_digest();
        assert_eq!(
            (digest, Owner::from_digest(digest).to_digest()),
            (-4_817_136_844_757_048_608, -4_817_136_844_757_048_608)
        );
        assert_eq!(Owner::from_digest(Owner::Cluster.to_digest()), Owner::Cluster);
    }

    #[test]
    fn owners_are_read_as_they_are_written() {
        for text in ["User:a:b", "Network:10.0.0.7", "Network:2001:db8::", "Follower:101", "Cluster"] {
            assert_eq!(text.parse::<Owner>().unwrap().to_string(), text);
        }
        for text in ["", "alice", "User:", "Network:host", "Follower:", "Cluster:1"] {
            assert_eq!(text.parse::<Owner>(), Err(InvalidOwner), "{text}");
        }
    }

    #[test]
    fn a_user_has_one_share_for_all_addresses() {
        let owner = |user, address: &str| {
            Owner::of_client(&PrincipalName::of_user(user).unwrap(), address.parse().unwrap())
        };
        assert_eq!(owner("alice", "10.0.0.1"), owner("alice", "10.0.0.2"));
        assert_ne!(owner("ANONYMOUS", "10.0.0.1"), owner("ANONYMOUS", "10.0.0.2"));
        assert_eq!(owner("ANONYMOUS", "2001:db8::1"), owner("ANONYMOUS", "2001:db8::2"));
    }
}

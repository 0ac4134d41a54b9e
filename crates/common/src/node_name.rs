//! A process's identity, as stated in its certificate.

use std::{fmt, str::FromStr};

use thiserror::Error;

use crate::{BrokerId, ClusterId, NodeId};

/// The scheme of a [`NodeName`].
const SCHEME: &str = "dmq://";

/// The name of a process in its cluster, such as `dmq://orders/broker/101`. It appears as a URI in
/// the process's certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeName {
    pub cluster_id: ClusterId,
    /// The process in this cluster.
    pub member: ClusterMember,
}

/// A process of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ClusterMember {
    MetadataNode(NodeId),
    Broker(BrokerId),
}

/// The text is not a [`NodeName`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "`{0}` is not a node name; use `dmq://<cluster id>/broker/<id>` or `dmq://<cluster id>/metadata/<id>`"
)]
pub struct InvalidNodeName(String);

/// The text is not a [`ClusterMember`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{0}` is not a process; use `broker-<id>` or `metadata-<id>`")]
pub struct InvalidClusterMember(String);

impl ClusterMember {
    fn parts(self) -> (&'static str, u64) {
        match self {
            Self::MetadataNode(id) => ("metadata", id.0),
            Self::Broker(id) => ("broker", u64::try_from(id.0).unwrap_or_default()),
        }
    }

    fn from_parts(role: &str, id: &str) -> Option<Self> {
        // Check the digits explicitly, because `parse` would also accept a sign.
        if !id.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        match role {
            "metadata" => id.parse().ok().map(|id| Self::MetadataNode(NodeId(id))),
            "broker" => id.parse().ok().map(|id| Self::Broker(BrokerId(id))),
            _ => None,
        }
    }
}

/// Writes `broker-101` or `metadata-1`.
impl fmt::Display for ClusterMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (role, id) = self.parts();
        write!(f, "{role}-{id}")
    }
}

impl FromStr for ClusterMember {
    type Err = InvalidClusterMember;

    fn from_str(text: &str) -> Result<Self, InvalidClusterMember> {
        let member = text.split_once('-').and_then(|(role, id)| Self::from_parts(role, id));
        member.ok_or_else(|| InvalidClusterMember(text.to_owned()))
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (role, id) = self.member.parts();
        write!(f, "{SCHEME}{}/{role}/{id}", self.cluster_id)
    }
}

impl FromStr for NodeName {
    type Err = InvalidNodeName;

    fn from_str(text: &str) -> Result<Self, InvalidNodeName> {
        let parse = || {
            let mut parts = text.strip_prefix(SCHEME)?.split('/');
            let (cluster_id, role, id) = (parts.next()?, parts.next()?, parts.next()?);
            let member = ClusterMember::from_parts(role, id)?;
            let is_complete = !cluster_id.is_empty() && parts.next().is_none();
            is_complete.then(|| Self { cluster_id: ClusterId(cluster_id.to_owned()), member })
        };
        parse().ok_or_else(|| InvalidNodeName(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_uris() {
        let cluster_id = ClusterId("orders".to_owned());
        for (text, file, member) in [
            ("dmq://orders/broker/101", "broker-101", ClusterMember::Broker(BrokerId(101))),
            ("dmq://orders/metadata/1", "metadata-1", ClusterMember::MetadataNode(NodeId(1))),
        ] {
            let name = NodeName { cluster_id: cluster_id.clone(), member };
            assert_eq!((name.to_string().as_str(), text.parse()), (text, Ok(name)));
            assert_eq!((member.to_string().as_str(), file.parse()), (file, Ok(member)));
        }
    }

    #[test]
    fn other_uris_are_rejected() {
        for text in [
            "",
            "dmq://orders",
            "dmq://orders/broker",
            "dmq://orders/broker/",
            "dmq://orders/broker/-1",
            "dmq://orders/broker/+1",
            "dmq://orders/broker/1/2",
            "dmq:///broker/1",
            "dmq://orders/user/1",
            "DMQ://orders/broker/1",
            "https://orders/broker/1",
            "dmq://orders/broker/99999999999",
        ] {
            assert_eq!(text.parse::<NodeName>(), Err(InvalidNodeName(text.to_owned())), "{text}");
        }
    }
}

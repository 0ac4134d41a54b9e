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

/// The URI in a node certificate: a [`NodeName`], or `dmq://orders/broker/*` for a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateName {
    pub cluster_id: ClusterId,
    pub holder: CertificateHolder,
}

/// The processes that may use a node certificate. All pods of a StatefulSet mount the same Secret,
/// so they need a certificate for their role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateHolder {
    Member(ClusterMember),
    AnyMetadataNode,
    AnyBroker,
}

/// The text is not a [`CertificateName`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "`{0}` is not a node name; use `dmq://<cluster id>/broker/<id>` or `dmq://<cluster id>/metadata/<id>`"
)]
pub struct InvalidNodeName(String);

/// The text is not a [`ClusterMember`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{0}` is not a process; use `broker-<id>` or `metadata-<id>`")]
pub struct InvalidClusterMember(String);

/// The text is not a [`CertificateHolder`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{0}` is not a process or a role; use `broker-<id>`, `metadata-<id>`, `broker-*` or `metadata-*`")]
pub struct InvalidCertificateHolder(String);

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
        CertificateName::from(self).fmt(f)
    }
}

impl CertificateHolder {
    /// Whether `member` may use the certificate.
    pub fn includes(self, member: ClusterMember) -> bool {
        match self {
            Self::Member(holder) => holder == member,
            Self::AnyMetadataNode => matches!(member, ClusterMember::MetadataNode(_)),
            Self::AnyBroker => matches!(member, ClusterMember::Broker(_)),
        }
    }

    /// Whether only brokers may use the certificate.
    pub fn is_broker(self) -> bool {
        matches!(self, Self::AnyBroker | Self::Member(ClusterMember::Broker(_)))
    }

    fn write(self, f: &mut fmt::Formatter<'_>, separator: char) -> fmt::Result {
        match self {
            Self::Member(member) => {
                let (role, id) = member.parts();
                write!(f, "{role}{separator}{id}")
            }
            Self::AnyMetadataNode => write!(f, "metadata{separator}*"),
            Self::AnyBroker => write!(f, "broker{separator}*"),
        }
    }

    fn parse(text: &str, separator: char) -> Option<Self> {
        match text.split_once(separator)? {
            ("metadata", "*") => Some(Self::AnyMetadataNode),
            ("broker", "*") => Some(Self::AnyBroker),
            (role, id) => ClusterMember::from_parts(role, id).map(Self::Member),
        }
    }
}

/// Writes `broker-101` or `broker-*`.
impl fmt::Display for CertificateHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, '-')
    }
}

impl FromStr for CertificateHolder {
    type Err = InvalidCertificateHolder;

    fn from_str(text: &str) -> Result<Self, InvalidCertificateHolder> {
        Self::parse(text, '-').ok_or_else(|| InvalidCertificateHolder(text.to_owned()))
    }
}

impl CertificateName {
    /// Whether the process `name` may use the certificate.
    pub fn includes(&self, name: &NodeName) -> bool {
        self.cluster_id == name.cluster_id && self.holder.includes(name.member)
    }
}

impl From<&NodeName> for CertificateName {
    fn from(name: &NodeName) -> Self {
        Self { cluster_id: name.cluster_id.clone(), holder: CertificateHolder::Member(name.member) }
    }
}

impl fmt::Display for CertificateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}/", self.cluster_id)?;
        self.holder.write(f, '/')
    }
}

impl FromStr for CertificateName {
    type Err = InvalidNodeName;

    fn from_str(text: &str) -> Result<Self, InvalidNodeName> {
        let parse = || {
            let (cluster_id, holder) = text.strip_prefix(SCHEME)?.split_once('/')?;
            let holder = CertificateHolder::parse(holder, '/')?;
            (!cluster_id.is_empty()).then(|| Self { cluster_id: ClusterId(cluster_id.to_owned()), holder })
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
            assert_eq!((name.to_string().as_str(), text.parse()), (text, Ok(CertificateName::from(&name))));
            assert_eq!((member.to_string().as_str(), file.parse()), (file, Ok(member)));
        }
    }

    #[test]
    fn a_role_includes_only_its_own_processes_in_its_own_cluster() {
        let broker = ClusterMember::Broker(BrokerId(1));
        let node = ClusterMember::MetadataNode(NodeId(1));
        let name = |cluster: &str, member| NodeName { cluster_id: ClusterId(cluster.to_owned()), member };
        for (uri, short, own, other) in [
            ("dmq://orders/broker/*", "broker-*", broker, node),
            ("dmq://orders/metadata/*", "metadata-*", node, broker),
        ] {
            let role: CertificateName = uri.parse().unwrap();
            assert_eq!((role.to_string().as_str(), short.parse()), (uri, Ok(role.holder)));
            assert!(role.includes(&name("orders", own)));
            assert!(!role.includes(&name("orders", other)));
            assert!(!role.includes(&name("billing", own)));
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
            "dmq://orders/broker/1*",
            "dmq://orders/broker/*/1",
            "dmq://orders/*/*",
        ] {
            assert_eq!(text.parse::<CertificateName>(), Err(InvalidNodeName(text.to_owned())), "{text}");
        }
    }
}

//! The identity that this node presents to the other nodes.

use std::sync::Arc;

use common::{ClusterId, NodeId, ProcessSecret, SecretDigest};
use uuid::Uuid;

use super::{
    types::RaftId,
    wire::{Header, WIRE_VERSION},
};

/// The sender information in every RPC. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct NodeIdentity(Arc<Fields>);

#[derive(Debug)]
struct Fields {
    cluster_id: ClusterId,
    raft_id: RaftId,
    storage_id: Uuid,
    /// The secret with which this process authenticates its requests to other members.
    secret: ProcessSecret,
}

/// An RPC was sent to the wrong node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MisdirectedRequest {
    #[error("the request has wire format version {version}; this node supports version {WIRE_VERSION}")]
    Version { version: u16 },
    #[error("the request is from cluster `{sender}`; this node belongs to `{own}`")]
    Cluster { sender: ClusterId, own: ClusterId },
    #[error("the request is for node {recipient}; this is node {own}")]
    Node { recipient: RaftId, own: RaftId },
}

impl NodeIdentity {
    pub(crate) fn new(cluster_id: ClusterId, raft_id: RaftId, storage_id: Uuid) -> Self {
        // Each UUID has 122 random bits from the operating system.
        let mut random = [0; 32];
        let (first, second) = random.split_at_mut(16);
        first.copy_from_slice(Uuid::new_v4().as_bytes());
        second.copy_from_slice(Uuid::new_v4().as_bytes());
        let secret = ProcessSecret::new(random);
        Self(Arc::new(Fields { cluster_id, raft_id, storage_id, secret }))
    }

    /// The proof for `recipient` that a request comes from this process.
    pub(crate) fn proof_for(&self, recipient: NodeId) -> ProcessSecret {
        self.0.secret.for_recipient(recipient.0)
    }

    /// The digest with which `recipient` verifies [`Self::proof_for`]. It is public.
    pub(crate) fn proof_digest_for(&self, recipient: NodeId) -> SecretDigest {
        self.proof_for(recipient).digest()
    }

    pub(crate) fn cluster_id(&self) -> &ClusterId {
        &self.0.cluster_id
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.0.raft_id.node()
    }

    pub(crate) fn raft_id(&self) -> RaftId {
        self.0.raft_id
    }

    pub(crate) fn storage_id(&self) -> Uuid {
        self.0.storage_id
    }

    pub(crate) fn header_to(&self, to: RaftId) -> Header {
        Header {
            version: WIRE_VERSION,
            cluster_id: self.0.cluster_id.clone(),
            from: self.0.raft_id,
            storage_id: self.0.storage_id,
            to,
            proof: None,
            slowdown: None,
        }
    }

    /// Checks that a request with this header is meant for this node.
    pub(crate) fn check(&self, header: &Header) -> Result<(), MisdirectedRequest> {
        if header.version != WIRE_VERSION {
            return Err(MisdirectedRequest::Version { version: header.version });
        }
        if header.cluster_id != self.0.cluster_id {
            return Err(MisdirectedRequest::Cluster {
                sender: header.cluster_id.clone(),
                own: self.0.cluster_id.clone(),
            });
        }
        if header.to.node() != self.node_id() {
            return Err(MisdirectedRequest::Node { recipient: header.to, own: self.0.raft_id });
        }
        Ok(())
    }

    /// Checks that an RPC of Raft is meant for this database. A node that is behind may still ask
    /// an earlier generation for its vote.
    pub(crate) fn check_generation(&self, header: &Header) -> Result<(), MisdirectedRequest> {
        if header.to != self.0.raft_id {
            return Err(MisdirectedRequest::Node { recipient: header.to, own: self.0.raft_id });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_another_node_or_cluster_are_refused() {
        let of =
            |cluster: &str, node| NodeIdentity::new(ClusterId(cluster.into()), RaftId(node), Uuid::nil());
        let own = of("a", 1);
        assert_eq!(own.check(&of("a", 2).header_to(RaftId(1))), Ok(()));
        assert!(matches!(
            own.check(&of("b", 2).header_to(RaftId(1))),
            Err(MisdirectedRequest::Cluster { .. })
        ));
        assert!(matches!(own.check(&of("a", 2).header_to(RaftId(3))), Err(MisdirectedRequest::Node { .. })));
        let mut old = of("a", 2).header_to(RaftId(1));
        old.version += 1;
        assert!(matches!(own.check(&old), Err(MisdirectedRequest::Version { .. })));
    }
}

//! The leader as known to this node.

use std::sync::Arc;

use common::{NodeId, Term};
use tokio::sync::watch;

/// The id and the address of the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeaderAddress {
    pub(crate) id: NodeId,
    /// The base URL of its REST API, without a trailing slash.
    pub(crate) url: Arc<str>,
}

/// The leader as known to this node. This is only a hint; only a committed write or a ReadIndex
/// proves leadership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeaderHint {
    /// `None` during an election, or if this node cannot reach a quorum.
    pub(crate) leader: Option<LeaderAddress>,
    /// The highest term that this node knows.
    pub(crate) term: Term,
    /// Whether this node is the established leader: it has committed and applied an entry of its
    /// own term. Its state therefore includes everything that was acknowledged before.
    pub(crate) is_self: bool,
}

impl LeaderHint {
    /// Whether `id` is the known leader.
    pub(crate) fn is(&self, id: NodeId) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.id == id)
    }

    /// Waits until the term ends, or until this node gains or loses leadership. This hint must have
    /// come from `hints`. If the node stops, this never completes.
    pub(crate) async fn ended(&self, hints: &mut watch::Receiver<Self>) {
        while hints.changed().await.is_ok() {
            let now = hints.borrow_and_update();
            if (now.is_self, now.term) != (self.is_self, self.term) {
                return;
            }
        }
        std::future::pending().await
    }
}

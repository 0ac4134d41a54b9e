//! Stepping down while the database accepts no writes.
//!
//! A node with a full disk cannot store votes or entries. It refuses the RPCs that need that
//! (`raft::inbound`) and all proposals, and does not stand for election. If it leads, it transfers
//! leadership to a voter that can write. If there is none, it continues to lead, so that writes
//! resume as soon as there is space.
//!
//! Nothing is lost: the store retries its transaction until it succeeds, and acknowledges nothing
//! before that.

use std::{collections::BTreeSet, time::Duration};

use common::{CollectTree, NodeId};
use runtime::StopSignal;
use tokio::time::timeout;

use super::consensus::Consensus;

/// How often a leader with a full disk looks for a successor.
const RETRY: Duration = Duration::from_secs(1);
/// The timeout for asking the other voters whether they can write.
const CARD_TIMEOUT: Duration = Duration::from_millis(500);

/// Monitors whether the disk is full, until the node stops.
pub(super) async fn run(consensus: Consensus, stop: StopSignal) {
    let follow = async {
        let mut full = consensus.inner.store.watch_full();
        // A node that is not admitted never stands for election.
        if consensus.inner.admitted.subscribe().wait_for(|admitted| *admitted).await.is_err() {
            return;
        }
        loop {
            let is_full = full.borrow_and_update().is_some();
            consensus.inner.raft.runtime_config().elect(!is_full);
            let changed = if is_full {
                consensus.step_down().await;
                timeout(RETRY, full.changed()).await.unwrap_or(Ok(()))
            } else {
                full.changed().await
            };
            if changed.is_err() {
                return;
            }
        }
    };
    stop.or(follow).await;
    // If the store has failed, the channel closes before the node stops.
    stop.requested().await;
}

impl Consensus {
    /// If this node leads, transfers leadership to the most up-to-date voter that can write.
    async fn step_down(&self) {
        if !self.leader().is_self {
            return;
        }
        let cards = self.inner.fetch_cards(CARD_TIMEOUT).await;
        let writable: BTreeSet<NodeId> =
            cards.into_iter().filter(|card| card.is_writable).map(|card| card.node_id).collect_tree();
        let status = self.status();
        let successor = status
            .members
            .iter()
            .filter(|member| member.voter && writable.contains(&member.node_id))
            .max_by_key(|member| status.replication.get(&member.node_id));
        let Some(successor) = successor else { return };
        match self.transfer_leader(Some(successor.node_id)).await {
            Ok(_) => tracing::info!(
                event = "raft.stepped_down",
                to = %successor.node_id,
                "transferred leadership, because the disk is full"
            ),
            Err(error) => {
                tracing::warn!(event = "raft.not_stepped_down", %error, "leadership was not transferred")
            }
        }
    }
}

//! Stepping down while the database accepts no writes.
//!
//! Such a node cannot store votes or entries. It refuses the RPCs that need that (`raft::inbound`)
//! and all proposals, and does not stand for election. If it leads, it transfers leadership to a
//! voter that can write. If there is none, its lease expires, because no majority confirms it.
//!
//! Nothing is lost: the store retries its transaction until it succeeds, and acknowledges nothing
//! before that.
//!
//! A leader also transfers leadership if its database works, but is far slower than the others.

use std::{collections::BTreeSet, time::Duration};

use common::{CollectTree, NodeId, Term};
use runtime::StopSignal;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{
    LeaderAddress, LeaderHint, RpcRefusal,
    consensus::{Consensus, ConsensusInner},
    wire::{NodeCard, WireVote},
};

/// How often a leader without a database looks for a successor.
const RETRY: Duration = Duration::from_secs(1);
/// The timeout for asking the other voters whether they can write.
const CARD_TIMEOUT: Duration = Duration::from_millis(500);

/// A database is slow if its commits take longer than the floor, and this many times as long as on
/// most other voters, in this many consecutive checks. A single delay does not last that long.
const COMMIT_FLOOR_US: u64 = 25_000;
const SLOWER_BY: u64 = 4;
const SLOW_CHECKS: u32 = 4;

/// The pause after a transfer because of slow commits, in case leading has caused them.
const TRANSFER_PAUSE: Duration = Duration::from_secs(300);

/// Follows the state of the session, until the node stops.
pub(super) async fn run(consensus: Consensus, stop: StopSignal) {
    let follow = async {
        let mut session = consensus.inner.store.watch_session();
        // A node that is not admitted never stands for election.
        if consensus.inner.admitted.subscribe().wait_for(|admitted| *admitted).await.is_err() {
            return;
        }
        loop {
            let is_working = session.borrow_and_update().is_working();
            consensus.inner.raft.runtime_config().elect(is_working);
            let changed = if is_working {
                session.changed().await
            } else {
                consensus.step_down(|_| true, "accepts no writes").await;
                timeout(RETRY, session.changed()).await.unwrap_or(Ok(()))
            };
            if changed.is_err() {
                return;
            }
        }
    };
    stop.or(async {
        tokio::select! {
            () = follow => {}
            () = consensus.avoid_slow_database() => {}
        }
    })
    .await;
    // If the store has failed, the channel closes before the node stops.
    stop.requested().await;
}

impl ConsensusInner {
    /// Refuses an RPC while the database accepts no writes. `vote` is that of the verified sender.
    pub(super) fn check_database(&self, vote: WireVote) -> Result<(), RpcRefusal> {
        let Some(problem) = self.store.problem() else { return Ok(()) };
        if vote.committed && self.last_refused_leader.borrow().is_none_or(|last| last.term <= vote.term) {
            self.last_refused_leader.send_replace(Some(vote));
            self.record_leader_contact();
        }
        Err(RpcRefusal::Storage(problem))
    }

    /// Returns a leader that openraft does not know because its RPCs were refused, so that this
    /// node can still redirect clients.
    pub(super) fn refused_leader(&self, known: Term) -> Option<LeaderHint> {
        let vote = self.last_refused_leader.borrow().filter(|vote| vote.term > known.0)?;
        let id = vote.node.node();
        let leader = self.founders.get(&id).map(|url| LeaderAddress { id, url: url.as_str().into() });
        Some(LeaderHint { leader, term: Term(vote.term), is_self: false })
    }

    /// Waits for a response of the Raft core to a proposal. Returns `None` at `deadline`, or as
    /// soon as this node has lost both its database and its lease. The core is then probably
    /// blocked, and the client should turn to the next leader.
    pub(super) async fn wait_for_core<T>(
        &self,
        deadline: Instant,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let mut response = std::pin::pin!(response);
        loop {
            let next_check = deadline.min(Instant::now() + self.timers.configured().heartbeat);
            if let Ok(response) = timeout_at(next_check, &mut response).await {
                return Some(response);
            }
            if next_check == deadline || !(self.store.is_working() || self.is_lease_valid()) {
                return None;
            }
        }
    }
}

impl Consensus {
    /// Returns the reason if this node neither leads nor receives entries because of its database.
    pub(crate) fn abstention(&self) -> Option<String> {
        self.inner.store.problem().filter(|_| !self.leader().is_self)
    }

    async fn avoid_slow_database(&self) {
        let mut slow_checks = 0;
        loop {
            sleep(RETRY).await;
            let own_us = self.inner.store.gauges().commit_us();
            let Some(own_us) = own_us.filter(|us| *us >= COMMIT_FLOOR_US && self.leader().is_self) else {
                slow_checks = 0;
                continue;
            };
            let is_fast = |card: &NodeCard| card.commit_us.is_some_and(|us| us <= own_us / SLOWER_BY);
            let cards = self.inner.fetch_cards(CARD_TIMEOUT).await;
            let is_slow = 2 * cards.iter().filter(|card| is_fast(card)).count() > cards.len();
            slow_checks = if is_slow { slow_checks + 1 } else { 0 };
            if slow_checks >= SLOW_CHECKS {
                self.step_down(is_fast, &format!("needs {} ms for a commit", own_us / 1_000)).await;
                if !self.leader().is_self {
                    sleep(TRANSFER_PAUSE).await;
                }
            }
        }
    }

    /// If this node leads, transfers leadership to the most up-to-date of the `suitable` voters
    /// that can write. `fault` describes the database of this node.
    async fn step_down(&self, suitable: impl Fn(&NodeCard) -> bool, fault: &str) {
        if !self.leader().is_self {
            return;
        }
        let cards = self.inner.fetch_cards(CARD_TIMEOUT).await;
        let writable: BTreeSet<NodeId> = cards
            .into_iter()
            .filter(|card| card.is_writable && suitable(card))
            .map(|card| card.node_id)
            .collect_tree();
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
                "transferred leadership, because the database {fault}"
            ),
            Err(error) => {
                tracing::warn!(event = "raft.not_stepped_down", %error, "the transfer of leadership was not confirmed")
            }
        }
    }
}

//! [`PeerContext`]: the state that the clients of all peers share.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use common::NodeId;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::connection::{Connection, PeerError};
use crate::raft::{
    bounds::KnownTerm, elections::ElectionLog, identity::NodeIdentity, machine::StateHandle,
    timers::AdaptiveTimers, types::RaftId,
};

/// The maximum number of idle connections per peer. Replication, heartbeats and votes need three,
/// and each forwarded key-value command needs one.
const IDLE_MAX: usize = 64;

/// The database of a peer, from its latest response. The membership may not have recorded it yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PeerReport {
    pub(crate) id: RaftId,
    pub(crate) storage_id: Uuid,
    /// The number of times that the peer has opened its database.
    pub(crate) starts: Option<u64>,
}

/// The state that all clients share.
pub(super) struct PeerContext {
    pub(super) identity: NodeIdentity,
    pub(super) timers: Arc<AdaptiveTimers>,
    pub(super) reports: mpsc::Sender<PeerReport>,
    /// The URLs in `services.json`. They take precedence over the URLs in the membership, which can
    /// be outdated after a move. Requests and responses carry the identity, so an outdated address
    /// does no harm.
    pub(super) founders: BTreeMap<NodeId, String>,
    /// Bounds the terms accepted in responses.
    pub(super) known_term: Arc<KnownTerm>,
    /// Used to look up each member's recorded database.
    pub(super) applied: Arc<StateHandle>,
    /// Records the votes that this node requests.
    pub(super) elections: Arc<ElectionLog>,
    pub(super) idle: Mutex<HashMap<String, Vec<Connection>>>,
    /// Each entry is alive while a request for that peer's vote is in progress.
    pub(super) vote_requests: Mutex<BTreeMap<NodeId, Weak<()>>>,
    /// The peers whose last request failed, and whether another database responded.
    pub(super) lost: Mutex<BTreeMap<NodeId, bool>>,
}

impl PeerContext {
    /// Returns the recorded database of a member.
    pub(super) fn recorded(&self, id: RaftId) -> Option<Uuid> {
        self.applied.read(|applied| applied.membership.get_node(&id)?.storage_id)
    }

    /// Logs once when a peer becomes unreachable and once when it responds again. openraft would
    /// log the failure on every heartbeat.
    pub(super) fn record_reachability(&self, id: NodeId, outcome: Result<(), &PeerError>) {
        let mut lost = self.lost.lock().unwrap_or_else(PoisonError::into_inner);
        match outcome {
            Ok(()) if lost.is_empty() => {}
            Ok(()) => {
                if lost.remove(&id).is_some() {
                    tracing::info!(event = "raft.peer_back", node = %id, "the peer is reachable again");
                }
            }
            Err(error) => {
                let is_foreign = matches!(error, PeerError::ForeignStorage { .. });
                if lost.insert(id, is_foreign) != Some(is_foreign) {
                    tracing::warn!(event = "raft.peer_lost", node = %id, %error, "the peer is unreachable");
                }
            }
        }
    }

    pub(super) fn take_idle(&self, url: &str) -> Option<Connection> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).get_mut(url)?.pop()
    }

    pub(super) fn give_back(&self, url: &str, connection: Connection) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = match idle.get_mut(url) {
            Some(kept) => kept,
            None => idle.entry(url.to_owned()).or_default(),
        };
        if kept.len() < IDLE_MAX {
            kept.push(connection);
        }
    }
}

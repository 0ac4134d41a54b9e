//! Clients for the other nodes. openraft requests new clients for each election, so idle
//! connections are kept for reuse.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError},
};

use common::NodeId;
use openraft::RaftNetworkFactory;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::{Connection, PeerClient, connection::PeerError};
use crate::raft::{
    bounds::KnownTerm,
    elections::ElectionLog,
    identity::NodeIdentity,
    machine::StateHandle,
    timers::AdaptiveTimers,
    types::{Member, RaftId, TypeConfig},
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

/// Creates clients for other nodes. Cheap to clone; clones share the idle connections.
#[derive(Clone)]
pub(crate) struct Peers {
    context: Arc<PeerContext>,
}

/// The state that all clients share.
pub(super) struct PeerContext {
    pub(super) identity: NodeIdentity,
    pub(super) timers: Arc<AdaptiveTimers>,
    pub(super) reports: mpsc::Sender<PeerReport>,
    /// The URLs in `services.json`. They take precedence over the URLs in the membership, which can
    /// be outdated after a move. Requests and responses carry the identity, so an outdated address
    /// does no harm.
    founders: BTreeMap<NodeId, String>,
    /// Bounds the terms accepted in responses.
    pub(super) known_term: Arc<KnownTerm>,
    /// Used to look up each member's recorded database.
    pub(super) applied: Arc<StateHandle>,
    /// Records the votes that this node requests.
    pub(super) elections: Arc<ElectionLog>,
    idle: Mutex<HashMap<String, Vec<Connection>>>,
    /// The peers whose last request failed, and whether another database responded.
    lost: Mutex<BTreeMap<NodeId, bool>>,
}

impl Peers {
    pub(crate) fn new(
        identity: NodeIdentity,
        timers: Arc<AdaptiveTimers>,
        reports: mpsc::Sender<PeerReport>,
        founders: BTreeMap<NodeId, String>,
        applied: Arc<StateHandle>,
        known_term: Arc<KnownTerm>,
        elections: Arc<ElectionLog>,
    ) -> Self {
        let (idle, lost) = Default::default();
        let context =
            PeerContext { identity, timers, reports, founders, known_term, applied, elections, idle, lost };
        Self { context: Arc::new(context) }
    }

    pub(crate) fn client(&self, id: RaftId, mut member: Member) -> PeerClient {
        if let Some(url) = self.context.founders.get(&id.node()) {
            member.url.clone_from(url);
        }
        self.client_at(id, member)
    }

    /// Creates a client for the node at the address in `member`, regardless of `services.json`.
    pub(crate) fn client_at(&self, id: RaftId, member: Member) -> PeerClient {
        PeerClient::new(Arc::clone(&self.context), id, member)
    }

    /// Whether the last response of a peer came from a database other than the recorded one.
    pub(crate) fn has_other_database(&self, id: NodeId) -> bool {
        self.context.lost.lock().unwrap_or_else(PoisonError::into_inner).get(&id) == Some(&true)
    }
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

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = PeerClient;

    // By default, openraft requests separate clients for heartbeats and for snapshots, so neither
    // of them waits behind a large AppendEntries.
    async fn new_client(&mut self, target: RaftId, node: &Member) -> PeerClient {
        self.client(target, node.clone())
    }
}

//! Clients for the other nodes. openraft requests new clients for each election, so idle
//! connections are kept for reuse.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use common::NodeId;
use openraft::RaftNetworkFactory;
use tokio::sync::mpsc;

use super::{
    PeerClient,
    context::{PeerContext, PeerReport},
};
use crate::raft::{
    bounds::KnownTerm,
    elections::ElectionLog,
    identity::NodeIdentity,
    machine::StateHandle,
    timers::AdaptiveTimers,
    types::{Member, RaftId, TypeConfig},
};

/// Creates clients for other nodes. Cheap to clone; clones share the idle connections.
#[derive(Clone)]
pub(crate) struct Peers {
    context: Arc<PeerContext>,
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
        let context = PeerContext {
            identity,
            timers,
            reports,
            founders,
            known_term,
            applied,
            elections,
            idle: Mutex::default(),
            vote_requests: Mutex::default(),
            lost: Mutex::default(),
        };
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

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = PeerClient;

    // By default, openraft requests separate clients for heartbeats and for snapshots, so neither
    // of them waits behind a large AppendEntries.
    async fn new_client(&mut self, target: RaftId, node: &Member) -> PeerClient {
        self.client(target, node.clone())
    }
}

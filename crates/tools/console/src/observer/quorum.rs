//! The Raft status of all metadata nodes.

use std::time::Duration;

use common::NodeId;
use http_api::{paths, raft::RaftTerm};
use metadata_client::survey::{self, NodeView, newest};
use tokio::time::Instant;

use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream},
};

/// The retry interval for fetching the details of the last election.
const ELECTION_PAUSE: Duration = Duration::from_secs(2);

/// Requests the status of all members of the quorum.
#[derive(Debug, Default)]
pub(super) struct QuorumReader {
    /// The address at which each member responded, or else its address in the quorum configuration.
    addresses: Vec<(Option<NodeId>, String)>,
}

impl QuorumReader {
    /// Returns all members. If no node has ever responded, returns the configured addresses.
    pub(super) async fn read(&mut self, upstream: &Upstream, login: &Login) -> Vec<NodeView> {
        let mut seeds = self.addresses.clone();
        if seeds.is_empty() {
            seeds.extend(upstream.nodes().iter().map(|url| (None, url.clone())));
        }
        let views = survey::quorum(&upstream.as_user(login), seeds).await;
        if let Some((newest, _)) = newest(&views) {
            let members =
                views.iter().filter(|view| newest.members.iter().any(|it| Some(it.node_id) == view.id));
            self.addresses = members.map(|view| (view.id, view.url.clone())).collect();
        }
        let controller = views.iter().find(|view| view.is_leader()).map(|view| view.url.clone());
        if controller.is_some() {
            upstream.prefer_node(controller);
        }
        views
    }
}

/// The election of the current controller.
#[derive(Debug, Default)]
pub(super) struct LastElection {
    term: Option<RaftTerm>,
    requested_at: Option<Instant>,
}

impl LastElection {
    /// Asks a new controller how long its election took.
    pub(super) async fn update(&mut self, upstream: &Upstream, login: &Login, nodes: &[NodeView]) {
        let Some((status, url)) = newest(nodes).filter(|(status, _)| status.is_leader) else { return };
        let is_known = self.term.as_ref().is_some_and(|known| known.term == status.current_term);
        if is_known || self.requested_at.is_some_and(|time| time.elapsed() < ELECTION_PAUSE) {
            return;
        }
        self.requested_at = Some(Instant::now());
        let path = format!("{}?limit=1", paths::RAFT_TERMS);
        let terms = upstream.get::<Vec<RaftTerm>>(login, url, &path, READ_TIMEOUT).await;
        self.term = terms.unwrap_or_default().into_iter().next();
    }

    pub(super) fn get(&self) -> Option<&RaftTerm> {
        self.term.as_ref()
    }
}

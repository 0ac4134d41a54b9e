//! The Raft status of all metadata nodes.

use std::{collections::BTreeMap, time::Duration};

use common::NodeId;
use explain::ObservedNode;
use futures_util::future::join_all;
use http_api::{ErrorCode, RaftStatus, paths, raft::RaftTerm};
use tokio::time::Instant;

use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream},
};

/// The retry interval for fetching the details of the last election. Older releases do not support
/// the request.
const ELECTION_PAUSE: Duration = Duration::from_secs(2);

/// Requests the status of all members of the quorum.
#[derive(Debug, Default)]
pub(super) struct QuorumReader {
    /// The address at which each member responded, or else its address in the quorum configuration.
    addresses: BTreeMap<NodeId, String>,
}

/// A metadata node and its response.
#[derive(Debug, Clone)]
pub(super) struct NodeView {
    pub(super) id: Option<NodeId>,
    pub(super) url: String,
    /// The status, or the error as text.
    pub(super) response: Result<RaftStatus, String>,
    /// The error code, if the node responded with an error.
    pub(super) code: Option<ErrorCode>,
}

impl QuorumReader {
    /// Returns all members. If no node has ever responded, returns the configured addresses.
    pub(super) async fn read(&mut self, upstream: &Upstream, login: &Login) -> Vec<NodeView> {
        let mut asked = Vec::new();
        if self.addresses.is_empty() {
            let configured = upstream.nodes().iter().map(|url| ask(upstream, login, None, url.clone()));
            asked = join_all(configured).await;
            self.remember(&asked);
            if self.addresses.is_empty() {
                return asked;
            }
        }
        // Reuse the first result, because asking an unresponsive node again would double the wait.
        let members = self.addresses.iter().map(|(id, url)| {
            let known = asked.iter().find(|view| view.url == *url).cloned();
            let (id, url) = (Some(*id), url.clone());
            async move {
                match known {
                    Some(view) => NodeView { id, ..view },
                    None => ask(upstream, login, id, url).await,
                }
            }
        });
        let views = join_all(members).await;
        self.remember(&views);
        let controller = views.iter().find(|view| is_leader(view)).map(|view| view.url.clone());
        if controller.is_some() {
            upstream.prefer_node(controller);
        }
        views
    }

    fn remember(&mut self, views: &[NodeView]) {
        for view in views {
            if let Ok(status) = &view.response {
                self.addresses.insert(status.node_id, view.url.clone());
            }
        }
        if let Some((newest, _)) = newest(views) {
            for member in &newest.members {
                self.addresses.entry(member.node_id).or_insert_with(|| member.url.clone());
            }
            self.addresses.retain(|id, _| newest.members.iter().any(|member| member.node_id == *id));
        }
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

async fn ask(upstream: &Upstream, login: &Login, id: Option<NodeId>, url: String) -> NodeView {
    match upstream.get::<RaftStatus>(login, &url, paths::RAFT_STATUS, READ_TIMEOUT).await {
        Ok(status) => NodeView { id: Some(status.node_id), url, response: Ok(status), code: None },
        Err(error) => NodeView { id, url, code: error.code(), response: Err(error.to_string()) },
    }
}

/// The status and URL of the controller or, failing that, of the node with the newest metadata.
pub(super) fn newest(views: &[NodeView]) -> Option<(&RaftStatus, &str)> {
    let statuses = views.iter().filter_map(|view| Some((view.response.as_ref().ok()?, view.url.as_str())));
    statuses.max_by_key(|(status, _)| (status.is_leader, status.current_term, status.last_applied))
}

pub(super) fn is_leader(view: &NodeView) -> bool {
    view.response.as_ref().is_ok_and(|status| status.is_leader)
}

impl NodeView {
    /// Converts the node to the form that the `explain` crate expects.
    pub(super) fn observed(&self) -> ObservedNode<'_> {
        ObservedNode { id: self.id, url: &self.url, response: self.response.as_ref().map_err(String::as_str) }
    }
}

//! Observes the metadata nodes from the outside, through their REST API.

use std::{collections::BTreeMap, time::Duration};

use common::{NodeId, Term};
use futures_util::future::join_all;
use http_api::{ClusterImage, RaftStatus};
use metadata_client::{Call, CallError, HttpClient, HttpOptions, api};
use serde::de::DeserializeOwned;

use crate::wait::{WaitError, wait_for};

/// Timeout of a request, so that a paused node does not delay the others.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The leader that all nodes agree on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    pub id: NodeId,
    /// Base URL of the leader's REST API.
    pub url: String,
    pub term: Term,
}

/// Sends requests to individual metadata nodes.
#[derive(Debug, Clone)]
pub struct Observer {
    http: HttpClient,
    /// Base URLs by id.
    nodes: BTreeMap<NodeId, String>,
}

impl Observer {
    /// `nodes` contains the base URLs of the metadata nodes.
    pub fn new(nodes: BTreeMap<NodeId, String>) -> Self {
        let http = HttpClient::new(HttpOptions { request_timeout: ANSWER_TIMEOUT, ..HttpOptions::default() });
        Self { http, nodes }
    }

    pub fn http(&self) -> &HttpClient {
        &self.http
    }

    /// Base URLs of all nodes.
    pub fn urls(&self) -> Vec<String> {
        self.nodes.values().cloned().collect()
    }

    /// The base URL of a node; empty if the node is unknown.
    pub fn url(&self, node: NodeId) -> &str {
        self.nodes.get(&node).map_or("", String::as_str)
    }

    /// The ids of all nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.keys().copied()
    }

    /// Returns a view without some nodes, for example those that are not running.
    #[must_use]
    pub fn without(&self, down: &[NodeId]) -> Self {
        let mut view = self.clone();
        view.nodes.retain(|node, _| !down.contains(node));
        view
    }

    /// Sends a request to one node, without retries.
    ///
    /// # Errors
    /// Returns the same errors as [`Call::send`].
    pub async fn call<T: DeserializeOwned>(&self, node: NodeId, call: &Call<T>) -> Result<T, CallError> {
        call.send(&self.http, self.url(node)).await
    }

    pub async fn raft_statuses(&self) -> BTreeMap<NodeId, Result<RaftStatus, CallError>> {
        let request = |node: NodeId| async move { (node, self.call(node, &api::raft_status()).await) };
        join_all(self.nodes().map(request)).await.into_iter().collect()
    }

    /// Waits until all nodes of this view name the same leader, and that node confirms it.
    ///
    /// # Errors
    /// Returns an error if the nodes do not agree within `deadline`.
    pub async fn wait_for_leader(&self, deadline: Duration) -> Result<Leadership, WaitError> {
        wait_for("all nodes agree on a leader", deadline, async || {
            let mut leaders = Vec::new();
            for (node, status) in self.raft_statuses().await {
                let status =
                    status.map_err(|error| format!("cannot read the status of node {node}: {error}"))?;
                let leader =
                    status.leader_id.ok_or_else(|| format!("node {node} reports no leader: {status:?}"))?;
                if !self.nodes.contains_key(&leader) {
                    return Err(format!("node {node} still names node {leader}, which is excluded"));
                }
                if leader == node && !status.is_leader {
                    return Err(format!("node {node} names itself but does not lead yet"));
                }
                leaders.push((leader, status.current_term));
            }
            leaders.dedup();
            match leaders.as_slice() {
                [(id, term)] => Ok(Leadership { id: *id, url: self.url(*id).to_owned(), term: *term }),
                several => Err(format!("the nodes report different leaders and terms: {several:?}")),
            }
        })
        .await
    }

    /// Waits until all nodes of this view have applied the log up to `index`.
    ///
    /// # Errors
    /// Returns an error if a node has not caught up within `deadline`.
    pub async fn wait_until_applied(&self, index: u64, deadline: Duration) -> Result<(), WaitError> {
        wait_for(&format!("all nodes apply index {index}"), deadline, async || {
            for (node, status) in self.raft_statuses().await {
                let applied = status
                    .map_err(|error| format!("cannot read the status of node {node}: {error}"))?
                    .last_applied;
                if applied < index {
                    return Err(format!("node {node} has applied entries only up to index {applied}"));
                }
            }
            Ok(())
        })
        .await
    }

    /// Waits until all nodes of this view have applied all committed entries. Returns the metadata
    /// of each node, all at the same version.
    ///
    /// # Errors
    /// Returns an error if the versions differ after `deadline`.
    pub async fn wait_for_equal_versions(
        &self,
        deadline: Duration,
    ) -> Result<BTreeMap<NodeId, ClusterImage>, WaitError> {
        wait_for("all nodes have the same metadata version", deadline, async || {
            let leader = self.wait_for_leader(deadline).await.map_err(|error| error.to_string())?;
            let status =
                self.call(leader.id, &api::raft_status()).await.map_err(|error| error.to_string())?;
            self.wait_until_applied(status.commit_index, deadline)
                .await
                .map_err(|error| error.to_string())?;
            let mut images = BTreeMap::new();
            for node in self.nodes() {
                let image = self.call(node, &api::cluster()).await;
                images.insert(
                    node,
                    image.map_err(|error| format!("cannot read the metadata of node {node}: {error}"))?,
                );
            }
            let versions: Vec<_> = images.values().map(|image| image.version).collect();
            match versions.iter().min() == versions.iter().max() {
                true => Ok(images),
                false => Err(format!("the nodes report metadata versions {versions:?}")),
            }
        })
        .await
    }
}

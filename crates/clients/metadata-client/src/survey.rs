//! Finds the metadata nodes of a cluster, and requests their state.

use std::time::Duration;

use common::NodeId;
use explain::ObservedNode;
use futures_util::future::{BoxFuture, join_all};
use http_api::{ErrorCode, Readiness, evidence::SilentNodes, raft::RaftStatus, routes};

use crate::{CallError, HttpClient, HttpError, HttpRequest, HttpResponse, api, call::interpret};

/// Shorter than the time for which a metadata node waits for the result.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Finds the metadata nodes that this process cannot reach.
pub async fn silent_nodes(http: &HttpClient, urls: Vec<String>) -> SilentNodes {
    let probes = urls.into_iter().map(|url| async move {
        api::livez().send_within(http, &url, PROBE_TIMEOUT).await.is_err().then_some(url)
    });
    SilentNodes { urls: join_all(probes).await.into_iter().flatten().collect() }
}

/// Sends the GET requests of a survey with the login of one user.
pub trait SurveyClient: Sync {
    /// Returns the response regardless of its status.
    fn get<'a>(&'a self, base_url: &'a str, path: &'a str) -> BoxFuture<'a, Result<HttpResponse, HttpError>>;

    /// Announces that `url` is the advertised URL of a metadata node.
    fn add_node(&self, _url: &str) {}
}

impl SurveyClient for HttpClient {
    fn get<'a>(&'a self, base_url: &'a str, path: &'a str) -> BoxFuture<'a, Result<HttpResponse, HttpError>> {
        self.send(HttpRequest::get(format!("{base_url}{path}")))
    }

    fn add_node(&self, url: &str) {
        self.routes().add_node(url);
    }
}

/// A metadata node and its response.
#[derive(Debug, Clone)]
pub struct NodeView {
    /// `None` if no node responds, so that only the address is known.
    pub id: Option<NodeId>,
    pub url: String,
    pub response: Result<RaftStatus, String>,
    /// Set if the node has responded with an error.
    pub code: Option<ErrorCode>,
}

impl NodeView {
    /// Converts the result of a request for a node's status.
    pub fn new(id: Option<NodeId>, url: String, result: Result<RaftStatus, CallError>) -> Self {
        match result {
            Ok(status) => Self { id: Some(status.node_id), url, response: Ok(status), code: None },
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::StorageUnavailable => {
                Self { id, url, code: Some(problem.code), response: Err(problem.detail) }
            }
            Err(error) => Self { id, url, code: error.code(), response: Err(error.to_string()) },
        }
    }

    async fn read(client: &dyn SurveyClient, id: Option<NodeId>, url: String) -> Self {
        let call = api::raft_status();
        let result = async { call.parse(&interpret(&url, client.get(&url, &call.path).await?)?) }.await;
        Self::new(id, url, result)
    }

    /// Whether the node claims to be the controller.
    pub fn is_leader(&self) -> bool {
        self.response.as_ref().is_ok_and(|status| status.is_leader)
    }

    /// Borrows the node for the rules of `explain`.
    pub fn observed(&self) -> ObservedNode<'_> {
        ObservedNode {
            id: self.id,
            url: &self.url,
            response: self.response.as_ref().map_err(String::as_str),
            is_waiting: self.code == Some(ErrorCode::StorageUnavailable),
        }
    }
}

/// Returns the status of all members of the quorum, and of each other seed that responds.
///
/// `seeds` are base URLs, with the ids of their nodes if these are known. They may be defaults that
/// no node uses. If no node responds, the result lists all of them.
pub async fn quorum(client: &dyn SurveyClient, seeds: Vec<(Option<NodeId>, String)>) -> Vec<NodeView> {
    let found = join_all(seeds.into_iter().map(|(id, url)| NodeView::read(client, id, url))).await;
    let members = newest(&found).map(|(status, _)| status.members.clone()).unwrap_or_default();
    if members.is_empty() {
        return found;
    }
    let (mut nodes, silent): (Vec<_>, Vec<_>) = found.into_iter().partition(|node| node.response.is_ok());
    let mut unknown = Vec::new();
    for member in members {
        client.add_node(&member.url);
        let id = Some(member.node_id);
        if nodes.iter().any(|node| node.id == id) {
            continue;
        }
        // Asking a silent node again would double the wait.
        match silent.iter().find(|node| node.id == id || node.url == member.url) {
            Some(node) => nodes.push(NodeView { id, ..node.clone() }),
            None => unknown.push(NodeView::read(client, id, member.url)),
        }
    }
    nodes.extend(join_all(unknown).await);
    nodes.sort_by_key(|node| node.id);
    // Two addresses can belong to the same node.
    nodes.dedup_by_key(|node| node.id);
    nodes
}

/// The status and URL of the controller or, failing that, of the node with the newest metadata.
pub fn newest(views: &[NodeView]) -> Option<(&RaftStatus, &str)> {
    let statuses = views.iter().filter_map(|view| Some((view.response.as_ref().ok()?, view.url.as_str())));
    statuses.max_by_key(|(status, _)| (status.is_leader, status.current_term, status.last_applied))
}

/// Returns the readiness checks of a process.
///
/// # Errors
/// Describes why no valid response has arrived within `limit`.
pub async fn readiness(client: &dyn SurveyClient, url: &str, limit: Duration) -> Result<Readiness, String> {
    let path = format!("{}?verbose=true", routes::READYZ.path);
    let response = tokio::time::timeout(limit, client.get(url, &path)).await;
    let response = response.unwrap_or_else(|_| Err(HttpError::timeout(url.to_owned(), limit)));
    // A process that is not ready responds with status 503, but still returns its checks.
    response.map_err(|error| error.to_string())?.json().map_err(|error| error.to_string())
}

//! Collects the state of a cluster from its processes, in the form that `explain` interprets.
//! `dmq cluster status` does so once, and the console repeatedly.

use std::{cmp::Reverse, time::Duration};

use common::NodeId;
use explain::{ObservedGroups, ObservedNode, groups::is_behind, streams::is_not_ready};
use futures_util::future::{BoxFuture, join_all};
use http_api::{
    ErrorCode, Readiness, broker_configs::StartupSettings, groups::GroupListEntry, raft::RaftStatus, routes,
};

use crate::{Call, CallError, HttpClient, HttpError, HttpRequest, HttpResponse, api, call::interpret};

/// The number of groups whose lag is explained. The others are only counted.
pub const EXPLAINED_GROUPS_MAX: usize = 5;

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

async fn read<T>(client: &dyn SurveyClient, url: &str, call: Call<T>) -> Result<T, CallError> {
    call.parse(&interpret(url, client.get(url, &call.path).await?)?)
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
    async fn read(client: &dyn SurveyClient, id: Option<NodeId>, url: String) -> Self {
        match read(client, &url, api::raft_status()).await {
            Ok(status) => Self { id: Some(status.node_id), url, response: Ok(status), code: None },
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::StorageUnavailable => {
                Self { id, url, code: Some(problem.code), response: Err(problem.detail) }
            }
            Err(error) => Self { id, url, code: error.code(), response: Err(error.to_string()) },
        }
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

/// Requests the start options of a broker. Returns `None` without a valid response within `limit`.
pub async fn startup_settings(
    client: &dyn SurveyClient,
    url: &str,
    limit: Duration,
) -> Option<StartupSettings> {
    tokio::time::timeout(limit, client.get(url, routes::STARTUP_SETTINGS.path)).await.ok()?.ok()?.json().ok()
}

/// Sorts `groups` by descending lag. Requests the details of those furthest behind, and then of
/// those that are not ready, from the first of `brokers` that has them.
pub async fn lagging_groups(
    client: &dyn SurveyClient,
    brokers: &[String],
    groups: &mut [GroupListEntry],
) -> ObservedGroups {
    groups.sort_by_key(|group| Reverse((group.lag_ms, group.lag)));
    let lagging: Vec<_> = groups.iter().filter(|group| is_behind(group)).collect();
    let not_ready = groups.iter().filter(|group| is_not_ready(&group.summary) && !is_behind(group));
    let not_ready: Vec<_> = not_ready.collect();
    let mut behind = Vec::new();
    for group in lagging.iter().chain(&not_ready).take(EXPLAINED_GROUPS_MAX) {
        // A group that was deleted in the meantime is omitted.
        for broker in brokers {
            if let Ok(details) = read(client, broker, api::group(&group.summary.group_id)).await {
                behind.push(details);
                break;
            }
        }
    }
    let others = lagging.len().saturating_sub(EXPLAINED_GROUPS_MAX);
    ObservedGroups { behind, others, ..ObservedGroups::default() }
}

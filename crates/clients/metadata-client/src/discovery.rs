//! [`ControllerDiscovery`]: finds the controller.
//!
//! All metadata nodes are asked at the same time, and the response with the highest term wins. A
//! single response may be outdated, because an isolated node still reports the previous controller.
//! Discovery therefore ends in one of these cases:
//!
//! - A majority of the nodes agrees.
//! - All nodes have responded.
//! - 50 ms have passed since the first response. Unreachable nodes therefore cause no delay.
//!
//! A wrong result is harmless: the wrongly chosen node responds with 503 and names the current
//! controller. Two controllers in one term are an error, because they lead separate quorums.

use std::time::Duration;

use common::{NodeId, Term};
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use http_api::{ControllerInfo, ErrorCode};

use crate::{
    api,
    call::{CallError, DiscoveryError},
    http::HttpClient,
};

/// How long to wait for a node's response, by default or after another node has responded.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for better responses after the first one has arrived.
const SETTLE_TIME: Duration = Duration::from_millis(50);

/// The controller, as reported by a metadata node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Controller {
    pub id: NodeId,
    /// The base URL of its REST API, without a trailing slash.
    pub url: String,
    /// The Raft term in which it leads.
    pub term: Term,
}

/// Asks the metadata nodes for the controller. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ControllerDiscovery {
    http: HttpClient,
    nodes: std::sync::Arc<[String]>,
    timeout: Duration,
}

impl ControllerDiscovery {
    /// Creates a discovery client. `nodes` are the base URLs of all metadata nodes.
    pub fn new(http: HttpClient, nodes: impl IntoIterator<Item = String>) -> Self {
        let nodes = nodes.into_iter().map(|url| url.trim_end_matches('/').to_owned()).collect();
        Self { http, nodes, timeout: NODE_TIMEOUT }
    }

    /// Waits this long for the first response.
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: timeout.max(NODE_TIMEOUT), ..self }
    }

    /// Returns the base URLs of all metadata nodes.
    pub fn nodes(&self) -> std::sync::Arc<[String]> {
        self.http.routes().nodes(&self.nodes)
    }

    /// Asks all nodes once. Usually takes about a millisecond, and by default at most a second.
    pub fn find(&self) -> BoxFuture<'_, Result<Controller, DiscoveryError>> {
        Box::pin(self.ask_all())
    }

    async fn ask_all(&self) -> Result<Controller, DiscoveryError> {
        // After a disaster, a new quorum can have the configured addresses again.
        let current = self.nodes();
        let nodes = current.iter().chain(self.nodes.iter().filter(|node| !current.contains(node)));
        let majority = nodes.clone().count() / 2 + 1;
        let mut requests: FuturesUnordered<_> = nodes.map(|node| self.ask(node)).collect();
        let mut best: Option<Controller> = None;
        let mut agreeing = 0;
        let mut rival: Option<Controller> = None;
        let mut failures = Vec::new();
        let mut refused_login = None;
        let mut has_response = false;
        // The first response resets this timer.
        let mut settled = std::pin::pin!(tokio::time::sleep(NODE_TIMEOUT));
        loop {
            let response = tokio::select! {
                response = requests.next() => response,
                () = settled.as_mut(), if has_response => None,
            };
            if !has_response && !matches!(response, Some(Err((_, CallError::NoResponse(_))))) {
                // The network works, so a node that hangs does not get a longer timeout.
                has_response = true;
                settled.as_mut().reset(tokio::time::Instant::now() + NODE_TIMEOUT + SETTLE_TIME);
            }
            match response {
                None => break,
                Some(Err((node, CallError::Problem(problem)))) => {
                    failures.push(format!("{node} responded with {problem}"));
                    if problem.code == ErrorCode::NotAuthenticated {
                        refused_login = Some(problem);
                    }
                }
                Some(Err((_, error))) => failures.push(error.to_string()),
                Some(Ok(found)) => {
                    if best.is_none() {
                        settled.as_mut().reset(tokio::time::Instant::now() + SETTLE_TIME);
                    }
                    match &best {
                        Some(known) if known.term > found.term => {}
                        Some(known) if known.term == found.term && known.id == found.id => agreeing += 1,
                        Some(known) if known.term == found.term => rival = Some(found),
                        _ => {
                            agreeing = 1;
                            rival = None;
                            best = Some(found);
                        }
                    }
                    if agreeing >= majority {
                        break;
                    }
                }
            }
        }
        if let (Some(best), Some(rival)) = (&best, rival) {
            let failure = format!(
                "nodes {} and {} both lead in term {}, so they belong to separate quorums; see `dmq raft status`",
                best.id, rival.id, best.term
            );
            return Err(DiscoveryError { failures: vec![failure], refused_login: None });
        }
        // A stable text lets callers log a lasting failure only once.
        failures.sort_unstable();
        best.ok_or(DiscoveryError { failures, refused_login })
    }

    /// Asks one node. If it does not report a controller, returns its URL along with the error.
    async fn ask<'a>(&self, node: &'a str) -> Result<Controller, (&'a str, CallError)> {
        let response = api::controller().timeout(self.timeout).send(&self.http, node).await;
        let controller = response.map(Controller::from).map_err(|error| (node, error))?;
        self.http.routes().add_node(&controller.url);
        Ok(controller)
    }
}

impl From<ControllerInfo> for Controller {
    fn from(info: ControllerInfo) -> Self {
        Self {
            id: info.controller_id,
            url: info.controller_url.trim_end_matches('/').to_owned(),
            term: info.controller_term,
        }
    }
}

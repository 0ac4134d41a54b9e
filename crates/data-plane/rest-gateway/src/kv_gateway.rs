//! [`KvGateway`]: selects the metadata node for a request to the key-value store.
//!
//! Every metadata node accepts every request. Reads go to any of them, and writes to the controller
//! if it is known. If a node does not respond or refuses the request with the status 503, the
//! request is retried on another node. This is safe, because each write has an idempotency key. A
//! circuit breaker skips nodes that keep failing.

use std::{
    borrow::Cow,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use axum::http::{Method, StatusCode};
use http_api::{ErrorCode, Problem};
use metadata_cache::controller_handle::ControllerHandle;
use metadata_client::{HttpClient, HttpError, HttpRequest, OpenResponse, RetryPolicy};
use record_service::breaker::CircuitBreakers;
use runtime::connections::current_client;
use tokio::time::Instant;

/// How long to keep trying to get a response, in addition to the client's requested wait time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of one attempt, excluding the client's wait time. If a node is paused, another one may
/// respond sooner.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a pending write checks whether another node has become the controller.
const SUCCESSOR_INTERVAL: Duration = Duration::from_millis(100);

/// Pause after all nodes have failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Forwards requests to metadata nodes.
#[derive(Debug)]
pub struct KvGateway {
    http: HttpClient,
    link: ControllerHandle,
    configured: Vec<String>,
    /// The position of the node for the next read.
    next: AtomicUsize,
    breakers: CircuitBreakers<usize>,
}

impl KvGateway {
    /// Creates a gateway, which opens no connections yet. `nodes` are the base URLs of all metadata
    /// nodes.
    pub fn new(nodes: &[String], http: &HttpClient, link: &ControllerHandle) -> Self {
        Self {
            http: http.clone(),
            link: link.clone(),
            configured: nodes.iter().map(|url| url.trim_end_matches('/').to_owned()).collect(),
            // Start at a random node, because all brokers have the same list.
            next: AtomicUsize::new(fastrand::usize(..)),
            breakers: CircuitBreakers::default(),
        }
    }

    /// Returns the controller, if it is known.
    fn controller(&self, nodes: &[String]) -> Option<usize> {
        let controller = self.link.status().controller?;
        nodes.iter().position(|node| *node == controller.url)
    }

    /// Waits until a node other than `node` is the controller.
    async fn wait_for_successor(&self, nodes: &[String], node: usize) {
        while self.controller(nodes).is_none_or(|controller| controller == node) {
            tokio::time::sleep(SUCCESSOR_INTERVAL).await;
        }
    }

    /// Returns the nodes in the order in which to try them. Those that keep failing come last.
    fn candidates(&self, nodes: &[String], is_read: bool) -> Vec<usize> {
        let count = nodes.len().max(1);
        let known = if is_read { None } else { self.controller(nodes) };
        let start = known.unwrap_or_else(|| self.next.fetch_add(1, Ordering::Relaxed) % count);
        let mut order: Vec<usize> = (start..nodes.len()).chain(0..start).collect();
        let (client, _) = current_client();
        let now = Instant::now();
        order.sort_by_cached_key(|node| !self.breakers.would_admit(*node, &client, now));
        order
    }

    /// Sends a request to one node after another until one of them processes it. If all nodes
    /// refuse it, returns the last refusal.
    pub(crate) async fn send(&self, request: HttpRequest, wait: Duration) -> Result<OpenResponse, Problem> {
        let path = request.url.clone();
        let deadline = Instant::now() + RESPONSE_TIMEOUT + wait;
        let is_read = matches!(request.method, Method::GET | Method::HEAD);
        let (client, _) = current_client();
        let mut policy = RetryPolicy::new(&request.method, true);
        let mut failure = Cow::from("all of them failed recently");
        loop {
            let mut refusal = None;
            let nodes = self.http.routes().nodes(&self.configured);
            for node in self.candidates(&nodes, is_read) {
                let Some(base_url) = nodes.get(node) else { continue };
                if self.breakers.admit(node, &client, Instant::now()).is_err() {
                    continue;
                }
                let mut attempt = request.clone().timeout(ATTEMPT_TIMEOUT + wait);
                attempt.url = format!("{base_url}{path}");
                let is_to_controller = !is_read && self.controller(&nodes) == Some(node);
                let response = tokio::select! {
                    response = self.http.open(attempt) => response,
                    // Stop waiting, because the former controller may be paused or partitioned.
                    () = self.wait_for_successor(&nodes, node), if is_to_controller => {
                        let detail = "another node has become the controller".to_owned();
                        Err(HttpError::Broken { url: base_url.clone(), detail })
                    }
                };
                match response {
                    Ok(response) => {
                        self.breakers.record_response(node);
                        if response.status != StatusCode::SERVICE_UNAVAILABLE {
                            return Ok(response);
                        }
                        refusal = Some(response);
                    }
                    Err(error @ HttpError::InvalidUrl { .. }) => {
                        return Err(Problem::new(ErrorCode::InvalidParameter, error.to_string()));
                    }
                    Err(error) => {
                        self.breakers.record_failure(node, &client, Instant::now());
                        policy.record_no_response(&error);
                        failure = error.to_string().into();
                    }
                }
                if Instant::now() >= deadline {
                    break;
                }
            }
            // A refusal does not prove that an earlier attempt had no effect.
            if let Some(response) = refusal.filter(|_| !policy.is_outcome_unknown()) {
                return Ok(response);
            }
            if Instant::now() + RETRY_PAUSE >= deadline {
                return Err(policy.final_problem(
                    ErrorCode::QuorumUnavailable,
                    &format!("no metadata node responded: {failure}"),
                ));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use common::BrokerKey;
    use http_server::{HttpLimits, KnownHosts};
    use metadata_client::HttpOptions;
    use runtime::Tasks;

    use super::*;

    /// Starts a metadata node that responds to all requests with this status. Returns its URL.
    async fn start_node(tasks: &Tasks, status: StatusCode) -> String {
        let listener = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(move || async move { status });
        http_server::serve(tasks, listener, router, HttpLimits::default(), KnownHosts::default());
        url
    }

    /// Creates a gateway that does not know the controller.
    fn gateway(nodes: &[String]) -> KvGateway {
        let link = ControllerHandle::new(BrokerKey::new([1; 32]));
        KvGateway::new(nodes, &HttpClient::new(HttpOptions::default()), &link)
    }

    #[tokio::test]
    async fn a_refused_request_goes_to_the_other_nodes() {
        let tasks = Tasks::new();
        let refusing = start_node(&tasks, StatusCode::SERVICE_UNAVAILABLE).await;
        let working = start_node(&tasks, StatusCode::OK).await;
        let cases = [
            (gateway(&[refusing.clone(), working]), StatusCode::OK),
            (gateway(&[refusing.clone(), refusing]), StatusCode::SERVICE_UNAVAILABLE),
        ];
        for (gateway, expected) in cases {
            // The requests begin at different nodes.
            for method in [Method::GET, Method::GET, Method::PUT, Method::PUT] {
                let request = HttpRequest::new(method.clone(), "/api/v1/kv/keys/a");
                let response = gateway.send(request, Duration::ZERO).await.unwrap();
                assert_eq!(response.status, expected, "{method}");
            }
        }
    }
}

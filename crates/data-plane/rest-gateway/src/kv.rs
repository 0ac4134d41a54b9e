//! The key-value store: `/api/v1/kv/...`. The broker forwards these requests to a metadata node,
//! together with the name of the user.
//!
//! Every metadata node accepts every request. Reads go to any of them, and writes to the controller
//! if it is known. If a node does not respond or refuses the request with the status 503, the
//! request is retried on another node. This is safe, because each write has an idempotency key. A
//! circuit breaker skips nodes that keep failing.

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use auth::{ClientSession, Permissions};
use axum::{
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, request::Parts},
    response::Response,
};
use bytes::Bytes;
use http_api::{ErrorCode, Problem, headers, kv::WAIT_MS_MAX, paths};
use http_server::{BodyReader, ProblemResponse};
use metadata_cache::controller_handle::ControllerHandle;
use metadata_client::{HttpClient, HttpError, HttpRequest, OpenResponse, RetryPolicy};
use record_service::breaker::CircuitBreakers;
use runtime::connections::current_client;
use serde::Deserialize;
use tokio::time::Instant;
use uuid::Uuid;

use crate::{context::Context, forward::relay_until};

/// Maximum size of a request body in bytes: enough for a full batch, including whitespace.
const BODY_BYTES_MAX: usize = 1 << 20;

/// How long to keep trying to get a response, in addition to the client's requested wait time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of one attempt, excluding the client's wait time. If a node is paused, another one may
/// respond sooner.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a pending write checks whether another node has become the controller.
const SUCCESSOR_INTERVAL: Duration = Duration::from_millis(100);

/// Pause after all nodes have failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The client's request headers that are forwarded to the metadata node.
const FORWARDED_HEADERS: [HeaderName; 2] =
    [HeaderName::from_static(headers::IDEMPOTENCY_KEY), HeaderName::from_static(headers::LAST_EVENT_ID)];

/// Forwards requests to metadata nodes.
#[derive(Debug)]
pub struct KvGateway {
    http: HttpClient,
    link: ControllerHandle,
    nodes: Vec<String>,
    /// The node for the next read, as an index into `nodes`.
    next: AtomicUsize,
    breakers: CircuitBreakers<usize>,
}

/// The parts of a request body that determine how long the response can take.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct WaitTime {
    #[serde(default)]
    max_wait_ms: u64,
}

impl KvGateway {
    /// Creates a gateway, which opens no connections yet. `nodes` are the base URLs of all metadata
    /// nodes.
    pub fn new(nodes: &[String], http: &HttpClient, link: &ControllerHandle) -> Self {
        Self {
            http: http.clone(),
            link: link.clone(),
            nodes: nodes.iter().map(|url| url.trim_end_matches('/').to_owned()).collect(),
            // Start at a random node, because all brokers have the same list.
            next: AtomicUsize::new(fastrand::usize(..)),
            breakers: CircuitBreakers::default(),
        }
    }

    /// Returns the controller, if it is known.
    fn controller(&self) -> Option<usize> {
        let controller = self.link.status().controller?;
        self.nodes.iter().position(|node| *node == controller.url)
    }

    /// Waits until a node other than `node` is the controller.
    async fn wait_for_successor(&self, node: usize) {
        while self.controller().is_none_or(|controller| controller == node) {
            tokio::time::sleep(SUCCESSOR_INTERVAL).await;
        }
    }

    /// Returns the nodes in the order in which to try them. Those that keep failing come last.
    fn candidates(&self, is_read: bool) -> Vec<usize> {
        let count = self.nodes.len().max(1);
        let known = if is_read { None } else { self.controller() };
        let start = known.unwrap_or_else(|| self.next.fetch_add(1, Ordering::Relaxed) % count);
        let mut order: Vec<usize> = (start..self.nodes.len()).chain(0..start).collect();
        let (client, _) = current_client();
        let now = Instant::now();
        order.sort_by_cached_key(|node| !self.breakers.would_admit(*node, &client, now));
        order
    }

    /// Sends a request to one node after another until one of them processes it. If all nodes
    /// refuse it, returns the last refusal.
    async fn send(&self, request: HttpRequest, wait: Duration) -> Result<OpenResponse, Problem> {
        let path = request.url.clone();
        let deadline = Instant::now() + RESPONSE_TIMEOUT + wait;
        let is_read = matches!(request.method, Method::GET | Method::HEAD);
        let (client, _) = current_client();
        let mut policy = RetryPolicy::new(&request.method, true);
        let mut failure = Cow::from("all of them failed recently");
        loop {
            let mut refusal = None;
            for node in self.candidates(is_read) {
                let Some(base_url) = self.nodes.get(node) else { continue };
                if self.breakers.admit(node, &client, Instant::now()).is_err() {
                    continue;
                }
                let mut attempt = request.clone().timeout(ATTEMPT_TIMEOUT + wait);
                attempt.url = format!("{base_url}{path}");
                let is_to_controller = !is_read && self.controller() == Some(node);
                let response = tokio::select! {
                    response = self.http.open(attempt) => response,
                    // Stop waiting, because the former controller may be paused or partitioned.
                    () = self.wait_for_successor(node), if is_to_controller => {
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

/// Forwards a request to a metadata node, which processes it on the user's behalf. The node cannot
/// see the user's login, so this broker cuts off the response when the login is no longer valid.
pub(crate) async fn forward(
    State(context): State<Arc<Context>>,
    permissions: Permissions,
    request: Request,
) -> Result<Response, ProblemResponse> {
    let (parts, body) = request.into_parts();
    let (body, _memory) = BodyReader::new(&context.body_memory, &parts).read(body, BODY_BYTES_MAX).await?;
    let wait = Duration::from_millis(wait_ms(&parts, &body).min(WAIT_MS_MAX));
    let request = prepare(&context, &parts, body)?;
    let response = tokio::select! {
        response = context.kv.send(request, wait) => response?,
        _ = context.records.shutdown.requested(), if !wait.is_zero() => {
            return Err(interrupted_wait(&parts.method).into());
        }
    };
    let is_stream = parts.uri.path() == paths::KV_STREAM;
    let context = Arc::clone(&context);
    let end = async move {
        tokio::select! {
            () = permissions.login_end() => {}
            _ = context.records.shutdown.requested(), if is_stream => {}
        }
    };
    Ok(relay_until(response, Box::pin(end)))
}

/// Returns the response to a request that would delay the shutdown.
fn interrupted_wait(method: &Method) -> Problem {
    if method.is_safe() {
        return Problem::new(ErrorCode::ShuttingDown, "this broker is shutting down; retry at another one");
    }
    let detail = "this broker is shutting down; retry at another one with the same Idempotency-Key";
    Problem::new(ErrorCode::CommitUnknown, detail)
}

/// Returns the time for which the client wants to wait, in ms.
fn wait_ms(parts: &Parts, body: &Bytes) -> u64 {
    let query = parts.uri.query().unwrap_or_default();
    let parameter = query.split('&').find_map(|pair| pair.strip_prefix("maxWaitMs=")?.parse().ok());
    // Ignore a malformed body here; the metadata node reports the error.
    let in_body = || serde_json::from_slice::<WaitTime>(body).unwrap_or_default().max_wait_ms;
    parameter.unwrap_or_else(in_body)
}

/// Creates the request to the metadata node. Its URL has no host yet.
fn prepare(context: &Context, parts: &Parts, body: Bytes) -> Result<HttpRequest, Problem> {
    let session = parts.extensions.get::<Arc<ClientSession>>();
    let session = session
        .ok_or_else(|| Problem::new(ErrorCode::Internal, "no client session is attached to the request"))?;
    let path = parts.uri.path_and_query().map_or(paths::KV, |path| path.as_str());
    let mut request = HttpRequest::new(parts.method.clone(), path);
    request.body = Some(body).filter(|body| !body.is_empty());
    request.headers = own_headers(context, session)?;
    let kept = FORWARDED_HEADERS.into_iter();
    let kept = kept.filter_map(|name| Some((name.clone(), parts.headers.get(&name)?.clone())));
    request.headers.extend(kept);
    let is_read = matches!(parts.method, Method::GET | Method::HEAD);
    if !is_read && !parts.headers.contains_key(headers::IDEMPOTENCY_KEY) {
        let key = text_header(&Uuid::new_v4().to_string())?;
        request.headers.push((HeaderName::from_static(headers::IDEMPOTENCY_KEY), key));
    }
    Ok(request)
}

/// Returns the headers that identify this broker and the user that it acts for.
fn own_headers(
    context: &Context,
    session: &ClientSession,
) -> Result<Vec<(HeaderName, HeaderValue)>, Problem> {
    let mut proof = text_header(&context.link.controller_proof().to_string())?;
    proof.set_sensitive(true);
    let user = HeaderValue::from_bytes(session.to_forwarded_user().to_string().as_bytes());
    let user = user.map_err(|error| Problem::new(ErrorCode::Internal, error.to_string()))?;
    Ok(vec![
        (HeaderName::from_static(headers::BROKER_PROOF), proof),
        (HeaderName::from_static(headers::ON_BEHALF_OF), user),
    ])
}

fn text_header(text: &str) -> Result<HeaderValue, Problem> {
    HeaderValue::from_str(text).map_err(|error| Problem::new(ErrorCode::Internal, error.to_string()))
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

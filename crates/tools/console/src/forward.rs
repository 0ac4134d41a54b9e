//! Forwards REST requests to the controller or to a broker, so that one address serves both APIs.

use std::{error::Error, time::Duration};

use axum::{
    body::{Body, Bytes, HttpBody as _},
    extract::Request,
    http::{HeaderMap, HeaderName, Method, StatusCode, Uri, header, request::Parts},
    response::Response,
};
use common::pool::Charge;
use http_api::{
    ErrorCode, Problem, headers,
    rights::Right,
    route::{Route, Server},
    routes,
    schemas::paths::is_registry_path,
};
use http_body_util::{BodyExt as _, Full};
use http_server::read_body;
use metadata_client::{ForwardBody, ForwardRequest, HttpError, RetryPolicy};
use runtime::{
    budget::{Budget, Reservation},
    clock,
    connections::current_client,
    spans::TRACEPARENT,
};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Console,
    login::Login,
    upstream::{Upstream, UpstreamError, controller_in},
};

/// Precedes the paths of the schema registry, because the root of the console has its pages.
const REGISTRY_PREFIX: &str = "/api/v1/registry";

/// The maximum time allowed for receiving a buffered body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Requests to brokers up to this size are kept in memory, so that they can be retried on another
/// broker.
const REPEATABLE_BYTES_MAX: usize = 64 << 10;

/// The timeout for each attempt to reach a metadata node.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for each attempt to reach a broker. A request can wait up to a minute for records.
const BROKER_TIMEOUT: Duration = Duration::from_secs(75);

/// How long to keep retrying while the cluster has no controller. An election takes much less time.
const ELECTION_TIME: Duration = Duration::from_secs(3);

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The request headers that are forwarded to the cluster. All others apply only to the console.
const REQUEST_HEADERS: [HeaderName; 8] = [
    header::ACCEPT,
    header::CONTENT_TYPE,
    header::IF_NONE_MATCH,
    header::USER_AGENT,
    HeaderName::from_static(headers::IDEMPOTENCY_KEY),
    HeaderName::from_static(headers::CLUSTER_ID),
    HeaderName::from_static(headers::LAST_EVENT_ID),
    HeaderName::from_static(TRACEPARENT),
];

/// The response headers that are not forwarded to the client. `www-authenticate` would make
/// browsers show their own password prompt.
const CONNECTION_HEADERS: [HeaderName; 3] =
    [header::CONNECTION, header::TRANSFER_ENCODING, header::WWW_AUTHENTICATE];

/// A request without its body.
struct RequestHead {
    method: Method,
    /// The path and the query.
    path: String,
    headers: HeaderMap,
}

/// The body of a request.
enum RequestBody {
    /// The body is buffered in memory and can be sent several times.
    Repeatable(Bytes),
    /// The body is streamed and can be sent only once. `None` afterwards.
    Once(Option<ForwardBody>),
}

/// Returns the row of a request that users may send to the cluster. Removes [`REGISTRY_PREFIX`].
///
/// # Errors
/// Returns `NOT_FOUND` for all other requests.
pub(crate) fn resolve(request: &mut Request) -> Result<&'static Route, Problem> {
    if let Some(uri) = registry_uri(request.uri()) {
        *request.uri_mut() = uri;
    }
    let method = request.method().as_str();
    let path = request.uri().path();
    let rows = routes::all().filter(|route| route.right != Right::Node && route.matches(method, path));
    // If both kinds of process have a row, the metadata node responds.
    rows.min_by_key(|route| route.server != Server::MetadataNode).ok_or_else(|| {
        let path: String = path.chars().take(200).collect();
        let detail = format!(
            "the cluster has no endpoint `{method} {path}`; each server lists its own in /openapi.json"
        );
        Problem::new(ErrorCode::NotFound, detail)
    })
}

/// Forwards a request to the process that serves its route.
///
/// # Errors
/// Returns a [`Problem`] if no process has handled the request.
pub(crate) async fn forward(
    console: &Console,
    route: &Route,
    login: &Login,
    request: Request,
) -> Result<Response, Problem> {
    let (parts, body) = request.into_parts();
    let (body, _memory) = RequestBody::of(&console.large_bodies, &parts, body, route).await?;
    let head = RequestHead::new(parts, login);
    let response = if route.server == Server::MetadataNode {
        send_to_controller(&console.upstream, &head, body).await?
    } else {
        send_to_broker(&console.upstream, login, &head, body).await?
    };
    Ok(without_connection_headers(response))
}

/// Reads JSON from the cluster as a user. Keep the charge as long as the value.
///
/// # Errors
/// Returns the [`Problem`] of the cluster, or the reason why its response is missing or invalid.
pub(crate) async fn read_json<T: DeserializeOwned>(
    console: &Console,
    login: &Login,
    path: &str,
) -> Result<(T, Charge), Problem> {
    let invalid =
        |error: &dyn Error| Problem::new(ErrorCode::NotReady, format!("cannot read {path}: {error}"));
    let mut request = Request::get(path).body(Body::empty()).map_err(|error| invalid(&error))?;
    let route = resolve(&mut request)?;
    let (parts, body) = Box::pin(forward(console, route, login, request)).await?.into_parts();
    let read = timeout(BODY_TIMEOUT, console.upstream.memory().read(body, path)).await;
    let (bytes, memory) = read.map_err(|error| invalid(&error))?.map_err(UpstreamError::from)?;
    if !parts.status.is_success() {
        return Err(serde_json::from_slice(&bytes).unwrap_or_else(|error| invalid(&error)));
    }
    Ok((serde_json::from_slice(&bytes).map_err(|error| invalid(&error))?, memory))
}

/// Returns the URI at a broker for a request below [`REGISTRY_PREFIX`].
fn registry_uri(uri: &Uri) -> Option<Uri> {
    let rest = uri.path_and_query()?.as_str().strip_prefix(REGISTRY_PREFIX)?;
    rest.parse().ok().filter(|uri: &Uri| rest.starts_with('/') && is_registry_path(uri.path()))
}

impl RequestHead {
    fn new(parts: Parts, login: &Login) -> Self {
        let mut headers: HeaderMap = REQUEST_HEADERS
            .into_iter()
            .filter_map(|name| parts.headers.get(&name).cloned().map(|value| (name, value)))
            .collect();
        login.add_to(&mut headers);
        let path = match parts.uri.query().map(without_redirect) {
            Some(query) if !query.is_empty() => format!("{}?{query}", parts.uri.path()),
            _ => parts.uri.path().to_owned(),
        };
        Self { method: parts.method, path, headers }
    }

    /// Whether the request is safe to send twice.
    fn is_repeatable(&self) -> bool {
        self.method.is_safe() || self.headers.contains_key(headers::IDEMPOTENCY_KEY)
    }

    fn to(&self, base_url: &str, body: ForwardBody) -> ForwardRequest {
        let url = format!("{base_url}{}", self.path);
        ForwardRequest { method: self.method.clone(), url, headers: self.headers.clone(), body }
    }
}

/// Removes the `redirect` parameter. The console finds the controller itself.
fn without_redirect(query: &str) -> String {
    let others = query.split('&').filter(|pair| pair.split('=').next() != Some("redirect"));
    others.collect::<Vec<_>>().join("&")
}

impl RequestBody {
    /// Prepares a request body for forwarding. Buffering a large body reserves memory, because
    /// clients can send one without logging in.
    async fn of(
        large_bodies: &Budget,
        parts: &Parts,
        body: Body,
        route: &Route,
    ) -> Result<(Self, Reservation), Problem> {
        let length = parts.headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
        let length: Option<usize> = length.and_then(|length| length.parse().ok());
        let is_small = length.is_some_and(|length| length <= REPEATABLE_BYTES_MAX);
        let bytes_max = route.cost.body_bytes_max.max(REPEATABLE_BYTES_MAX);
        if route.server == Server::MetadataNode || is_small || parts.method.is_safe() {
            let overloaded = |_| {
                let detail = "too many other requests with large bodies are in progress; retry later";
                Problem::new(ErrorCode::Overloaded, detail)
            };
            let needs_memory = !is_small && !body.is_end_stream();
            let bytes = if needs_memory { length.unwrap_or(usize::MAX).min(bytes_max) } else { 0 };
            let (owner, class) = current_client();
            let account = large_bodies.account(owner, class);
            let memory = timeout(BODY_TIMEOUT, account.reserve(bytes)).await.map_err(overloaded)?;
            return Ok((Self::Repeatable(read(body, bytes_max).await?), memory));
        }
        let body = body.map_err(|error| -> Box<dyn Error + Send + Sync> { Box::new(error) });
        Ok((Self::Once(Some(body.boxed_unsync())), Reservation::default()))
    }

    /// Returns the body for the next attempt, or `None` if it cannot be sent again.
    fn take(&mut self) -> Option<ForwardBody> {
        match self {
            Self::Repeatable(bytes) => {
                let body: ForwardBody =
                    Full::new(bytes.clone()).map_err(|never| match never {}).boxed_unsync();
                Some(body)
            }
            Self::Once(body) => body.take(),
        }
    }

    /// The timeout for an attempt. Streamed uploads have none, because they can take arbitrarily
    /// long.
    fn timeout(&self) -> Option<Duration> {
        matches!(self, Self::Repeatable(_)).then_some(BROKER_TIMEOUT)
    }
}

async fn read(body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    let Ok(read) = timeout(BODY_TIMEOUT, read_body(body, bytes_max)).await else {
        let detail = format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs());
        return Err(Problem::new(ErrorCode::InvalidRequest, detail));
    };
    read
}

/// Sends a request to each broker in turn until one responds.
async fn send_to_broker(
    upstream: &Upstream,
    login: &Login,
    head: &RequestHead,
    mut body: RequestBody,
) -> Result<Response, Problem> {
    let mut policy = RetryPolicy::new(&head.method, head.is_repeatable());
    let mut last = None;
    for broker in upstream.brokers(login).await? {
        let limit = body.timeout();
        let Some(next) = body.take() else { break };
        let started = Instant::now();
        let sent = tokio::select! {
            result = send(upstream, head.to(&broker, next), limit) => result,
            // Give up once the broker is offline, because a paused or partitioned broker does not
            // close its connections.
            () = upstream.broker_end(login, &broker), if head.is_repeatable() => {
                Err(HttpError::Timeout { url: broker.clone(), timeout_ms: clock::as_ms(started.elapsed()) })
            }
        };
        match sent {
            // This status would promise that nothing was changed.
            Ok(response)
                if response.status() == StatusCode::SERVICE_UNAVAILABLE && policy.is_outcome_unknown() =>
            {
                break;
            }
            Ok(response) => return Ok(response),
            Err(error) => {
                upstream.avoid_broker(&broker);
                policy.record_no_response(&error);
                last = Some(error);
                if !policy.allows_retry() {
                    break;
                }
            }
        }
    }
    let detail = last.map_or_else(|| "no broker is ONLINE".to_owned(), |error| error.to_string());
    Err(policy.final_problem(ErrorCode::LeaderUnreachable, &detail))
}

/// Sends a request to the controller. If the cluster has no controller, reads go to another
/// metadata node.
async fn send_to_controller(
    upstream: &Upstream,
    head: &RequestHead,
    mut body: RequestBody,
) -> Result<Response, Problem> {
    let deadline = Instant::now() + ELECTION_TIME;
    let mut policy = RetryPolicy::new(&head.method, head.is_repeatable());
    loop {
        let mut refused = None;
        for node in upstream.nodes_by_priority() {
            let Some(next) = body.take() else { break };
            match send(upstream, head.to(&node, next), Some(METADATA_TIMEOUT)).await {
                // A 503 response means that nothing was changed, so a retry is safe.
                Ok(response) if response.status() == StatusCode::SERVICE_UNAVAILABLE => {
                    let controller = controller_in(response.headers()).filter(|url| *url != node);
                    let is_new = controller.is_some();
                    upstream.prefer_node(controller);
                    refused = Some(Ok(response));
                    if is_new {
                        break;
                    }
                }
                Ok(response) => {
                    if matches!(refused, Some(Err(_))) {
                        upstream.prefer_node(Some(node));
                    }
                    return Ok(response);
                }
                Err(error) => {
                    policy.record_no_response(&error);
                    refused = Some(Err(error));
                    if !policy.allows_retry() {
                        break;
                    }
                }
            }
        }
        if Instant::now() >= deadline || !policy.allows_retry() {
            let reason = match refused {
                Some(Ok(response)) if !policy.is_outcome_unknown() => return Ok(response),
                Some(Ok(_)) => "the cluster has no controller".to_owned(),
                Some(Err(error)) => error.to_string(),
                None => "no metadata node is configured".to_owned(),
            };
            return Err(policy.final_problem(ErrorCode::NotReady, &reason));
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn send(
    upstream: &Upstream,
    request: ForwardRequest,
    limit: Option<Duration>,
) -> Result<Response, HttpError> {
    let url = request.url.clone();
    let sending = upstream.client().send(request);
    let response = match limit {
        None => sending.await?,
        Some(limit) => match timeout(limit, sending).await {
            Ok(result) => result?,
            Err(_) => return Err(HttpError::Timeout { url, timeout_ms: clock::as_ms(limit) }),
        },
    };
    Ok(response.map(Body::new))
}

fn without_connection_headers(mut response: Response) -> Response {
    for name in CONNECTION_HEADERS {
        response.headers_mut().remove(name);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(method: Method, url: &str, pairs: &[(&str, &str)]) -> RequestHead {
        let mut request = axum::http::Request::builder().method(method).uri(url);
        for (name, value) in pairs {
            request = request.header(*name, *value);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        RequestHead::new(parts, &Login::basic("alice", "pencil").unwrap())
    }

    #[test]
    fn only_headers_for_the_cluster_are_forwarded() {
        let head = head(
            Method::POST,
            "/api/v1/metadata/topics?redirect=true&a=b",
            &[
                ("cookie", "__Host-dmq-session=1"),
                ("x-on-behalf-of", "10.0.0.7 User:bob"),
                ("x-broker-proof", "1"),
                ("x-forwarded-by-broker", "101"),
                ("origin", "http://localhost:8080"),
                ("content-type", "application/json"),
                ("idempotency-key", "1"),
                ("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"),
            ],
        );
        assert_eq!(head.path, "/api/v1/metadata/topics?a=b");
        let mut names: Vec<&str> = head.headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        assert_eq!(names, ["authorization", "content-type", "idempotency-key", "traceparent"]);
        assert!(head.is_repeatable());
    }

    #[test]
    fn changes_without_a_key_are_not_repeated() {
        assert!(!head(Method::POST, "/api/v1/groups/a/poll?redirect", &[]).is_repeatable());
        let read = head(Method::GET, "/api/v1/groups?redirect=true", &[]);
        assert!(read.is_repeatable());
        assert_eq!(read.path, "/api/v1/groups");
    }
}

//! [`HttpClient`]: sends a single HTTP request, with a timeout and a maximum response size.

use std::{
    sync::{Arc, OnceLock, RwLock},
    time::Duration,
};

use ::http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri,
    header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT},
    uri::{Authority, InvalidUri},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::{Bytes, BytesMut};
use common::{ClusterId, Endpoint, IncarnationId, QuorumId, endpoint::plain_host};
use futures_util::future::BoxFuture;
use http_api::{Livez, headers, routes};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper_util::{
    client::legacy::{self, Client},
    rt::{TokioExecutor, TokioTimer},
};
use metadata_core::{MetadataPosition, PositionClaim};
use runtime::{
    clock,
    lock::abort_if_poisoned,
    spans::{self, TRACEPARENT},
};
use serde::{Serialize, de::DeserializeOwned};
use thiserror::Error;
use tokio::time::timeout;

use crate::{
    connector::{ConnectionPool, Connector, Encryption, in_memory},
    routes::{Route, Routes, split_url},
};

/// The limits of an [`HttpClient`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpOptions {
    /// Timeout for opening a TCP connection.
    pub connect_timeout: Duration,
    /// Timeout for a whole request, up to the last byte of its response. A request can override it.
    pub request_timeout: Duration,
    /// Maximum size of a response body, in bytes. Larger responses are errors.
    pub body_bytes_max: usize,
    /// ID of the cluster, sent with every request. Servers of other clusters reject the request.
    /// `None` for clients that work with any cluster.
    pub cluster_id: Option<ClusterId>,
    /// Value of the `user-agent` header.
    pub agent: Option<String>,
}

impl Default for HttpOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(1),
            request_timeout: Duration::from_secs(5),
            // A full image of 100,000 partitions is about 20 MB.
            body_bytes_max: 256 * 1024 * 1024,
            cluster_id: None,
            agent: None,
        }
    }
}

/// Maximum size of the read buffer of a connection, in bytes. A broker keeps it while it relays a
/// response to a client that does not read.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// A request for [`HttpClient::send`].
#[derive(Debug, Clone)]
pub struct HttpRequest {
    pub method: Method,
    /// The absolute URL.
    pub url: String,
    /// Additional headers.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// The body. Its content type is `application/json`.
    pub body: Option<Bytes>,
    /// Overrides [`HttpOptions::request_timeout`].
    pub timeout: Option<Duration>,
}

impl HttpRequest {
    /// Creates a request without a body.
    pub fn new(method: Method, url: impl Into<String>) -> Self {
        Self { method, url: url.into(), headers: Vec::new(), body: None, timeout: None }
    }

    /// Creates a `GET` request.
    pub fn get(url: impl Into<String>) -> Self {
        Self::new(Method::GET, url)
    }

    /// Creates a `POST` request with `body` as JSON.
    pub fn post_json(url: impl Into<String>, body: &impl Serialize) -> Self {
        let mut request = Self::new(Method::POST, url);
        request.body = Some(to_json(body));
        request
    }

    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
}

/// Serializes `value` as JSON. This cannot fail, because our request types have only string keys.
pub(crate) fn to_json(value: &impl Serialize) -> Bytes {
    Bytes::from(serde_json::to_vec(value).expect("request types have string keys and no failing serializers"))
}

/// A response that has been read completely.
#[derive(Debug, Clone)]
pub struct HttpResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// The body, at most [`HttpOptions::body_bytes_max`] long.
    pub body: Bytes,
}

impl HttpResponse {
    /// Parses the body as `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_slice(&self.body)
    }

    /// Returns the value of a header, if it exists and is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// A response whose body is still being received.
#[derive(Debug)]
pub struct OpenResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    body: Incoming,
    url: String,
}

impl OpenResponse {
    /// Returns the next bytes of the body, or `None` at its end.
    ///
    /// # Errors
    /// Returns [`HttpError::Broken`] if the connection was lost.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, HttpError> {
        next_chunk(&mut self.body, &self.url).await
    }
}

/// The reason why no response was received.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum HttpError {
    #[error("`{url}` is not a valid URL: {detail}")]
    InvalidUrl { url: String, detail: String },
    /// The connection failed, so the request was not received.
    #[error("cannot connect to {}: {detail}", transport::client_url(.url))]
    Connect {
        url: String,
        /// Whether the host refused the connection because no process listens on the port.
        refused: bool,
        detail: String,
    },
    /// The response did not arrive in time. The request may have taken effect.
    #[error("no response from {} within {timeout_ms} ms", transport::client_url(.url))]
    Timeout { url: String, timeout_ms: u64 },
    /// The connection was lost. The request may have taken effect.
    #[error("the connection to {} was lost: {detail}", transport::client_url(.url))]
    Broken { url: String, detail: String },
    #[error("the response from {} is larger than {bytes_max} bytes", transport::client_url(.url))]
    BodyTooLarge { url: String, bytes_max: usize },
}

impl HttpError {
    pub(crate) fn timeout(url: String, timeout: Duration) -> Self {
        Self::Timeout { url, timeout_ms: clock::as_ms(timeout) }
    }

    /// Whether the request had no effect. Even a write without an idempotency key can then be
    /// retried.
    pub fn was_not_received(&self) -> bool {
        matches!(self, Self::InvalidUrl { .. } | Self::Connect { .. })
    }

    /// Whether the host refused the connection, because the process has ended.
    pub fn is_connection_refused(&self) -> bool {
        matches!(self, Self::Connect { refused: true, .. })
    }
}

/// Sends requests and reuses connections. Cheap to clone; clones share the connections.
///
/// `http://` and `https://` have the same meaning: the security settings of the process determine
/// whether connections are encrypted.
#[derive(Debug, Clone)]
pub struct HttpClient {
    inner: ConnectionPool,
    options: HttpOptions,
    quorum_id: Arc<OnceLock<String>>,
    metadata_position: Arc<RwLock<Option<PositionClaim>>>,
    refused_position: Arc<RwLock<Option<MetadataPosition>>>,
    routes: Arc<Routes>,
    sender: Sender,
}

/// The origin of the credentials in requests.
#[derive(Debug, Clone)]
pub(crate) enum Sender {
    Process,
    /// Another user, with this `authorization` header. `None` for an anonymous one.
    User(Option<HeaderValue>),
}

impl HttpClient {
    /// Creates a client with its own connections.
    pub fn new(options: HttpOptions) -> Self {
        Self::with_connections(options, Encryption::Process, Sender::Process)
    }

    pub(crate) fn with_connections(options: HttpOptions, encryption: Encryption, sender: Sender) -> Self {
        let connector = Connector { timeout: options.connect_timeout, keepalive_idle: None, encryption };
        let inner = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(transport::IDLE_TIMEOUT)
            .http1_max_buf_size(BUFFER_BYTES_MAX)
            .build(connector);
        Self::with_pool(inner, options, sender)
    }

    pub(crate) fn with_pool(inner: ConnectionPool, options: HttpOptions, sender: Sender) -> Self {
        Self {
            inner,
            options,
            quorum_id: Arc::default(),
            metadata_position: Arc::default(),
            refused_position: Arc::default(),
            routes: Arc::default(),
            sender,
        }
    }

    /// Reaches advertised addresses on these routes.
    #[must_use]
    pub fn with_routes(self, routes: Arc<Routes>) -> Self {
        Self { routes, ..self }
    }

    pub fn routes(&self) -> &Arc<Routes> {
        &self.routes
    }

    /// Sends the id of a quorum with all further requests of this client and its clones, so that
    /// the nodes of other quorums reject them. Only the first call has an effect.
    pub fn bind_to_quorum(&self, quorum_id: QuorumId) {
        self.quorum_id.get_or_init(|| quorum_id.to_string());
    }

    /// Sends `claim` with all further requests of this client and its clones, so that a quorum
    /// that has lost this change rejects them. A refusal is remembered until the version changes.
    pub fn require_position(&self, mut claim: PositionClaim) {
        let mut required = abort_if_poisoned(self.metadata_position.write());
        claim.was_refused |=
            required.is_some_and(|it| it.was_refused && it.position.version == claim.position.version);
        *required = Some(claim);
    }

    fn record_refusal(&self, refused: MetadataPosition) {
        *abort_if_poisoned(self.refused_position.write()) = Some(refused);
        if let Some(claim) = abort_if_poisoned(self.metadata_position.write()).as_mut() {
            claim.was_refused |= claim.position.version == refused.version;
        }
    }

    /// Returns the position that a quorum has rejected since the last call, if any.
    pub fn take_refused_position(&self) -> Option<MetadataPosition> {
        abort_if_poisoned(self.refused_position.write()).take()
    }

    /// Returns the limits of this client.
    pub fn options(&self) -> &HttpOptions {
        &self.options
    }

    /// Sends `request` once and reads the whole response, regardless of its status. Does not follow
    /// redirects.
    ///
    /// The future is boxed, so that its code is compiled here rather than in each crate that awaits
    /// it.
    pub fn send(&self, request: HttpRequest) -> BoxFuture<'_, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let response = self.send_and_read(request).await?;
            if let Some(refused) = response.header(headers::METADATA_POSITION).and_then(|it| it.parse().ok())
            {
                self.record_refusal(refused);
            }
            Ok(response)
        })
    }

    async fn send_and_read(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = request.timeout.unwrap_or(self.options.request_timeout);
        let url = request.url.clone();
        match timeout(limit, self.exchange(request)).await {
            Ok(result) => result,
            Err(_) => Err(HttpError::timeout(url, limit)),
        }
    }

    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let OpenResponse { status, headers, body, url } = self.start(request).await?;
        let body = read_body(body, &url, self.options.body_bytes_max).await?;
        Ok(HttpResponse { status, headers, body })
    }

    /// Sends `request` once and returns when its response begins. The timeout applies only until
    /// then, and the body has no maximum size.
    pub fn open(&self, request: HttpRequest) -> BoxFuture<'_, Result<OpenResponse, HttpError>> {
        let limit = request.timeout.unwrap_or(self.options.request_timeout);
        Box::pin(async move {
            let url = request.url.clone();
            match timeout(limit, self.start(request)).await {
                Ok(result) => result,
                Err(_) => Err(HttpError::timeout(url, limit)),
            }
        })
    }

    async fn start(&self, request: HttpRequest) -> Result<OpenResponse, HttpError> {
        let Some((target, path)) = split_url(&request.url) else { return self.start_at_url(request).await };
        let routes = self.routes.to(&target);
        if routes.is_empty() {
            let response = self.start_at_url(request).await?;
            if let Some(id) =
                response.headers.get(headers::QUORUM_ID).filter(|_| response.status.is_success())
            {
                self.routes.record_quorum(&target, id);
            }
            return Ok(response);
        }
        let mut failure = None;
        for route in routes {
            // Boxed, so that the futures of servers, which have no routes, stay small.
            match Box::pin(self.start_on(&route, &target, path, request.clone())).await {
                Ok(Some(response)) => {
                    self.routes.confirm(target, route);
                    return Ok(response);
                }
                Err(error) if !error.was_not_received() => return Err(error),
                Err(error) if failure.is_none() || matches!(route, Route::Direct(_)) => failure = Some(error),
                Ok(None) | Err(_) => {}
            }
        }
        let detail = "the given node cannot forward the request".to_owned();
        Err(failure.unwrap_or(HttpError::Connect { url: request.url, refused: false, detail }))
    }

    /// Returns `None` if the route does not lead to `target`.
    async fn start_on(
        &self,
        route: &Route,
        target: &Endpoint,
        path: &str,
        mut request: HttpRequest,
    ) -> Result<Option<OpenResponse>, HttpError> {
        let (Route::Direct(address) | Route::Through(address) | Route::Guess(address, _)) = route;
        request.url = format!("{}{path}", address.url());
        match route {
            Route::Guess(_, expected) if self.incarnation_at(address).await != Some(*expected) => Ok(None),
            Route::Guess(..) => self.start_at_url(request).await.map(Some),
            Route::Direct(_) => {
                let quorum_id = self.routes.quorum_of(target);
                request.headers.extend(quorum_id.map(|id| (HeaderName::from_static(headers::QUORUM_ID), id)));
                let response = self.start_at_url(request).await?;
                let is_other_quorum = response.status == StatusCode::SERVICE_UNAVAILABLE
                    && response.headers.contains_key(headers::QUORUM_ID);
                Ok((!is_other_quorum).then_some(response))
            }
            Route::Through(_) => {
                let Ok(target) = HeaderValue::try_from(target.url()) else { return Ok(None) };
                request.headers.push((HeaderName::from_static(headers::FORWARD_TO), target));
                let is_read = request.method == Method::GET;
                let response = self.start_at_url(request).await?;
                // The given node's refusals and unknown outcomes are final, too. Its 503 means that
                // it has not delivered the request, and its 200 that it does not forward this path.
                // A write that has succeeded must not be sent again.
                let is_undelivered = response.status == StatusCode::SERVICE_UNAVAILABLE
                    || (is_read && response.status.is_success());
                let is_final = response.headers.contains_key(headers::FORWARD_TO) || !is_undelivered;
                Ok(is_final.then_some(response))
            }
        }
    }

    async fn incarnation_at(&self, address: &Endpoint) -> Option<IncarnationId> {
        let url = format!("{}{}", address.url(), routes::LIVEZ.path);
        // An unknown process must not receive the login.
        let request = Request::get(parse_url(&url).ok()?).body(in_memory(Bytes::new())).ok()?;
        let reading = async {
            let response = self.inner.request(request).await.ok()?;
            read_body(response.into_body(), &url, BUFFER_BYTES_MAX).await.ok()
        };
        let body = timeout(self.options.connect_timeout, reading).await.ok()??;
        serde_json::from_slice::<Livez>(&body).ok().map(|livez| livez.incarnation_id)
    }

    async fn start_at_url(&self, request: HttpRequest) -> Result<OpenResponse, HttpError> {
        let HttpRequest { method, url, headers, body, .. } = request;
        let mut prepared = Request::new(in_memory(body.clone().unwrap_or_default()));
        *prepared.method_mut() = method;
        *prepared.uri_mut() = parse_url(&url)?;
        let position = abort_if_poisoned(self.metadata_position.read()).map(|claim| claim.to_string());
        let defaults = [
            (HeaderName::from_static(headers::CLUSTER_ID), self.options.cluster_id.as_ref().map(|id| &id.0)),
            (HeaderName::from_static(headers::QUORUM_ID), self.quorum_id.get()),
            (HeaderName::from_static(headers::METADATA_POSITION), position.as_ref()),
            (USER_AGENT, self.options.agent.as_ref()),
        ];
        for (name, value) in defaults {
            if let Some(value) = value.and_then(|value| HeaderValue::from_str(value).ok()) {
                prepared.headers_mut().insert(name, value);
            }
        }
        // The recipient continues the trace of the current request.
        if let Some(span) = spans::current()
            && let Ok(value) = HeaderValue::try_from(span.to_string())
        {
            prepared.headers_mut().insert(TRACEPARENT, value);
        }
        let authorization = match &self.sender {
            Sender::Process => authorization(prepared.uri())?,
            Sender::User(header) => header.clone(),
        };
        if let Some(authorization) = authorization {
            prepared.headers_mut().insert(AUTHORIZATION, authorization);
        }
        if body.is_some() {
            prepared.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        for (name, value) in headers {
            prepared.headers_mut().append(name, value);
        }
        let response = self.inner.request(prepared).await.map_err(|error| classify(&error, &url))?;
        let (head, body) = response.into_parts();
        Ok(OpenResponse { status: head.status, headers: head.headers, body, url })
    }
}

/// Returns the header with this process's credentials, if it has any.
fn authorization(url: &Uri) -> Result<Option<HeaderValue>, HttpError> {
    let host = plain_host(url.host().unwrap_or_default());
    let login = transport::login_at(&host);
    let failed = |detail: String| HttpError::Connect { url: url.to_string(), refused: false, detail };
    let Some(login) = login.map_err(|error| failed(error.to_string()))? else { return Ok(None) };
    let text = STANDARD.encode(format!("{}:{}", login.user, login.password));
    let mut value =
        HeaderValue::try_from(format!("Basic {text}")).map_err(|error| failed(error.to_string()))?;
    value.set_sensitive(true);
    Ok(Some(value))
}

/// Reads a body of at most `bytes_max` bytes.
pub(crate) async fn read_body(mut body: Incoming, url: &str, bytes_max: usize) -> Result<Bytes, HttpError> {
    let too_large = || HttpError::BodyTooLarge { url: url.to_owned(), bytes_max };
    let expected = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if expected > bytes_max {
        return Err(too_large());
    }
    // Most responses are a single chunk, which is returned without copying.
    let first = next_chunk(&mut body, url).await?.unwrap_or_default();
    let mut rest = BytesMut::new();
    while let Some(chunk) = next_chunk(&mut body, url).await? {
        if rest.is_empty() {
            rest.reserve(expected.max(first.len() + chunk.len()));
            rest.extend_from_slice(&first);
        }
        rest.extend_from_slice(&chunk);
        if rest.len() > bytes_max {
            return Err(too_large());
        }
    }
    let body = if rest.is_empty() { first } else { rest.freeze() };
    if body.len() > bytes_max { Err(too_large()) } else { Ok(body) }
}

/// Returns the next bytes of a body, or `None` at its end.
pub(crate) async fn next_chunk(body: &mut Incoming, url: &str) -> Result<Option<Bytes>, HttpError> {
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| HttpError::Broken { url: url.to_owned(), detail: root_cause(&error) })?;
        // Trailers have no data.
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

impl Default for HttpClient {
    fn default() -> Self {
        Self::new(HttpOptions::default())
    }
}

/// Parses an absolute URL. Encodes characters that a URL must not contain, for example in a name
/// that a user has typed.
pub(crate) fn parse_url(url: &str) -> Result<Uri, HttpError> {
    let invalid = |detail: String| HttpError::InvalidUrl { url: url.to_owned(), detail };
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let rest = rest.ok_or_else(|| invalid("it does not begin with http:// or https://".to_owned()))?;
    let mut encoded = String::with_capacity(url.len());
    encoded.push_str("http://");
    for byte in rest.bytes() {
        if byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    let uri: Uri = encoded.parse().map_err(|error: InvalidUri| invalid(error.to_string()))?;
    let is_complete =
        |authority: &Authority| authority.port_u16().is_some() || authority.as_str() == authority.host();
    if !uri.authority().is_some_and(is_complete) {
        return Err(invalid("the port is not a number from 1 to 65535".to_owned()));
    }
    Ok(uri)
}

/// Converts a hyper error.
pub(crate) fn classify(error: &legacy::Error, url: &str) -> HttpError {
    let url = url.to_owned();
    let detail = root_cause(error);
    if error.is_connect() {
        let refused = io_kind(error) == Some(std::io::ErrorKind::ConnectionRefused);
        return HttpError::Connect { url, refused, detail };
    }
    HttpError::Broken { url, detail }
}

/// Returns the kind of the innermost system error.
fn io_kind(error: &(dyn std::error::Error + 'static)) -> Option<std::io::ErrorKind> {
    let mut cause = Some(error);
    let mut kind = None;
    while let Some(error) = cause {
        kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind).or(kind);
        cause = error.source();
    }
    kind
}

/// Returns the innermost error message. The outer ones contain no details.
fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(inner) = innermost.source() {
        innermost = inner;
    }
    innermost.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_absolute_and_their_characters_are_encoded() {
        for (url, expected) in [
            ("http://localhost:9091/api?a=b", "http://localhost:9091/api?a=b"),
            ("https://[::1]:9091/", "http://[::1]:9091/"),
            ("http://h:1/topics/a b/\u{e4}%20", "http://h:1/topics/a%20b/%C3%A4%20"),
        ] {
            assert_eq!(parse_url(url).unwrap().to_string(), expected);
        }
        for url in ["", "localhost:9091", "ftp://localhost", "http://", "http://a:x/"] {
            assert!(matches!(parse_url(url), Err(HttpError::InvalidUrl { .. })), "{url}");
        }
    }
}

//! Serves the requests on one connection and enforces timeouts.
//!
//! Timeouts are enforced in the transport below hyper ([`TimeoutStream`]), the only layer that can
//! distinguish an idle connection from one that has begun sending a request. Requests do not start
//! their own timers: each connection has a single timer, which is set to the next relevant deadline
//! and rearmed if it fires too early.

use std::{
    any::Any,
    convert::Infallible,
    io,
    net::SocketAddr,
    panic::AssertUnwindSafe,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use auth::{ClientSession, ConnectionIdentity};
use axum::{Router, body::Body, response::IntoResponse as _};
use common::{
    CertificateName, ListenerName, client_network,
    pool::{Class, Owner},
};
use futures_util::FutureExt as _;
use http::{
    HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode,
    header::{CONTENT_TYPE, LOCATION, USER_AGENT},
};
use http_api::{ErrorCode, Problem, headers};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use runtime::{
    cpu,
    spans::{self, Span},
    tasks::{StopSignal, panic_message},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep},
};
use tower::Service as _;
use transport::{AcceptError, Socket, Stream, simulation};

use super::{
    HttpLimits, KnownHosts, PeerName, ProblemResponse,
    body::{ActiveBody, StallTimeoutBody},
    kafka_clients::KafkaClientWarning,
    request_span,
    responses::{ResponseCharge, ResponseMemory},
    schema_registry,
};

/// The parts of a server that its connections share.
#[derive(Debug, Clone)]
pub(super) struct Service {
    pub(super) router: Router,
    /// The host names by which clients can reach this server.
    pub(super) hosts: KnownHosts,
    pub(super) responses: ResponseMemory,
    pub(super) has_schema_registry: bool,
}

/// How long a request may still run after the client's certificate has become invalid.
const LINGER: Duration = Duration::from_secs(1);

/// The response sent to a plaintext client when TLS is required.
const TLS_REQUIRED: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n\
    This port accepts only TLS. Use https:// instead of http://.\n";

/// The client at the other end of a connection.
#[derive(Debug, Clone)]
struct Client {
    address: SocketAddr,
    name: PeerName,
    identity: ConnectionIdentity,
    is_encrypted: bool,
}

/// Serves `socket` until the client closes it, exceeds a limit, or `stop` is requested. In the last
/// case, the current request is completed first.
pub(super) async fn serve(
    socket: Socket,
    peer: SocketAddr,
    service: Service,
    kafka_clients: Arc<KafkaClientWarning>,
    limits: HttpLimits,
    stop: StopSignal,
) {
    let stream = match stop.or(transport::accept(socket, limits.header_timeout)).await {
        None => return,
        Some(Ok(stream)) => stream,
        Some(Err(error)) => {
            tracing::debug!(event = "http.not_accepted", %peer, %error, "connection refused");
            if let AcceptError::Plain(socket) = error {
                refuse_plain(&socket, peer, &kafka_clients);
            }
            return;
        }
    };
    let name = stream.peer_name().map(|name: &CertificateName| Arc::new(name.clone()));
    let client = Client {
        address: peer,
        name: PeerName(name),
        identity: ConnectionIdentity::of(&stream),
        is_encrypted: stream.is_encrypted(),
    };
    let identity = client.identity.clone();
    let activity = Arc::new(Activity::default());
    let mut transport = TimeoutStream::new(stream, limits, Arc::clone(&activity));
    transport.first_read = Some((kafka_clients, peer));
    let service = service_fn(move |request| {
        let active = ActiveRequest::begin(Arc::clone(&activity));
        respond(service.clone(), request, client.clone(), limits.body_stall_timeout, active)
    });
    let connection = http1::Builder::new()
        // hyper reads the machine's real clock for the `Date` header.
        .auto_date_header(!simulation::is_active())
        .max_buf_size(limits.buffer_bytes_max)
        .serve_connection(TokioIo::new(transport), service);
    let mut connection = std::pin::pin!(connection);
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = identity.certificate_end() => {
            tracing::info!(
                event = "http.connection_cut", %peer,
                "connection closed: the client's certificate has expired or was revoked"
            );
            connection.as_mut().graceful_shutdown();
            let Ok(result) = tokio::time::timeout(LINGER, connection).await else { return };
            result
        }
        () = stop.requested() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        // Errors caused by clients do not merit a warning.
        tracing::debug!(event = "http.connection_error", %peer, %error, "connection ended");
    }
}

/// Explains the refusal to the client, if that is possible without waiting.
fn refuse_plain(socket: &TcpStream, peer: SocketAddr, kafka_clients: &KafkaClientWarning) {
    // Drain the request first; otherwise the operating system discards the response on close.
    let mut request = [0; 4096];
    let length = socket.try_read(&mut request).unwrap_or(0);
    kafka_clients.check(request.get(..length).unwrap_or_default(), peer);
    let _ = socket.try_write(TLS_REQUIRED);
}

async fn respond(
    Service { mut router, hosts, responses, has_schema_registry }: Service,
    mut request: Request<Incoming>,
    client: Client,
    body_stall_timeout: Duration,
    active: ActiveRequest,
) -> Result<Response<ActiveBody>, Infallible> {
    let host_check = hosts.check(&request);
    let registry_type = has_schema_registry.then(|| schema_registry::adapt_request(&mut request)).flatten();
    let finish = async move |mut response: Response<Body>, charge| {
        if let Some(media_type) = registry_type {
            response = schema_registry::adapt_response(response, media_type).await;
        }
        Ok(response.map(|body| ActiveBody::new(body, charge, active)))
    };
    if let Err(problem) = host_check {
        tracing::debug!(event = "http.cross_site", peer = %client.address, "{problem}");
        take_turn_as_guest(client.address).await;
        return finish(ProblemResponse::from(problem).into_response(), ResponseCharge::None).await;
    }
    let mut request = request.map(|body| Body::new(StallTimeoutBody::new(body, body_stall_timeout)));
    let session = session(&request, client.address, client.identity);
    let is_node = session.node().is_some();
    request.extensions_mut().insert(Arc::new(session));
    request.extensions_mut().insert(client.name);
    let span = request_span::start(&request);
    let method = request.method().clone();
    let uri = request.uri().clone();
    let call = AssertUnwindSafe(router.call(request)).catch_unwind();
    let result = spans::within(span.as_ref().map(Span::context), call).await;
    let mut response = match result {
        Ok(Ok(response)) => response,
        Ok(Err(never)) => match never {},
        Err(panic) => internal_error(panic.as_ref()),
    };
    if !cpu::take_identified() && !is_node {
        take_turn_as_guest(client.address).await;
    }
    let charge = responses.charge(&method, &uri, &mut response);
    request_span::end(span, response.status());
    if client.is_encrypted {
        encrypt_urls(response.headers_mut());
    }
    finish(response, charge).await
}

/// Charges a request without a known user, such as one for an unknown path, to its address.
async fn take_turn_as_guest(peer: SocketAddr) {
    cpu::charge_to(&Owner::Network(client_network(peer.ip().to_canonical())), Class::Guest);
    cpu::take_identified();
    cpu::take_turn().await;
}

/// Creates the session of the client that sent `request`.
fn session<B>(request: &Request<B>, peer: SocketAddr, identity: ConnectionIdentity) -> ClientSession {
    let session = ClientSession::connected(ListenerName::REST, peer, identity);
    let agent = request.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok());
    // The header is a list of products. The first one is the most important (RFC 9110).
    if let Some(product) = agent.and_then(|agent| agent.split_whitespace().next()) {
        let (name, version) = product.split_once('/').unwrap_or((product, ""));
        session.set_software(name, version);
    }
    session
}

/// Rewrites node URLs in response headers to `https://` for a client that uses TLS. `services.json`
/// always lists them with `http://`.
fn encrypt_urls(response_headers: &mut HeaderMap) {
    for name in [LOCATION, HeaderName::from_static(headers::CONTROLLER_URL)] {
        let url = response_headers.get(&name).and_then(|url| url.to_str().ok());
        let rest = url.and_then(|url| url.strip_prefix("http://"));
        if let Some(Ok(url)) = rest.map(|rest| HeaderValue::from_str(&format!("https://{rest}"))) {
            response_headers.insert(name, url);
        }
    }
}

/// Returns the response for a request whose handler panicked. The process continues.
fn internal_error(panic: &(dyn Any + Send)) -> Response<Body> {
    tracing::error!(event = "http.handler_panic", "a handler panicked: {}", panic_message(panic));
    let problem = Problem::new(ErrorCode::Internal, "the request failed; see the server log");
    let json = serde_json::to_vec(&problem).expect("a problem can be serialized");
    let mut response = Response::new(Body::from(json));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(headers::PROBLEM_JSON));
    response
}

/// The activity of a connection. The HTTP service updates it and the transport reads it.
#[derive(Debug, Default)]
struct Activity {
    /// Whether a request is being processed.
    is_active: AtomicBool,
    /// The number of requests so far.
    requests: AtomicU64,
}

/// A request that is being processed, from its head to the last byte of the response.
pub(super) struct ActiveRequest(Arc<Activity>);

impl ActiveRequest {
    fn begin(activity: Arc<Activity>) -> Self {
        activity.requests.fetch_add(1, Ordering::Relaxed);
        activity.is_active.store(true, Ordering::Relaxed);
        Self(activity)
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.is_active.store(false, Ordering::Relaxed);
    }
}

/// A connection with timeouts. Reads fail if the client sends the head of a request too slowly or
/// if the connection is idle for too long. Writes fail if the client does not read.
struct TimeoutStream {
    stream: Stream,
    limits: HttpLimits,
    activity: Arc<Activity>,
    timer: Pin<Box<Sleep>>,
    /// The read state, along with the request count and the time when that state was entered.
    state: (ReadState, u64, Instant),
    /// The deadline for the client to read more of the response. Set only while a write is pending.
    write_timeout: Option<Pin<Box<Sleep>>>,
    /// The check of the first bytes, with the address of the client. `None` after the first read.
    first_read: Option<(Arc<KafkaClientWarning>, SocketAddr)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadState {
    /// Waiting for the first byte of a request.
    Idle,
    /// Waiting for the rest of the head of a request.
    Head,
    /// A request is being processed.
    Active,
}

impl TimeoutStream {
    fn new(stream: Stream, limits: HttpLimits, activity: Arc<Activity>) -> Self {
        let timer = Box::pin(tokio::time::sleep(limits.header_timeout));
        let state = (ReadState::Idle, 0, Instant::now());
        Self { stream, limits, activity, timer, state, write_timeout: None, first_read: None }
    }

    /// Updates the state. Setting the same state again for the same request does not extend the
    /// deadline.
    fn set_state(&mut self, state: ReadState) {
        let requests = self.activity.requests.load(Ordering::Relaxed);
        let (old_state, old_requests, _) = self.state;
        if (old_state, old_requests) != (state, requests) {
            self.state = (state, requests, Instant::now());
        }
    }

    /// Returns the state if the client has not sent any further bytes.
    fn state_without_data(&self) -> ReadState {
        let requests = self.activity.requests.load(Ordering::Relaxed);
        match self.state {
            _ if self.activity.is_active.load(Ordering::Relaxed) => ReadState::Active,
            (ReadState::Head, begun_at, _) if begun_at == requests => ReadState::Head,
            _ => ReadState::Idle,
        }
    }

    /// Returns the current state's deadline, and the error to report if it passes.
    fn deadline(&self) -> (Instant, Option<&'static str>) {
        let HttpLimits { header_timeout, idle_timeout, .. } = self.limits;
        match self.state {
            (ReadState::Head, _, since) => {
                (since + header_timeout, Some("timed out reading the request headers"))
            }
            (ReadState::Idle, 0, since) => {
                (since + header_timeout, Some("timed out waiting for the first request"))
            }
            (ReadState::Idle, _, since) => (since + idle_timeout, Some("idle for too long")),
            // Reaching this deadline is not an error. However, hyper keeps a read pending and may
            // not poll it again after sending the response, so the timer has to wake it. A
            // deadline in the past would wake it in an endless loop.
            (ReadState::Active, ..) => (Instant::now() + idle_timeout, None),
        }
    }

    /// Returns the result of a write, or an error if the client has not read for too long.
    fn poll_write_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.write_timeout = None;
            return written;
        }
        let timeout = self.limits.response_stall_timeout;
        let sleep = self.write_timeout.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        sleep
            .as_mut()
            .poll(cx)
            .map(|()| Err(io::Error::new(io::ErrorKind::TimedOut, "the client is not reading the response")))
    }

    /// Returns an error when the deadline of the current state has passed.
    fn poll_deadline(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (deadline, error) = self.deadline();
        if self.timer.deadline() > deadline {
            self.timer.as_mut().reset(deadline);
        }
        while self.timer.as_mut().poll(cx).is_ready() {
            if let Some(message) = error.filter(|_| Instant::now() >= deadline) {
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, message)));
            }
            self.timer.as_mut().reset(deadline);
        }
        Poll::Pending
    }
}

impl AsyncRead for TimeoutStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled = buffer.filled().len();
        match Pin::new(&mut self.stream).poll_read(cx, buffer) {
            Poll::Ready(result) => {
                if let Some((kafka_clients, peer)) = self.first_read.take() {
                    kafka_clients.check(buffer.filled().get(filled..).unwrap_or_default(), peer);
                }
                if buffer.filled().len() > filled && !self.activity.is_active.load(Ordering::Relaxed) {
                    self.set_state(ReadState::Head);
                }
                Poll::Ready(result)
            }
            Poll::Pending => {
                let state = self.state_without_data();
                self.set_state(state);
                self.poll_deadline(cx)
            }
        }
    }
}

impl AsyncWrite for TimeoutStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.poll_write_timeout(cx, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.poll_write_timeout(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let shut_down = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.poll_write_timeout(cx, shut_down)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.poll_write_timeout(cx, written)
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Wake, Waker};

    use super::*;

    #[derive(Default)]
    struct WakeCounter(AtomicU64);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The check of a certificate, or the events of a stream, poll a connection at any time.
    #[tokio::test(start_paused = true)]
    async fn a_request_that_outlasts_the_idle_timeout_does_not_wake_its_own_task() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let limits = HttpLimits::default();
        let activity = Arc::new(Activity::default());
        let mut stream = TimeoutStream::new(Stream::Plain(socket), limits, Arc::clone(&activity));
        let _request = ActiveRequest::begin(activity);
        let wakes = Arc::new(WakeCounter::default());
        let waker = Waker::from(Arc::clone(&wakes));
        for _ in 0..3 {
            let before = wakes.0.load(Ordering::Relaxed);
            for _ in 0..10 {
                let mut context = Context::from_waker(&waker);
                assert!(
                    Pin::new(&mut stream).poll_read(&mut context, &mut ReadBuf::new(&mut [0])).is_pending()
                );
            }
            assert_eq!(wakes.0.load(Ordering::Relaxed), before);
            tokio::time::sleep(limits.idle_timeout + Duration::from_secs(1)).await;
        }
    }

    #[test]
    fn clients_with_tls_get_urls_with_tls() {
        let mut response_headers = HeaderMap::new();
        response_headers.insert(LOCATION, HeaderValue::from_static("http://node:9091/a?b=http://c"));
        response_headers.insert(headers::CONTROLLER_URL, HeaderValue::from_static("http://node:9091"));
        encrypt_urls(&mut response_headers);
        assert_eq!(response_headers[LOCATION], "https://node:9091/a?b=http://c");
        assert_eq!(response_headers[headers::CONTROLLER_URL], "https://node:9091");
        response_headers.insert(LOCATION, HeaderValue::from_static("/relative"));
        encrypt_urls(&mut response_headers);
        assert_eq!(response_headers[LOCATION], "/relative");
    }
}

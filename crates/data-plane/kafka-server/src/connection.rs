//! A connection: one task with a read half for requests and a write half for responses.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use auth::{ClientSession, ConnectionIdentity};
use bytes::Bytes;
use common::ListenerName;
use http_api::connections::Refusal;
use record_service::clients::{BrokerEvidence, ConnectionInfo};
use replica_manager::replication::FollowerHandshake;
use runtime::{
    StopSignal, budget::Class, connections::record_request, cpu, security::CREDENTIAL_CHECK_INTERVAL,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout, timeout_at},
};
use transport::{AcceptError, Socket, Stream, accept_on};

use super::{
    Server,
    api::shared::Client,
    dispatch::{self, Handlers},
    follower_stream, http_clients,
    memory::Accounts,
    quotas::ConnectionPause,
    reader::{ConnectionEnd, RequestReader},
    sasl::{LOGIN_BYTES_MAX, SaslEffect, SaslExchange, SaslReply},
    usage::handshake_error,
    writer::{PendingOutcome, ResponseWriter},
};

/// How long a client has to log in, if a login is required.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long requests may still run after the client has disconnected.
const LINGER: Duration = Duration::from_secs(1);

/// How long a shutdown waits for responses. Most pending responses are waiting for replicas that
/// may be shutting down, too.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves a client until it disconnects or violates the protocol. After `stop`, the connection ends
/// when all requests have a response.
pub(super) async fn serve(
    socket: Socket,
    listener: ListenerName,
    peer: SocketAddr,
    server: Arc<Server>,
    handlers: Handlers,
    stop: StopSignal,
) {
    let mut stream = match stop.or(accept_on(socket, Some(&listener), server.limits.idle_timeout)).await {
        None => return,
        Some(Ok(stream)) => stream,
        Some(Err(error @ (AcceptError::Plain(_) | AcceptError::Handshake(_)))) => {
            server.metrics.connection_aborted();
            tracing::info!(event = "kafka.connection_cut", %peer, "connection closed: {error}");
            server.refuse_connection(None, handshake_error(&error), &format!("{}: {error}", peer.ip()));
            if let AcceptError::Plain(socket) = error {
                http_clients::refuse_plain(&socket, &server, peer);
            }
            return;
        }
        Some(Err(AcceptError::Silent)) => return,
    };
    let client = match identify(&stream, listener, peer, &server, &stop) {
        Ok(client) => client,
        Err(reason) => {
            server.metrics.connection_aborted();
            tracing::info!(event = "kafka.connection_cut", %peer, "connection closed: {reason}");
            server.refuse_connection(None, "TLS_FAILED", &format!("{}: {reason}", peer.ip()));
            return;
        }
    };
    if let Some(delay) = server.refusal_delay(&client.session) {
        let reason = format!("{} exceeds its connection_creation_rate", peer.ip());
        server.refuse_connection(None, "THROTTLING_QUOTA_EXCEEDED", &reason);
        // The delay prevents the client from reconnecting immediately.
        let _ = stop.or(sleep(delay)).await;
        return;
    }
    let _listed = server.activity.open_connections.add(&client.connection);
    let (sessions, current) = watch::channel(Arc::clone(&client.session));
    let Some(follower) = serve_requests(&mut stream, &server, handlers, client, sessions, &stop).await else {
        return;
    };
    let reason = tokio::select! {
        biased;
        // Boxed, so that the connections of clients do not reserve memory for this future.
        reason = Box::pin(follower_stream::serve(&mut stream, &server, follower)) => reason,
        reason = credential_end(&server, current) => reason.to_owned(),
        () = stop.requested() => return,
    };
    tracing::debug!(event = "kafka.connection_end", %peer, follower = %follower.broker_id, "{reason}");
}

/// Serves Kafka requests until the connection ends. Returns early if the client is a follower.
async fn serve_requests(
    stream: &mut Stream,
    server: &Arc<Server>,
    handlers: Handlers,
    client: Client,
    sessions: watch::Sender<Arc<ClientSession>>,
    stop: &StopSignal,
) -> Option<FollowerHandshake> {
    let peer = client.session.peer();
    let current = sessions.subscribe();
    let (read, write) = stream.split();
    let (queue, responses) = mpsc::channel(server.limits.requests_per_connection_max);
    let memory = Arc::clone(&client.memory);
    let writer = ResponseWriter { stream: write, stall_timeout: server.limits.stall_timeout, memory };
    let mut writing = pin!(writer.run(responses));
    let requests = RequestReader::new(read, server, Arc::clone(&client.memory));
    // Boxed, because the wrapping futures would otherwise each reserve space for this one.
    let reading = Box::pin(read_requests(requests, server, handlers, client, queue, sessions));
    let ended = tokio::select! {
        ended = stop.or(reading) => ended,
        reason = credential_end(server, current) => Some(ConnectionEnd::Aborted(reason.to_owned())),
        stopped = writing.as_mut() => {
            let reason = stopped.err().unwrap_or_default();
            tracing::debug!(event = "kafka.connection_end", %peer, "{reason}");
            return None;
        }
    };
    let written = match ended {
        // Wait for all responses, but no longer than the timeout. The logs are closed after this.
        None => timeout(SHUTDOWN_TIMEOUT, writing).await.ok(),
        Some(ConnectionEnd::Follower(follower)) => match timeout(LINGER, writing).await {
            Ok(Ok(())) => return Some(follower),
            failed => failed.ok(),
        },
        Some(ConnectionEnd::Aborted(reason) | ConnectionEnd::Incomplete(reason)) => {
            server.metrics.connection_aborted();
            tracing::info!(event = "kafka.connection_cut", %peer, "connection closed: {reason}");
            timeout(LINGER, writing).await.ok()
        }
        Some(ConnectionEnd::Http) => {
            http_clients::report(server, peer);
            timeout(LINGER, writing).await.ok()
        }
        Some(ended @ (ConnectionEnd::Closed | ConnectionEnd::Idle)) => {
            tracing::debug!(event = "kafka.connection_end", %peer, ?ended, "closed");
            timeout(LINGER, writing).await.ok()
        }
    };
    if let Some(Err(reason)) = written {
        tracing::debug!(event = "kafka.connection_end", %peer, "{reason}");
    }
    None
}

/// Returns the client of a new connection, or the reason why the listener refuses it.
fn identify(
    stream: &Stream,
    listener: ListenerName,
    peer: SocketAddr,
    server: &Server,
    stop: &StopSignal,
) -> Result<Client, String> {
    let protocol = server.protocol(&listener);
    let has_proxy = server.has_tls_proxy(&listener);
    if protocol.requires_tls() && !stream.is_encrypted() && !has_proxy {
        return Err(format!("the client does not use TLS, which the protocol {protocol} requires"));
    }
    let identity = ConnectionIdentity::of(stream).with_tls_proxy(has_proxy);
    let session = Arc::new(ClientSession::connected(listener, peer, identity));
    let session = server.authorizer().identify(&session);
    let session = session.ok_or("no rule in `security.certificateNames` maps its certificate to a user")?;
    Ok(Client {
        permissions: server.authorizer().permissions(&session),
        writer: OnceLock::new(),
        meter: OnceLock::new(),
        connection: Arc::new(ConnectionInfo::new(&session, BrokerEvidence::of(&server.settings.security))),
        session,
        name: stream.peer_name().cloned().map(Arc::new),
        share: Arc::new(server.shares.connect()),
        memory: Arc::default(),
        follower: OnceLock::new(),
        partition_wait_timed_out: Arc::default(),
        stop: stop.clone(),
    })
}

/// Waits until the client's credential is deleted, is revoked or expires. `sessions` provides the
/// session from the latest login. Returns the reason for closing the connection.
async fn credential_end(server: &Server, mut sessions: watch::Receiver<Arc<ClientSession>>) -> &'static str {
    // Most anonymous clients never log in.
    if sessions.wait_for(|session| session.has_credential()).await.is_err() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(CREDENTIAL_CHECK_INTERVAL).await;
        let session = Arc::clone(&sessions.borrow());
        if let Err(reason) = server.authorizer().check_credentials(&session) {
            return reason;
        }
    }
}

/// Handles a connection's logins, and refuses requests that lack a valid session.
struct LoginGuard {
    sasl: SaslExchange,
    /// Whether the client must log in before it can send other requests.
    must_log_in: bool,
    /// The deadline for a required login.
    deadline: Instant,
    /// The time after which the client must log in again (KIP-368).
    session_end: Option<Instant>,
}

impl LoginGuard {
    fn new(server: &Server, client: &Client) -> Self {
        let protocol = server.protocol(client.session.listener());
        let must_log_in = protocol.requires_login() && client.session.node().is_none();
        let sasl = SaslExchange::new(server.limits.session_max);
        Self { sasl, must_log_in, deadline: Instant::now() + LOGIN_TIMEOUT, session_end: None }
    }

    /// Whether the client is required to log in and has not done so yet.
    fn is_login_missing(&self, client: &Client) -> bool {
        self.must_log_in && client.session.login().is_none()
    }

    /// Returns the time until which the connection may wait for a request.
    fn idle_deadline(&self, server: &Server, client: &Client) -> Instant {
        if self.is_login_missing(client) {
            self.deadline
        } else {
            Instant::now() + server.limits.idle_timeout
        }
    }

    /// Returns the accounts that pay for the next request.
    fn accounts(&self, server: &Server, client: &Client) -> Arc<Accounts> {
        let class =
            if self.is_login_missing(client) { Class::Guest } else { client.permissions.budget_class() };
        client.memory.accounts(&server.memory, &client.session, class)
    }

    /// Returns the maximum size of the next request.
    fn request_bytes_max(&self, server: &Server, class: Class) -> usize {
        let is_login = class == Class::Guest || self.sasl.is_in_progress();
        if is_login { LOGIN_BYTES_MAX } else { server.limits.request_bytes_max }
    }

    /// Processes `request` if it belongs to a login. Returns `None` for all other requests.
    async fn process(
        &mut self,
        server: &Server,
        client: &Client,
        request: &Bytes,
    ) -> Result<Option<SaslReply>, String> {
        if self.sasl.accepts(request, self.is_login_missing(client))? {
            let reply = self.sasl.process(server.authorizer(), &client.session, request).await?;
            if let SaslEffect::LoggedIn { lifetime, .. } = &reply.effect {
                self.session_end = lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime));
            }
            return Ok(Some(reply));
        }
        match self.session_end {
            Some(end) if Instant::now() >= end => {
                Err("the client's session expired, and the client did not reauthenticate".to_owned())
            }
            _ => Ok(None),
        }
    }
}

/// Starts requests in the order in which they arrive, and queues their outcomes. `sessions`
/// receives the session after each login. A follower sends nothing between its handshake and the
/// response, so its next bytes belong to its stream.
async fn read_requests(
    mut requests: RequestReader<'_>,
    server: &Arc<Server>,
    handlers: Handlers,
    client: Client,
    queue: mpsc::Sender<PendingOutcome>,
    sessions: watch::Sender<Arc<ClientSession>>,
) -> ConnectionEnd {
    // Requests share the client through an `Arc`, because cloning its stop signal takes a lock.
    let mut client = Arc::new(client);
    let mut logins = LoginGuard::new(server, &client);
    let pause = Arc::<ConnectionPause>::default();
    cpu::credit_login();
    loop {
        // Reserve a slot for the outcome first. If the client does not read responses, the server
        // stops reading requests.
        let Ok(slot) = queue.reserve().await else { return ConnectionEnd::Closed };
        match timeout_at(logins.idle_deadline(server, &client), requests.wait_for_data()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return ConnectionEnd::Aborted(error.to_string()),
            Err(_) => return ConnectionEnd::Idle,
        }
        let quota = pause.next_request(server.quotas()).await;
        if let Some(follower) = client.follower.get() {
            return ConnectionEnd::Follower(*follower);
        }
        let accounts = logins.accounts(server, &client);
        requests.set_request_bytes_max(logins.request_bytes_max(server, accounts.class));
        record_request(&accounts.owner, accounts.class);
        let is_pipelined = queue.capacity() + 1 < queue.max_capacity();
        let request = match requests.read_request(accounts, is_pipelined).await {
            Ok(Some(request)) => request,
            Ok(None) => continue,
            Err(ended) => {
                let refuse = |error, reason| server.refuse_connection(Some(&client), error, reason);
                match &ended {
                    ConnectionEnd::Http => slot.send(http_clients::refusal()),
                    ConnectionEnd::Aborted(reason) => refuse("INVALID_REQUEST", reason),
                    ConnectionEnd::Incomplete(reason) => refuse(Refusal::REQUEST_INCOMPLETE, reason),
                    _ => {}
                }
                return ended;
            }
        };
        cpu::take_turn().await;
        match logins.process(server, &client, &request.bytes).await {
            Ok(None) => {}
            Ok(Some(SaslReply { outcome, effect })) => {
                slot.send(outcome);
                match effect {
                    SaslEffect::Continue => {}
                    SaslEffect::Failed => {
                        let reason = format!("a login from {} has failed", client.session.address());
                        server.refuse_connection(Some(&client), "SASL_AUTHENTICATION_FAILED", &reason);
                        return ConnectionEnd::Closed;
                    }
                    SaslEffect::LoggedIn { session, .. } => {
                        server.authorizer().record_login(&session);
                        sessions.send_replace(Arc::clone(&session));
                        client.connection.log_in(&session);
                        let permissions = server.authorizer().permissions(&session);
                        let (writer, meter) = (OnceLock::new(), OnceLock::new());
                        client = Arc::new(Client {
                            session,
                            permissions,
                            writer,
                            meter,
                            ..Client::clone(&client)
                        });
                        // The connection belongs to the user, even if no request follows.
                        let accounts = logins.accounts(server, &client);
                        record_request(&accounts.owner, accounts.class);
                    }
                }
                continue;
            }
            Err(reason) => {
                server.refuse_connection(Some(&client), "ILLEGAL_SASL_STATE", &reason);
                return ConnectionEnd::Aborted(reason);
            }
        }
        // Boxed, so that idle connections do not reserve memory for this future.
        match Box::pin(dispatch::start(server, handlers, &client, request, quota)).await {
            Ok(pending) => slot.send(pending),
            Err(reason) => {
                server.refuse_connection(Some(&client), "INVALID_REQUEST", &reason);
                return ConnectionEnd::Aborted(reason);
            }
        }
    }
}

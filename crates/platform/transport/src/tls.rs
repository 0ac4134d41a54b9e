//! Accepts and opens connections according to the security settings of a process.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use common::{CertificateHolder, CertificateName, ClusterMember, ListenerName, NodeName};
use rustls::{
    ClientConnection, ServerConnection,
    pki_types::{ServerName, UnixTime},
};
use settings::services_json::{ListenerEntry, SecurityMode};
use thiserror::Error;
use tokio::{
    net::TcpStream,
    sync::Semaphore,
    time::{Instant, timeout},
};

use crate::{
    certificates::{CA_FILE, CertificateError, CertificateExpiry, CertificateFiles, Credentials},
    connector::open,
    handshake_slots::HandshakeSlots,
    peer_certificate::{CurrentCredentials, PeerCertificate},
    session::TlsStream,
    stream::Stream,
    verifiers::node_name,
};

/// The first byte of a TLS connection. A Kafka request starts with 0 to 6, because its length is at
/// most 100 MiB, and an HTTP request with a letter.
const TLS_HANDSHAKE: u8 = 0x16;

/// The time limit of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// In `optional` mode, how long to wait before trying TLS again with a peer that did not accept it.
const PLAIN_PEER_TIME: Duration = Duration::from_secs(10);

/// The maximum number of remembered peers without TLS.
const PLAIN_PEERS_MAX: usize = 1000;

/// The TLS settings of a process, with its certificates.
#[derive(Debug)]
pub struct Tls {
    mode: SecurityMode,
    directory: PathBuf,
    /// This process's name, if it has a node certificate.
    name: Option<NodeName>,
    /// The Kafka listeners of a broker.
    listeners: Vec<ListenerEntry>,
    /// Whether to connect without a client certificate, even if the directory contains one.
    is_anonymous: bool,
    credentials: Arc<CurrentCredentials>,
    /// Limits the handshakes that use the CPU at the same time.
    handshakes: Semaphore,
    /// The unfinished handshakes of clients.
    slots: HandshakeSlots,
    /// Peers that did not accept TLS, with the time of the attempt.
    plain_peers: Mutex<HashMap<(String, u16), Instant>>,
    counters: Counters,
    /// The minute in which an ignored certificate was last logged, since the Unix epoch.
    ignored_in_minute: AtomicU64,
    /// The same for a refused certificate.
    pub(crate) refused_in_minute: AtomicU64,
}

#[derive(Debug, Default)]
struct Counters {
    encrypted: AtomicU64,
    plain: AtomicU64,
    failed: AtomicU64,
}

/// The number of accepted connections since the start of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcceptedConnections {
    /// With TLS, which may end at a proxy.
    pub encrypted: u64,
    /// Without TLS, including those refused because TLS is required.
    pub plain: u64,
    pub failed: u64,
}

/// The reason why a connection was not accepted.
#[derive(Debug, Error)]
pub enum AcceptError {
    /// The client does not use TLS, although TLS is required. Never send a TLS alert to such a
    /// client: old Java clients interpret it as a length and allocate that much memory
    /// (KAFKA-4090).
    #[error("the client does not use TLS, which `security.mode` requires")]
    Plain(TcpStream),
    /// The client did not send any data.
    #[error("the client sent no data")]
    Silent,
    #[error("the TLS handshake failed: {0}")]
    Handshake(io::Error),
}

impl Tls {
    /// Reads the certificates in `directory`. A server passes its name, which its certificate must
    /// contain. Clients need only the CA certificate.
    ///
    /// # Errors
    /// Returns [`CertificateError`] if a file is missing or invalid.
    pub fn load(
        mode: SecurityMode,
        directory: &Path,
        name: Option<NodeName>,
    ) -> Result<Self, CertificateError> {
        Self::new(mode, directory, name, &[], false)
    }

    /// Like [`Tls::load`], for a server with these Kafka listeners.
    ///
    /// # Errors
    /// Returns [`CertificateError`] if a file is missing or invalid.
    pub fn load_with_listeners(
        mode: SecurityMode,
        directory: &Path,
        name: NodeName,
        listeners: &[ListenerEntry],
    ) -> Result<Self, CertificateError> {
        Self::new(mode, directory, Some(name), listeners, false)
    }

    /// Reads only the certificates that a client needs to verify servers. Connections present no
    /// client certificate, so each request has only the permissions of its login.
    ///
    /// # Errors
    /// Returns [`CertificateError`] if a file is missing or invalid.
    pub fn load_anonymous(mode: SecurityMode, directory: &Path) -> Result<Self, CertificateError> {
        Self::new(mode, directory, None, &[], true)
    }

    fn new(
        mode: SecurityMode,
        directory: &Path,
        name: Option<NodeName>,
        listeners: &[ListenerEntry],
        is_anonymous: bool,
    ) -> Result<Self, CertificateError> {
        let files = read_files(directory, name.as_ref(), listeners, is_anonymous)?;
        let credentials = Credentials::new(files, name.as_ref(), listeners)?;
        Ok(Self {
            mode,
            directory: directory.to_owned(),
            name,
            listeners: listeners.to_vec(),
            is_anonymous,
            credentials: Arc::new(CurrentCredentials::new(credentials)),
            // One slot per core would suffice, except that some holders wait for a lock or the
            // scheduler.
            handshakes: Semaphore::new(2 * std::thread::available_parallelism().map_or(1, usize::from)),
            slots: HandshakeSlots::default(),
            plain_peers: Mutex::default(),
            counters: Counters::default(),
            ignored_in_minute: AtomicU64::new(0),
            refused_in_minute: AtomicU64::new(0),
        })
    }

    /// Rereads the files and, if they have changed, uses them for new connections. Returns whether
    /// they changed. Existing connections stay open; see [`Tls::is_valid`].
    ///
    /// # Errors
    /// Returns [`CertificateError`] if a file is missing or invalid. The previous certificates stay
    /// in use.
    pub fn reload(&self) -> Result<bool, CertificateError> {
        let files = read_files(&self.directory, self.name.as_ref(), &self.listeners, self.is_anonymous)?;
        if files == self.credentials().files {
            return Ok(false);
        }
        self.credentials.replace(Credentials::new(files, self.name.as_ref(), &self.listeners)?);
        Ok(true)
    }

    /// The security mode, which determines whether plaintext connections are accepted.
    pub fn mode(&self) -> SecurityMode {
        self.mode
    }

    pub fn ca_file(&self) -> PathBuf {
        self.directory.join(CA_FILE)
    }

    /// Whether this process has a certificate, so that it can accept encrypted connections.
    pub fn is_server(&self) -> bool {
        self.name.is_some()
    }

    /// Whether a peer whose certificate names `peer` could be the cluster member `member`.
    pub fn may_be(&self, peer: Option<&CertificateName>, member: ClusterMember) -> bool {
        match (peer, &self.name) {
            (Some(peer), Some(own)) => peer.cluster_id == own.cluster_id && peer.holder.includes(member),
            (Some(peer), None) => peer.holder.includes(member),
            (None, _) => self.mode != SecurityMode::Required,
        }
    }

    /// Returns the process or role named in a certificate, if it belongs to this cluster.
    pub fn holder(&self, peer: &CertificateName) -> Option<CertificateHolder> {
        let own = self.name.as_ref()?;
        (peer.cluster_id == own.cluster_id).then_some(peer.holder)
    }

    /// Whether a client's certificate has neither expired nor been revoked.
    pub fn is_valid(&self, certificate: &PeerCertificate) -> bool {
        self.is_valid_at(certificate, UnixTime::now())
    }

    pub(crate) fn is_valid_at(&self, certificate: &PeerCertificate, now: UnixTime) -> bool {
        certificate.is_valid_at(now, &self.credentials)
    }

    /// When the certificates of this process expire.
    pub fn expiries(&self) -> Vec<CertificateExpiry> {
        self.credentials().expiries.clone()
    }

    /// The number of accepted connections.
    pub fn accepted(&self) -> AcceptedConnections {
        let Counters { encrypted, plain, failed } = &self.counters;
        let [encrypted, plain, failed] =
            [encrypted, plain, failed].map(|count| count.load(Ordering::Relaxed));
        AcceptedConnections { encrypted, plain, failed }
    }

    fn credentials(&self) -> Arc<Credentials> {
        self.credentials.get()
    }

    /// Detects whether the client uses TLS, and completes the handshake if it does. The client must
    /// send its first byte within `first_byte_timeout`.
    pub async fn accept(
        &self,
        socket: TcpStream,
        first_byte_timeout: Duration,
    ) -> Result<Stream, AcceptError> {
        self.accept_on(socket, None, first_byte_timeout).await
    }

    /// Like [`Tls::accept`], with the settings of a Kafka listener.
    pub(crate) async fn accept_on(
        &self,
        socket: TcpStream,
        listener: Option<&ListenerName>,
        first_byte_timeout: Duration,
    ) -> Result<Stream, AcceptError> {
        let mut first = [0];
        match timeout(first_byte_timeout, socket.peek(&mut first)).await {
            Ok(Ok(1..)) => {}
            Ok(Ok(0) | Err(_)) | Err(_) => return Err(AcceptError::Silent),
        }
        if first != [TLS_HANDSHAKE] {
            if self.listeners.iter().any(|it| it.tls_ends_at_proxy && Some(&it.name) == listener) {
                self.counters.encrypted.fetch_add(1, Ordering::Relaxed);
                return Ok(Stream::Plain(socket));
            }
            self.counters.plain.fetch_add(1, Ordering::Relaxed);
            return match self.mode {
                SecurityMode::Required => Err(AcceptError::Plain(socket)),
                SecurityMode::Off | SecurityMode::Optional => Ok(Stream::Plain(socket)),
            };
        }
        let (counter, result) = match self.accept_encrypted(socket, listener).await {
            Ok(stream) => (&self.counters.encrypted, Ok(Stream::Tls(Box::new(stream)))),
            Err(error) => (&self.counters.failed, Err(AcceptError::Handshake(error))),
        };
        counter.fetch_add(1, Ordering::Relaxed);
        result
    }

    async fn accept_encrypted(
        &self,
        socket: TcpStream,
        listener: Option<&ListenerName>,
    ) -> io::Result<TlsStream> {
        let peer = crate::listener::canonical(socket.peer_addr()?);
        let slot = self.slots.begin(peer.ip());
        let (credentials, generation) = self.credentials.with_generation();
        let config = listener
            .and_then(|name| credentials.listeners.get(name))
            .or(credentials.server.as_ref())
            .cloned();
        let config = config.ok_or_else(|| io::Error::other("this process has no certificate"))?;
        let connection = ServerConnection::new(config).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, connection.into());
        tokio::select! {
            completed = self.handshake(&mut stream) => {
                completed.inspect_err(|error| self.log_refused_certificate(peer, error))?;
            }
            () = slot.replaced() => {
                let message = "too many handshakes are in progress, and this was the oldest one";
                return Err(io::Error::new(io::ErrorKind::TimedOut, message));
            }
        }
        let certificates = stream.peer_certificates();
        if credentials.is_unrelated(&certificates) {
            if is_first_in_minute(&self.ignored_in_minute) {
                tracing::info!(
                    event = "tls.certificate_ignored", %peer,
                    "ignored a client certificate of an unknown CA; to log in with it, add the CA to \
                     users-ca.crt, or the intermediate CAs to the client's file"
                );
            }
            return Ok(stream);
        }
        let name = credentials.identify(&certificates);
        if name.is_none() {
            stream.set_peer_user(credentials.identify_user(&certificates));
        }
        stream.set_peer_name(name);
        stream.set_peer_certificate(PeerCertificate::new(certificates, generation));
        Ok(stream)
    }

    /// The client receives only a TLS alert, which cannot contain the remedy.
    fn log_refused_certificate(&self, peer: SocketAddr, error: &io::Error) {
        let cause = error.get_ref().and_then(|it| it.downcast_ref::<rustls::Error>());
        if matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
            && is_first_in_minute(&self.refused_in_minute)
        {
            tracing::warn!(
                event = "tls.certificate_refused", %peer, %error,
                "refused a client certificate; replace it, or remove it from a client that has a password"
            );
        }
    }

    /// Connects to `host`:`port`, with TLS unless the mode is `off`. In mode `optional`, peers that
    /// do not support TLS yet get a plain connection.
    ///
    /// # Errors
    /// Returns an error if connecting or the TLS handshake fails.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        let socket = open(host, port).await?;
        if self.mode == SecurityMode::Off
            || (self.mode == SecurityMode::Optional && self.is_plain(host, port))
        {
            return Ok(Stream::Plain(socket));
        }
        match self.connect_encrypted(socket, host).await {
            Ok(stream) => Ok(Stream::Tls(Box::new(stream))),
            Err(error) if self.mode == SecurityMode::Optional && has_no_tls(&error) => {
                // A stopping peer also ends the handshake, but accepts no second connection.
                let socket = open(host, port).await?;
                tracing::info!(event = "tls.plain_peer", host, port, "the peer does not accept TLS yet");
                self.remember_plain(host, port);
                Ok(Stream::Plain(socket))
            }
            Err(error) => Err(io::Error::new(error.kind(), HandshakeError(error))),
        }
    }

    async fn connect_encrypted(&self, socket: TcpStream, host: &str) -> io::Result<TlsStream> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        let server_name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        let (credentials, generation) = self.credentials.with_generation();
        let client = Arc::clone(&credentials.client);
        let connection = ClientConnection::new(client, server_name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, connection.into());
        self.handshake(&mut stream).await?;
        // The handshake has verified the certificate.
        let certificates = stream.peer_certificates();
        stream.set_peer_name(certificates.first().and_then(node_name));
        stream.set_peer_certificate(PeerCertificate::new(certificates, generation));
        stream.refuse_writes_after_revocation(Arc::clone(&self.credentials));
        Ok(stream)
    }

    async fn handshake(&self, stream: &mut TlsStream) -> io::Result<()> {
        let timed_out = |_| {
            let message = format!("the handshake did not complete within {} s", HANDSHAKE_TIMEOUT.as_secs());
            io::Error::new(io::ErrorKind::TimedOut, message)
        };
        timeout(HANDSHAKE_TIMEOUT, stream.handshake(&self.handshakes)).await.map_err(timed_out)?
    }

    fn is_plain(&self, host: &str, port: u16) -> bool {
        let peers = self.plain_peers.lock().unwrap_or_else(PoisonError::into_inner);
        peers.get(&(host.to_owned(), port)).is_some_and(|since| since.elapsed() < PLAIN_PEER_TIME)
    }

    fn remember_plain(&self, host: &str, port: u16) {
        let mut peers = self.plain_peers.lock().unwrap_or_else(PoisonError::into_inner);
        if peers.len() >= PLAIN_PEERS_MAX {
            peers.clear();
        }
        peers.insert((host.to_owned(), port), Instant::now());
    }
}

/// Stores the current minute, and returns whether it has changed.
fn is_first_in_minute(last: &AtomicU64) -> bool {
    let minute = UnixTime::now().as_secs() / 60;
    last.swap(minute, Ordering::Relaxed) != minute
}

/// Describes a failed handshake. The message shows that the TCP connection itself works.
#[derive(Debug, Error)]
#[error("the TLS handshake failed: {0}")]
struct HandshakeError(io::Error);

fn read_files(
    directory: &Path,
    name: Option<&NodeName>,
    listeners: &[ListenerEntry],
    is_anonymous: bool,
) -> Result<CertificateFiles, CertificateError> {
    let files = CertificateFiles::read(directory, name, listeners)?;
    Ok(if is_anonymous { files.without_user() } else { files })
}

/// Whether the handshake failed because the peer does not speak TLS. Such a peer closes the
/// connection or responds in another protocol. An invalid certificate produces a different error.
fn has_no_tls(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidMessage(_)))
        || matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        )
}

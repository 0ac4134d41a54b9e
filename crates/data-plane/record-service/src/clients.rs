//! Tracks connected clients, so that operators can see which programs and software versions use the
//! broker.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use auth::{ClientSession, client_session::ClientSoftware, quotas::BROKER_CLIENT_IDS};
use common::PrincipalName;
use runtime::clock::{self, MonotonicClock};
use settings::services_json::{AuthorizationMode, SecurityConfig, SecurityMode};
use tokio::time::Instant;

/// Longer client ids are truncated, because every traced batch can have a different one.
const CLIENT_ID_BYTES_MAX: usize = 128;

/// The information that the broker has about a client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientIdentity {
    /// The client id, which clients choose. At most 128 bytes.
    pub client_id: String,
    pub address: IpAddr,
    pub user: PrincipalName,
    /// The client's software name and version, if known.
    pub software: Option<ClientSoftware>,
}

/// The open connections of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientConnections {
    pub count: usize,
    /// The number of connections without TLS.
    pub plain_count: usize,
    /// When the oldest connection was opened, in Unix milliseconds.
    pub since_ms: u64,
    /// When the last request arrived, in Unix milliseconds.
    pub last_request_ms: u64,
}

/// An open connection.
#[derive(Debug)]
pub struct ConnectionInfo {
    evidence: BrokerEvidence,
    opened_at_ms: u64,
    /// Measures the time since the connection was opened.
    clock: MonotonicClock,
    session: Mutex<Arc<ClientSession>>,
    /// The client id of the first request that has one.
    client_id: OnceLock<String>,
    /// When the last request arrived, on `clock`.
    last_request_ms: AtomicU64,
}

/// All open connections.
#[derive(Debug, Default)]
pub struct OpenConnections {
    next_id: AtomicU64,
    by_id: Mutex<HashMap<u64, Arc<ConnectionInfo>>>,
}

/// Removes a connection from the list when it is dropped.
#[derive(Debug)]
pub struct ListedConnection<'a> {
    connections: &'a OpenConnections,
    id: u64,
}

impl ClientIdentity {
    pub fn is(&self, session: &ClientSession, client_id: &str) -> bool {
        self.address == session.address()
            && self.client_id == shorten(client_id)
            && self.user == *session.principal().name()
            && self.software.as_ref() == session.software()
    }

    pub fn new(session: &ClientSession, client_id: &str) -> Self {
        Self {
            client_id: shorten(client_id).to_owned(),
            address: session.address(),
            user: session.principal().name().clone(),
            software: session.software().cloned(),
        }
    }
}

/// How a connection shows that it belongs to a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerEvidence {
    Certificate,
    /// Brokers without a certificate differ from anonymous clients only by their client id.
    CertificateOrClientId,
}

impl BrokerEvidence {
    /// Permissions are enforced only once all brokers have certificates.
    pub fn of(security: &SecurityConfig) -> Self {
        if security.mode != SecurityMode::Off && security.authorization == AuthorizationMode::Enforce {
            Self::Certificate
        } else {
            Self::CertificateOrClientId
        }
    }

    /// A user with a login is never a broker, with any client id.
    pub fn is_broker(self, session: &ClientSession, client_id: &str) -> bool {
        session.node().is_some()
            || (self == Self::CertificateOrClientId
                && client_id.starts_with(BROKER_CLIENT_IDS)
                && session.principal().name().is_anonymous())
    }
}

pub(crate) fn shorten(client_id: &str) -> &str {
    client_id.get(..client_id.floor_char_boundary(CLIENT_ID_BYTES_MAX)).unwrap_or_default()
}

impl ConnectionInfo {
    pub fn new(session: &Arc<ClientSession>, evidence: BrokerEvidence) -> Self {
        Self {
            evidence,
            opened_at_ms: clock::unix_ms(),
            clock: MonotonicClock::start(),
            session: Mutex::new(Arc::clone(session)),
            client_id: OnceLock::new(),
            last_request_ms: AtomicU64::new(0),
        }
    }

    /// Sets the session after a login.
    pub fn log_in(&self, session: &Arc<ClientSession>) {
        *self.session.lock().unwrap_or_else(PoisonError::into_inner) = Arc::clone(session);
    }

    /// Records a request. `client_id` is empty if the client sends none. This is called for every
    /// request, so it takes no lock and reads no clock.
    pub fn note_request(&self, client_id: &str, arrived: Instant) {
        self.last_request_ms.store(self.clock.ms_at(arrived), Ordering::Relaxed);
        if !client_id.is_empty() {
            self.client_id.get_or_init(|| client_id.to_owned());
        }
    }

    /// Returns when the last request arrived, in Unix milliseconds.
    fn last_request_at_ms(&self) -> u64 {
        let idle_ms = self.clock.now_ms().saturating_sub(self.last_request_ms.load(Ordering::Relaxed));
        clock::unix_ms().saturating_sub(idle_ms)
    }

    /// Returns the client, and whether the connection uses TLS. `None` for other brokers.
    pub fn client(&self) -> Option<(ClientIdentity, bool)> {
        let session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let client_id = self.client_id.get().map_or("", String::as_str);
        let is_broker = self.evidence.is_broker(&session, client_id);
        (!is_broker).then(|| (ClientIdentity::new(&session, client_id), session.is_encrypted()))
    }
}

impl OpenConnections {
    /// Adds a connection to the list until the returned guard is dropped.
    pub fn add(&self, connection: &Arc<ConnectionInfo>) -> ListedConnection<'_> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.by_id.lock().unwrap_or_else(PoisonError::into_inner).insert(id, Arc::clone(connection));
        ListedConnection { connections: self, id }
    }

    /// Returns all clients except for brokers.
    pub fn clients(&self) -> BTreeMap<ClientIdentity, ClientConnections> {
        // Copy the list, so that new connections do not wait for the lock.
        let open: Vec<_> =
            self.by_id.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect();
        let mut clients: BTreeMap<ClientIdentity, ClientConnections> = BTreeMap::new();
        for connection in open {
            let Some((client, is_encrypted)) = connection.client() else { continue };
            let last_request_ms = connection.last_request_at_ms();
            let since_ms = connection.opened_at_ms;
            let known = clients.entry(client);
            let none = ClientConnections { count: 0, plain_count: 0, since_ms, last_request_ms };
            let known = known.or_insert(none);
            known.count += 1;
            known.plain_count += usize::from(!is_encrypted);
            known.since_ms = known.since_ms.min(since_ms);
            known.last_request_ms = known.last_request_ms.max(last_request_ms);
        }
        clients
    }
}

impl Drop for ListedConnection<'_> {
    fn drop(&mut self) {
        self.connections.by_id.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use common::ListenerName;

    use super::*;

    #[test]
    fn long_client_ids_are_cut() {
        let session = ClientSession::anonymous(ListenerName::PLAINTEXT, "10.0.0.7:5000".parse().unwrap());
        let long = "\u{e9}".repeat(CLIENT_ID_BYTES_MAX);
        let identity = ClientIdentity::new(&session, &long);
        assert_eq!(identity.client_id.len(), CLIENT_ID_BYTES_MAX);
        assert!(identity.is(&session, &long), "the next batch shares the identity");
        assert!(!identity.is(&session, "checkout"));
    }

    #[test]
    fn the_client_id_of_a_broker_hides_no_client_while_permissions_are_enforced() {
        let session = ClientSession::anonymous(ListenerName::PLAINTEXT, "10.0.0.7:5000".parse().unwrap());
        let security = SecurityConfig {
            mode: SecurityMode::Required,
            authorization: AuthorizationMode::Enforce,
            ..SecurityConfig::default()
        };
        let connection = ConnectionInfo::new(&Arc::new(session), BrokerEvidence::of(&security));
        connection.note_request("dmq-broker-101-gateway", Instant::now());
        assert!(connection.client().is_some());
    }

    #[test]
    fn connections_are_listed_by_client_until_they_end() {
        let open = OpenConnections::default();
        let connect = |client_id: &str| {
            let peer = "10.0.0.7:5000".parse().unwrap();
            let session = Arc::new(ClientSession::anonymous(ListenerName::PLAINTEXT, peer));
            let connection = Arc::new(ConnectionInfo::new(&session, BrokerEvidence::CertificateOrClientId));
            connection.note_request("", Instant::now());
            connection.note_request(client_id, Instant::now());
            open.add(&connection)
        };
        let counts = || {
            let clients = open.clients().into_iter();
            clients
                .map(|(client, connections)| (client.client_id, connections.plain_count))
                .collect::<Vec<_>>()
        };
        let first = connect("checkout");
        let _second = connect("checkout");
        let _others = [connect("billing"), connect("dmq-broker-101-gateway")];
        assert_eq!(counts(), [("billing".to_owned(), 1), ("checkout".to_owned(), 2)]);
        drop(first);
        assert_eq!(counts(), [("billing".to_owned(), 1), ("checkout".to_owned(), 1)]);
    }
}

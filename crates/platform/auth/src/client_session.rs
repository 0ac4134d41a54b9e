//! [`ClientSession`]: the client of a Kafka connection or of an HTTP request.
//!
//! Only authenticators, namely this module and the `access` crate, create a [`Principal`]. Clients
//! that have no certificate and have not logged in are `User:ANONYMOUS`.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
};

use access::{CertificateNames, RoleName, WorkOwner, distinguished_name};
use common::{
    BrokerId, CertificateHolder, ClusterMember, ListenerName, Principal, PrincipalName, ProvenBroker,
    pool::Owner,
};
use http_api::ForwardedUser;
use runtime::security::CREDENTIAL_CHECK_INTERVAL;
use transport::{PeerCertificate, Stream};

use crate::authorizer::Login;

/// The maximum length of the client software's name and version, in characters. Both appear in
/// logs.
const SOFTWARE_CHARS_MAX: usize = 100;

/// The properties of a connection that identify its client.
#[derive(Debug, Clone, Default)]
pub struct ConnectionIdentity {
    is_encrypted: bool,
    /// The process or role named in the certificate.
    node: Option<CertificateHolder>,
    /// The user certificate's subject, formatted as in Kafka. Empty if it cannot be parsed.
    certificate: Option<Arc<str>>,
    /// The certificate of the node or user.
    peer_certificate: Option<Arc<PeerCertificate>>,
}

impl ConnectionIdentity {
    /// Returns the authenticated identity of a connection.
    pub fn of(stream: &Stream) -> Self {
        let subject = |name| distinguished_name::format_parts(name).unwrap_or_default();
        Self {
            is_encrypted: stream.is_encrypted(),
            node: transport::holder(stream.peer_name()),
            certificate: stream.peer_user().map(|name| subject(name).into()),
            peer_certificate: stream.peer_certificate().cloned(),
        }
    }

    /// Counts the connection as encrypted if a proxy in front of its listener ends TLS.
    #[must_use]
    pub fn with_tls_proxy(mut self, has_proxy: bool) -> Self {
        self.is_encrypted |= has_proxy;
        self
    }

    fn has_valid_certificate(&self) -> bool {
        self.peer_certificate.as_deref().is_none_or(transport::is_valid)
    }

    /// Waits until the client's certificate expires or is revoked.
    pub async fn certificate_end(&self) {
        if self.peer_certificate.is_none() {
            std::future::pending::<()>().await;
        }
        while self.has_valid_certificate() {
            tokio::time::sleep(CREDENTIAL_CHECK_INTERVAL).await;
        }
    }
}

/// No rule maps the subject of a certificate to a user.
pub(crate) struct UnmappedName;

/// The client of a Kafka connection or of an HTTP request.
#[derive(Debug, Clone)]
pub struct ClientSession {
    listener: ListenerName,
    connection: ConnectionIdentity,
    /// The password or token login, if any.
    login: Option<Login>,
    peer: SocketAddr,
    address: IpAddr,
    principal: Principal,
    /// The roles from an OIDC token.
    roles: Arc<[RoleName]>,
    /// See [`WorkOwner::has_stored_login`]. Unlike `login`, this is also known after forwarding.
    has_stored_login: bool,
    via: Option<BrokerId>,
    software: OnceLock<ClientSoftware>,
}

/// The client's software, as the client reports it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientSoftware {
    /// The name, for example `librdkafka`.
    pub name: String,
    /// The version, which can be empty.
    pub version: String,
}

impl ClientSession {
    /// Creates the session of a client that has not authenticated.
    pub fn anonymous(listener: ListenerName, peer: SocketAddr) -> Self {
        Self::connected(listener, peer, ConnectionIdentity::default())
    }

    /// Creates the session of a client that has not logged in on this connection.
    pub fn connected(listener: ListenerName, peer: SocketAddr, connection: ConnectionIdentity) -> Self {
        Self {
            listener,
            connection,
            login: None,
            peer,
            address: peer.ip().to_canonical(),
            principal: Principal::authenticated(PrincipalName::anonymous()),
            roles: Arc::default(),
            has_stored_login: false,
            via: None,
            software: OnceLock::new(),
        }
    }

    /// Returns a session for the user named in the connection's certificate, or `Ok(None)` if the
    /// connection has no certificate.
    pub(crate) fn with_certificate_name(
        &self,
        names: &CertificateNames,
    ) -> Result<Option<Self>, UnmappedName> {
        let Some(subject) = self.connection.certificate.as_deref() else { return Ok(None) };
        let principal = names.principal(subject).ok_or(UnmappedName)?;
        Ok(Some(Self { principal, ..self.clone() }))
    }

    /// Returns the session after a login on the same connection.
    pub fn logged_in(&self, login: Login) -> Self {
        let principal = login.principal().clone();
        let roles = Arc::clone(login.roles());
        Self { principal, roles, has_stored_login: login.is_stored(), login: Some(login), ..self.clone() }
    }

    /// Returns a session for a user whose request was forwarded by `broker`. The connection's
    /// certificate must identify that broker.
    pub fn forwarded_by_node(&self, broker: BrokerId, user: ForwardedUser) -> Self {
        Self { via: Some(broker), ..self.forwarded_by_metadata_node(user) }
    }

    /// Returns a session for a user whose request was forwarded by the metadata node in the
    /// connection's certificate. Quotas and the audit log treat the request as a direct one.
    pub fn forwarded_by_metadata_node(&self, user: ForwardedUser) -> Self {
        Self {
            listener: self.listener.clone(),
            connection: ConnectionIdentity::default(),
            login: None,
            peer: self.peer,
            address: user.address,
            principal: Principal::authenticated(user.principal),
            roles: user.roles.into(),
            has_stored_login: user.has_stored_login,
            via: None,
            software: OnceLock::new(),
        }
    }

    /// Returns a session for a user whose request was forwarded by `broker` on this connection.
    pub fn forwarded_by(&self, broker: ProvenBroker, user: ForwardedUser) -> Self {
        self.forwarded_by_node(broker.id(), user)
    }

    pub fn listener(&self) -> &ListenerName {
        &self.listener
    }

    /// Returns the remote address of the connection.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Returns the address of the client. It differs from [`ClientSession::peer`] if a broker has
    /// forwarded the request.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// Whether the connection uses TLS.
    pub fn is_encrypted(&self) -> bool {
        self.connection.is_encrypted
    }

    /// Whether a client can safely send its password: the connection is encrypted or local to this
    /// machine.
    pub fn is_private(&self) -> bool {
        self.is_encrypted() || self.peer.ip().to_canonical().is_loopback()
    }

    /// Returns the process or role named in the connection's certificate.
    pub fn node(&self) -> Option<CertificateHolder> {
        self.connection.node
    }

    /// Whether the client has a certificate, a password or a token, which can expire or be revoked.
    pub fn has_credential(&self) -> bool {
        self.login.is_some() || self.connection.peer_certificate.is_some()
    }

    pub(crate) fn has_valid_certificate(&self) -> bool {
        self.connection.has_valid_certificate()
    }

    /// Returns the broker that has forwarded the request, if any.
    pub fn via(&self) -> Option<BrokerId> {
        self.via
    }

    /// Returns the login of the client, if it has logged in with a password or a token.
    pub fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// Returns the authenticated user.
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Returns the party that is charged for the client's memory.
    pub fn owner(&self) -> Owner {
        match self.node() {
            Some(_) => Owner::Cluster,
            None => Owner::of_client(self.principal.name(), self.address),
        }
    }

    /// Returns the roles from the user's OIDC token. All other roles are in the metadata.
    pub fn roles(&self) -> &[RoleName] {
        &self.roles
    }

    /// Returns the client software, if it is known.
    pub fn software(&self) -> Option<&ClientSoftware> {
        self.software.get()
    }

    /// Stores the client software. Later calls have no effect.
    pub fn set_software(&self, name: &str, version: &str) {
        let shorten = |text: &str| text.chars().take(SOFTWARE_CHARS_MAX).collect();
        self.software.get_or_init(|| ClientSoftware { name: shorten(name), version: shorten(version) });
    }

    /// Returns the user in the form in which a broker forwards it.
    pub fn to_forwarded_user(&self) -> ForwardedUser {
        let principal = self.principal.name().clone();
        let address = self.address;
        ForwardedUser {
            principal,
            address,
            roles: self.roles.to_vec(),
            has_stored_login: self.has_stored_login,
        }
    }

    /// Returns the owner of the background work that this client sets up. `None` for a node.
    pub fn work_owner(&self) -> Option<WorkOwner> {
        self.node().is_none().then(|| self.to_forwarded_user().into())
    }

    /// Returns a session with the identity of a stored owner, for checks of its permissions.
    pub(crate) fn of_work_owner(owner: &WorkOwner) -> Self {
        Self {
            principal: Principal::authenticated(owner.principal.clone()),
            roles: owner.roles.as_slice().into(),
            ..Self::anonymous(ListenerName::REST, SocketAddr::new(owner.address, 0))
        }
    }
}

/// Formats the client as the author of a change: `User:alice at 10.0.0.7 via broker 101`, or
/// `broker:101` for a broker that acts on its own behalf. With the certificate of its role, a
/// broker is `broker:* at 10.0.0.1`.
impl fmt::Display for ClientSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node().filter(|_| self.login.is_none()) {
            Some(CertificateHolder::Member(ClusterMember::Broker(id))) => return write!(f, "broker:{id}"),
            Some(CertificateHolder::AnyBroker) => return write!(f, "broker:* at {}", self.address),
            _ => {}
        }
        write!(f, "{} at {}", self.principal.name(), self.address)?;
        self.via.map_or(Ok(()), |broker| write!(f, " via broker {broker}"))
    }
}

/// Writes `name/version`, as in the `User-Agent` header.
impl fmt::Display for ClientSoftware {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version.as_str() {
            "" => f.write_str(&self.name),
            version => write!(f, "{}/{version}", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use common::{Audience, BrokerKey, VerifiedProofs};

    use super::*;

    fn session(peer: &str) -> ClientSession {
        ClientSession::anonymous(ListenerName::REST, peer.parse().unwrap())
    }

    #[test]
    fn the_author_is_the_user_behind_a_broker() {
        let direct = session("[::ffff:10.0.0.1]:5000");
        assert_eq!(direct.to_string(), "User:ANONYMOUS at 10.0.0.1");

        let key = BrokerKey::new([1; 32]);
        let id = BrokerId(101);
        let proofs = VerifiedProofs::new(Audience::Controllers);
        let broker = proofs.identify(id, &key.public_key(), &key.prove_to(Audience::Controllers)).unwrap();
        let user = ForwardedUser::parse(br#"10.0.0.7 ["Role:staff"] User:alice"#).unwrap();
        let forwarded = direct.forwarded_by(broker, user.clone());
        assert_eq!(forwarded.to_string(), "User:alice at 10.0.0.7 via broker 101");
        assert_eq!((forwarded.to_forwarded_user(), forwarded.peer()), (user, direct.peer()));
    }

    #[test]
    fn a_broker_is_the_author_of_its_own_changes() {
        let mut broker = session("10.0.0.1:5000");
        broker.connection.node = Some(CertificateHolder::AnyBroker);
        assert_eq!(broker.to_string(), "broker:* at 10.0.0.1");
        broker.connection.node = Some(CertificateHolder::Member(ClusterMember::Broker(BrokerId(101))));
        assert_eq!(broker.to_string(), "broker:101");
        let user = ForwardedUser::parse(b"10.0.0.7 User:alice").unwrap();
        let forwarded = broker.forwarded_by_node(BrokerId(101), user);
        assert_eq!(forwarded.to_string(), "User:alice at 10.0.0.7 via broker 101");
    }

    #[test]
    fn the_client_software_is_stored_once() {
        let client = session("10.0.0.1:5000");
        assert_eq!(client.software(), None);
        client.set_software("librdkafka", &"2".repeat(1_000));
        client.set_software("other", "1");
        let software = client.software().unwrap().to_string();
        assert_eq!(software, format!("librdkafka/{}", "2".repeat(SOFTWARE_CHARS_MAX)));
    }
}

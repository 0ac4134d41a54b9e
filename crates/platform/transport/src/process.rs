//! The TLS settings of this process.
//!
//! A process has one identity, which all its connections use. Like the logger, it is installed once
//! at startup, so it need not be passed to each client. If none is installed, connections are not
//! encrypted.

use std::{
    borrow::Cow,
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use common::{CertificateHolder, CertificateName, ClusterMember, ListenerName};
use settings::services_json::SecurityMode;

use crate::{
    connector::open,
    listener::Socket,
    peer_certificate::PeerCertificate,
    simulation,
    stream::Stream,
    tls::{AcceptError, Tls},
};

static PROCESS: OnceLock<Arc<Tls>> = OnceLock::new();

/// Uses `tls` for all connections of this process from now on. Returns `false` if the process
/// already has TLS settings.
pub fn install(tls: Arc<Tls>) -> bool {
    PROCESS.set(tls).is_ok()
}

/// This process's TLS settings, or `None` if it does not use TLS.
pub fn installed() -> Option<&'static Arc<Tls>> {
    PROCESS.get()
}

/// Returns the URL of a cluster process with the scheme that clients must use. Configuration and
/// metadata contain these URLs with `http://`, even if TLS is required.
pub fn client_url(url: &str) -> Cow<'_, str> {
    url_for(installed().map(|tls| tls.mode()), url)
}

fn url_for(mode: Option<SecurityMode>, url: &str) -> Cow<'_, str> {
    match url.strip_prefix("http://") {
        Some(rest) if mode == Some(SecurityMode::Required) => Cow::Owned(format!("https://{rest}")),
        _ => Cow::Borrowed(url),
    }
}

/// Connects to `host`:`port`.
///
/// # Errors
/// Returns an error if connecting or the TLS handshake fails.
pub async fn connect(host: &str, port: u16) -> io::Result<Stream> {
    match installed().filter(|_| simulation::current_host().is_none()) {
        // Boxed, because the handshake state is large and would inflate every caller's future.
        Some(tls) => Box::pin(tls.connect(host, port)).await,
        None => connect_plain(host, port).await,
    }
}

/// Connects to `host`:`port` without TLS, even if this process uses it within its cluster.
///
/// # Errors
/// Returns an error if connecting fails.
pub async fn connect_plain(host: &str, port: u16) -> io::Result<Stream> {
    if let Some(simulated) = simulation::current_host() {
        return simulated.connect(host, port).await.map(Stream::Simulated);
    }
    open(host, port).await.map(Stream::Plain)
}

/// Whether a peer whose certificate names `peer` could be the cluster member `member`. For a peer
/// without a certificate, this is true only if TLS is not required.
pub fn may_be(peer: Option<&CertificateName>, member: ClusterMember) -> bool {
    installed().is_none_or(|tls| tls.may_be(peer, member))
}

/// Returns the process or role named in a connection's certificate, if it is of this cluster.
pub fn holder(peer: Option<&CertificateName>) -> Option<CertificateHolder> {
    installed()?.holder(peer?)
}

/// Whether a client's certificate has neither expired nor been revoked.
pub fn is_valid(certificate: &PeerCertificate) -> bool {
    installed().is_none_or(|tls| tls.is_valid(certificate))
}

/// Prepares an accepted connection. See [`Tls::accept`]. A process without a certificate, such as
/// the console, accepts only plain connections.
pub async fn accept(socket: Socket, first_byte_timeout: Duration) -> Result<Stream, AcceptError> {
    accept_on(socket, None, first_byte_timeout).await
}

/// Like [`accept`], with the certificate and the other settings of a Kafka listener.
pub async fn accept_on(
    socket: Socket,
    listener: Option<&ListenerName>,
    first_byte_timeout: Duration,
) -> Result<Stream, AcceptError> {
    let socket = match socket {
        Socket::Tcp(socket) => socket,
        Socket::Simulated(stream) => return Ok(Stream::Simulated(stream)),
    };
    match installed() {
        Some(tls) if tls.is_server() => Box::pin(tls.accept_on(socket, listener, first_byte_timeout)).await,
        _ => Ok(Stream::Plain(socket)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_for_clients_begin_with_https_if_tls_is_required() {
        let url = |mode| url_for(mode, "http://node:9091/livez");
        assert_eq!(url(Some(SecurityMode::Required)), "https://node:9091/livez");
        assert_eq!(url(Some(SecurityMode::Optional)), "http://node:9091/livez");
        assert_eq!(url(None), "http://node:9091/livez");
        assert_eq!(url_for(Some(SecurityMode::Required), "https://node:9091"), "https://node:9091");
    }
}

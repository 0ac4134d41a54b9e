//! TCP connections, with or without TLS. All listeners and clients use them.
//!
//! | item | purpose |
//! |---|---|
//! | [`connect`], [`accept`] | open and accept connections with the settings of this process |
//! | [`connect_within`] | limits the time for connecting, apart from name lookups |
//! | [`Stream`] | a connection that is plain or encrypted |
//! | [`Listener`], [`Socket`] | a port of this process, and its accepted connections |
//! | [`Tls`] | the security mode and the certificates of a process |
//! | [`install`] | sets them at the start of a process |
//! | [`log_in_as`] | sets the user name and password of a client |
//! | [`WebConnector`] | connects to servers that are not part of the cluster |
//! | [`simulation`] | replaces the network and the wall clock of a process |

mod buffer_memory;
mod certificates;
mod connector;
mod file_formats;
mod handshake_slots;
mod listener;
mod login;
mod peer_certificate;
mod process;
mod session;
pub mod simulation;
mod statistics;
mod stream;
mod tls;
mod trust;
mod verifiers;
mod web;
mod x509;

pub use buffer_memory::limit_buffer_memory;
pub use certificates::{CA_FILE, CertificateError, CertificateExpiry};
pub use connector::{IDLE_TIMEOUT, connect_within};
pub use file_formats::certificates as parse_certificates;
pub use listener::{Listener, ReservedPort, Socket};
pub use login::{PasswordLogin, UnencryptedLogin, log_in_as, login_at, login_user};
pub use peer_certificate::PeerCertificate;
pub use process::{
    accept, accept_on, client_url, connect, connect_plain, holder, install, installed, is_valid, may_be,
};
pub use session::TlsStream;
pub use statistics::TcpStatistics;
pub use stream::{ReadHalf, Stream, WriteHalf};
pub use tls::{AcceptError, AcceptedConnections, Tls};
pub use web::{WebConnector, system_authorities};

#[cfg(test)]
mod tests;

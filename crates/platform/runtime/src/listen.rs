//! Opens the listeners of servers.

use std::{io, net::SocketAddr};

use thiserror::Error;
use transport::Listener;

/// The reason why a process cannot listen on an address.
#[derive(Debug, Error)]
pub enum BindError {
    #[error("cannot listen on {host}:{port}: the host does not resolve: {source}")]
    Resolve { host: String, port: u16, source: io::Error },
    #[error("cannot listen on {address}: the port is in use by another process or connection")]
    InUse { address: SocketAddr },
    /// The system returned another error.
    #[error("cannot listen on {address}: {source}")]
    Refused { address: SocketAddr, source: io::Error },
}

impl BindError {
    fn no_address(host: &str, port: u16) -> Self {
        let source = io::Error::new(io::ErrorKind::NotFound, "it has no IP address");
        Self::Resolve { host: host.to_owned(), port, source }
    }

    /// Converts an error from binding to or listening on `address`.
    pub fn new(address: SocketAddr, source: io::Error) -> Self {
        if source.kind() == io::ErrorKind::AddrInUse {
            Self::InUse { address }
        } else {
            Self::Refused { address, source }
        }
    }
}

/// Returns the addresses of `host`:`port`, at least one. IPv4 addresses come first, so `localhost`
/// is 127.0.0.1 on every machine.
///
/// # Errors
/// Returns [`BindError::Resolve`].
pub async fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>, BindError> {
    let failed = |source| BindError::Resolve { host: host.to_owned(), port, source };
    let mut addresses: Vec<SocketAddr> =
        tokio::net::lookup_host((host, port)).await.map_err(failed)?.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    if addresses.is_empty() { Err(BindError::no_address(host, port)) } else { Ok(addresses) }
}

/// Listens on the first address of `host`:`port`. Port 0 selects a free port.
/// Both `0.0.0.0` and `::` mean all addresses of IPv4 and IPv6.
pub async fn bind(host: &str, port: u16) -> Result<Listener, BindError> {
    let addresses = resolve(host, port).await?;
    let address = *addresses.first().ok_or_else(|| BindError::no_address(host, port))?;
    Listener::bind(address).map_err(|source| BindError::new(address, source))
}

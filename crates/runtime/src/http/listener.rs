//! Opens a listener and accepts connections.

use std::{io, net::SocketAddr, sync::Arc};

use axum::{Router, extract::DefaultBodyLimit};
use thiserror::Error;
use tokio::sync::Semaphore;
use transport::{Listener, Socket};

use super::{HttpLimits, KnownHosts, connection, connection::Service};
use crate::{
    accept::accept_connections,
    tasks::{TaskKind, Tasks},
};

/// The response sent when the connection limit has been reached.
const OVERLOADED: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// The reason why a process cannot listen on an address.
#[derive(Debug, Error)]
pub enum BindError {
    /// The host name cannot be resolved.
    #[error("cannot listen on {host}:{port}: the host does not resolve: {source}")]
    Resolve {
        /// The host.
        host: String,
        /// The port.
        port: u16,
        /// The operating system error.
        source: io::Error,
    },
    /// Another process uses the port.
    #[error("cannot listen on {address}: the port is in use by another process or connection")]
    InUse {
        /// The address.
        address: SocketAddr,
    },
    /// The system returned another error.
    #[error("cannot listen on {address}: {source}")]
    Refused {
        /// The address.
        address: SocketAddr,
        /// The operating system error.
        source: io::Error,
    },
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
///
/// # Errors
/// Returns [`BindError`].
pub async fn bind(host: &str, port: u16) -> Result<Listener, BindError> {
    let addresses = resolve(host, port).await?;
    let address = *addresses.first().ok_or_else(|| BindError::no_address(host, port))?;
    Listener::bind(address).await.map_err(|source| BindError::new(address, source))
}

/// Serves `router` on `listener` in tasks of `tasks`. At shutdown, the listener closes immediately,
/// and each connection closes after its current request.
///
/// Each request has the extension `Arc<ClientSession>`. Requests from web pages of other sites are
/// rejected; `hosts` contains the names of this server.
pub fn serve(tasks: &Tasks, listener: Listener, router: Router, limits: HttpLimits, hosts: KnownHosts) {
    let router = router.layer(DefaultBodyLimit::max(limits.body_bytes_max));
    let service = Service { router, hosts };
    let connections = tasks.clone();
    tasks.spawn(TaskKind::Listener, "http.listener", move |stop| async move {
        let acceptor = Acceptor {
            slots: Arc::new(Semaphore::new(limits.connections_max.min(Semaphore::MAX_PERMITS))),
            tasks: connections,
            service,
            limits,
        };
        let start = |socket, peer| acceptor.start(socket, peer);
        accept_connections(listener, &stop, "http.refused", start).await;
    });
}

struct Acceptor {
    slots: Arc<Semaphore>,
    tasks: Tasks,
    service: Service,
    limits: HttpLimits,
}

impl Acceptor {
    fn start(&self, socket: Socket, peer: SocketAddr) -> Result<(), String> {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            // Best effort: do not wait if the socket buffer is full.
            let _ = socket.try_write(OVERLOADED);
            return Err(format!(
                "rejecting connections: the limit of {} open connections has been reached",
                self.limits.connections_max
            ));
        };
        // Send small responses immediately, without waiting for earlier acknowledgements. If the
        // socket is already closed, this fails and the next read ends the connection.
        let _ = socket.set_nodelay();
        let (service, limits) = (self.service.clone(), self.limits);
        self.tasks.spawn(TaskKind::Connection, "http.connection", move |stop| async move {
            connection::serve(socket, peer, service, limits, stop).await;
            drop(slot);
        });
        Ok(())
    }
}

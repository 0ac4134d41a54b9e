//! Opens a listener and accepts connections.

use std::{io, net::SocketAddr};

use axum::{Router, extract::DefaultBodyLimit};
use thiserror::Error;
use transport::Listener;

use super::{
    HttpLimits, KnownHosts, connection, connection::Service, limits::CONNECTION_BYTES,
    responses::ResponseMemory,
};
use crate::{
    accept::accept_connections,
    budget::PoolCollector,
    connections::{ConnectionLimits, ConnectionPool, ConnectionSlot},
    tasks::{TaskKind, Tasks},
};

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

/// Starts an [`HttpServer`] whose pools have no metrics.
pub fn serve(tasks: &Tasks, listener: Listener, router: Router, limits: HttpLimits, hosts: KnownHosts) {
    HttpServer::new(limits).serve(tasks, listener, router, hosts);
}

/// An HTTP server that has not started yet.
#[derive(Debug)]
pub struct HttpServer {
    limits: HttpLimits,
    connections: ConnectionPool,
    responses: ResponseMemory,
}

impl HttpServer {
    /// Creates a server with empty pools.
    pub fn new(limits: HttpLimits) -> Self {
        let responses = ResponseMemory::new(limits.unsent_bytes_max);
        Self { limits, connections: ConnectionPool::default(), responses }
    }

    /// Adds the pools of connections and of responses to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let (connections, connections_max) = (self.connections.clone(), self.limits.connections_max);
        pools.add("http_connections", move || connections.usage(connections_max, CONNECTION_BYTES));
        let responses = self.responses.clone();
        pools.add("http_responses", move || responses.usage());
    }

    /// Serves `router` on `listener` in tasks of `tasks`. At shutdown, the listener closes
    /// immediately, and each connection closes after its current request.
    ///
    /// Each request has the extension `Arc<ClientSession>`. Requests from web pages of other sites
    /// are rejected; `hosts` contains the names of this server.
    pub fn serve(self, tasks: &Tasks, listener: Listener, router: Router, hosts: KnownHosts) {
        let Self { limits, connections, responses } = self;
        let router = router.layer(DefaultBodyLimit::max(limits.body_bytes_max));
        let (service, connection_tasks) = (Service { router, hosts, responses }, tasks.clone());
        let start = move |socket, peer, slot: ConnectionSlot| {
            let service = service.clone();
            connection_tasks.spawn(TaskKind::Connection, "http.connection", move |stop| {
                slot.serve(Box::pin(connection::serve(socket, peer, service, limits, stop)))
            });
        };
        let counts = ConnectionLimits { total: limits.connections_max, per_address: usize::MAX };
        tasks.spawn(TaskKind::Listener, "http.listener", move |stop| async move {
            accept_connections(listener, &stop, "http.refused", &connections, || counts, start).await;
        });
    }
}

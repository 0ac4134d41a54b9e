//! Accepts Kafka connections.
//!
//! The broker binds its ports when it starts, but they refuse connections until the metadata lists
//! this broker. Before that, the broker could not name a controller or any broker in a response.
//! librdkafka does not retry after such a response: its administrative requests then wait for
//! minutes.

use std::{io, net::SocketAddr, sync::Arc};

use common::{Broker, ListenerName};
use futures_util::future::join_all;
use metadata_core::State;
use runtime::{TaskKind, Tasks, accept_connections, connections::ConnectionSlot, listen::BindError};
use transport::{Listener, ReservedPort, Socket};

use super::{
    Server,
    api::{self, shared::topics::is_listed},
    connection,
    dispatch::Handlers,
};

/// The maximum number of connections waiting to be accepted, per address.
const BACKLOG: u32 = 1024;

/// A Kafka listener with bound ports, which refuse connections until [`serve`] listens on them.
#[derive(Debug)]
pub struct BoundListener {
    name: ListenerName,
    port: u16,
    ports: Vec<ReservedPort>,
}

impl BoundListener {
    pub fn port(&self) -> u16 {
        self.port
    }
}

/// Binds `host`:`port` on every address of the host, because some clients use `::1` for
/// `localhost`. Port 0 selects a free port, the same for all addresses.
///
/// # Errors
/// Returns a [`BindError`] if the first address cannot be used.
pub async fn bind(name: ListenerName, host: &str, port: u16) -> Result<BoundListener, BindError> {
    let ports = bind_all(host, port).await?;
    let bound = ports.first().and_then(|reserved| reserved.local_addr().ok());
    Ok(BoundListener { name, port: bound.map_or(port, |address| address.port()), ports })
}

async fn bind_all(host: &str, port: u16) -> Result<Vec<ReservedPort>, BindError> {
    let mut ports: Vec<ReservedPort> = Vec::new();
    let mut bound: Vec<SocketAddr> = Vec::new();
    for address in runtime::listen::resolve(host, port).await? {
        let address = SocketAddr::new(address.ip(), bound.first().map_or(port, SocketAddr::port));
        if bound.contains(&address) {
            continue;
        }
        match bind_address(address) {
            Ok((reserved, address)) => {
                ports.push(reserved);
                bound.push(address);
            }
            Err(source) if ports.is_empty() => return Err(BindError::new(address, source)),
            // The host name may have an address that this machine does not have, often `::1`.
            Err(error) => {
                tracing::debug!(event = "kafka.bind", %address, %error, "cannot listen on this address");
            }
        }
    }
    Ok(ports)
}

fn bind_address(address: SocketAddr) -> io::Result<(ReservedPort, SocketAddr)> {
    let reserved = ReservedPort::bind(address)?;
    let bound = reserved.local_addr()?;
    Ok((reserved, bound))
}

/// Starts a task for each listener. Each task accepts clients as soon as the metadata lists the
/// listener for this broker, and stops at shutdown. The first listener is the inter-broker
/// listener.
///
/// Inline, so that the cold caller compiles the handlers for administration.
#[inline]
pub fn serve(tasks: &Tasks, listeners: Vec<BoundListener>, server: &Arc<Server>) {
    if listeners.is_empty() {
        server.set_open();
    }

    for listener in listeners {
        serve_listener(tasks, listener, Arc::clone(server), api::handler);
    }
}

fn serve_listener(tasks: &Tasks, listener: BoundListener, server: Arc<Server>, handlers: Handlers) {
    let connections = tasks.clone();
    let BoundListener { name, port, ports } = listener;
    tasks.spawn(TaskKind::Listener, "kafka.listener", move |stop| async move {
        let broker_id = server.settings.broker_id;
        let is_registered = |state: &State| {
            let has_name = |broker: &Broker| broker.listeners.iter().any(|listener| listener.name == name);
            is_listed(state, broker_id, &name) && state.broker(broker_id).is_some_and(has_name)
        };
        let registered = server.image.wait_for(|state| is_registered(state).then_some(()));
        if stop.or(registered).await.is_none() {
            return Ok(());
        }
        let listeners = listen(ports)?;
        server.listener_opened();
        tracing::info!(event = "kafka.listening", listener = %name, port, "accepting Kafka clients");
        let acceptors = listeners.into_iter().map(|listener| {
            let acceptor = Acceptor {
                tasks: connections.clone(),
                name: name.clone(),
                server: Arc::clone(&server),
                handlers,
            };
            let start = move |socket, peer, slot| acceptor.start(socket, peer, slot);
            let limits = || server.connection_limits();
            accept_connections(listener, &stop, "kafka.refused", &server.connections, limits, start)
        });
        join_all(acceptors).await;
        Ok::<_, BindError>(())
    });
}

/// Listens on all ports. Fails if it cannot listen on the first one, which can happen because
/// another process may have bound the same port and listened first.
fn listen(ports: Vec<ReservedPort>) -> Result<Vec<Listener>, BindError> {
    let mut listeners = Vec::with_capacity(ports.len());
    for reserved in ports {
        let address = reserved.local_addr().unwrap_or_else(|_| SocketAddr::from(([0, 0, 0, 0], 0)));
        match reserved.listen(BACKLOG) {
            Ok(listener) => listeners.push(listener),
            Err(source) if listeners.is_empty() => return Err(BindError::new(address, source)),
            Err(error) => {
                tracing::warn!(event = "kafka.bind", %address, %error, "cannot listen on this address");
            }
        }
    }
    Ok(listeners)
}

struct Acceptor {
    tasks: Tasks,
    name: ListenerName,
    server: Arc<Server>,
    handlers: Handlers,
}

impl Acceptor {
    fn start(&self, socket: Socket, peer: SocketAddr, slot: ConnectionSlot) {
        let server = Arc::clone(&self.server);
        let name = self.name.clone();
        let handlers = self.handlers;
        self.tasks.spawn(TaskKind::Connection, "kafka.connection", move |stop| {
            // Boxed, because the wrapping futures would otherwise each reserve space for this one,
            // and most connections are idle.
            slot.serve(Box::pin(connection::serve(socket, name, peer, server, handlers, stop)))
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn bound_port_refuses_connections_and_allows_one_listener() {
        let bind = |port| bind(ListenerName::PLAINTEXT, "127.0.0.1", port);
        let reserved = bind(0).await.unwrap();
        let port = reserved.port();
        assert!(TcpStream::connect(("127.0.0.1", port)).await.is_err());
        // Another process that starts at the same time can bind it, too.
        let second = bind(port).await.unwrap();
        let _listeners = listen(reserved.ports).unwrap();
        assert!(TcpStream::connect(("127.0.0.1", port)).await.is_ok());
        assert!(matches!(listen(second.ports), Err(BindError::InUse { .. })));
        assert!(matches!(bind(port).await, Err(BindError::InUse { .. })));
    }
}

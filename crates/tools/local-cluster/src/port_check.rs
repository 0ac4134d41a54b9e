//! Checks that the processes of a cluster can listen on their ports.

use std::{
    io,
    net::{TcpListener, ToSocketAddrs as _},
    time::Duration,
};

use common::Endpoint;
use settings::services_json::ClusterConfig;
use thiserror::Error;

use crate::{
    Role,
    process_search::{find_server, has_listener},
    wait_for,
};

/// How long to wait for connections to release a port. Linux keeps the port reserved for 60 s after
/// a connection closes.
const CONNECTION_DEADLINE: Duration = Duration::from_secs(65);

/// The usual port of schema registries, and the REST port of the first broker.
const SCHEMA_REGISTRY_PORT: u16 = 8081;

/// The reason why no process can listen on an address.
#[derive(Debug, Error)]
pub enum ListenError {
    #[error("the host does not resolve: {0}")]
    Host(io::Error),
    /// Another process listens on the port. The text is empty or names the process id.
    #[error("the port is in use by another process{0}")]
    Process(String),
    /// An outgoing connection is using the port, or used it less than a minute ago.
    #[error("the port is in use by an outgoing connection, or was until a minute ago")]
    Connection,
    /// Any other error.
    #[error("{0}")]
    System(io::Error),
}

/// An address of a process in the cluster.
struct ListenAddress {
    name: String,
    host: String,
    port: u16,
}

/// Returns a message for each address that cannot be used. Waits if the ports are held only by
/// outgoing connections.
pub async fn find_unusable(config: &ClusterConfig, report_wait: impl FnOnce(String)) -> Vec<String> {
    let addresses = listen_addresses(config);
    let errors = find_errors(&addresses);
    let only_connections = errors.iter().all(|(_, error)| matches!(error, ListenError::Connection));
    if errors.is_empty() || !only_connections {
        return describe(&errors);
    }
    report_wait(format!(
        "Waiting for up to {} s:\n     {}",
        CONNECTION_DEADLINE.as_secs(),
        describe(&errors).join("\n     ")
    ));
    let free = wait_for("all ports are free", CONNECTION_DEADLINE, async || {
        let errors = describe(&find_errors(&addresses));
        if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
    });
    match free.await {
        Ok(()) => Vec::new(),
        Err(_) => describe(&find_errors(&addresses)),
    }
}

fn listen_addresses(config: &ClusterConfig) -> Vec<ListenAddress> {
    let nodes = config.metadata_nodes.iter().map(|node| ListenAddress {
        name: format!("metadata-{}", node.id),
        host: node.host.clone(),
        port: node.port,
    });
    let brokers = config.brokers.iter().flat_map(|broker| {
        let name = format!("broker-{}", broker.id);
        let kafka_name = format!("{name} (Kafka)");
        let rest = ListenAddress { name, host: broker.host.clone(), port: broker.port };
        let kafka = broker.kafka_listeners().into_iter().map(move |listener| ListenAddress {
            name: kafka_name.clone(),
            host: listener.host,
            port: listener.port,
        });
        std::iter::once(rest).chain(kafka)
    });
    nodes.chain(brokers).collect()
}

/// Whether all processes can listen on their ports.
pub fn are_free(config: &ClusterConfig) -> bool {
    find_errors(&listen_addresses(config)).is_empty()
}

fn find_errors(addresses: &[ListenAddress]) -> Vec<(&ListenAddress, ListenError)> {
    let errors = addresses.iter().filter_map(|it| Some((it, listen_error(&it.host, it.port)?)));
    errors.collect()
}

fn describe(errors: &[(&ListenAddress, ListenError)]) -> Vec<String> {
    let messages = errors.iter().map(|(address, error)| {
        let endpoint = Endpoint::new(&address.host, address.port);
        let is_registry = address.port == SCHEMA_REGISTRY_PORT && matches!(error, ListenError::Process(_));
        let hint = if is_registry {
            "; this is probably another schema registry, which the brokers replace"
        } else {
            ""
        };
        format!("{} cannot listen on {endpoint}: {error}{hint}", address.name)
    });
    messages.collect()
}

/// Returns the reason why no process can listen on this address.
pub fn listen_error(host: &str, port: u16) -> Option<ListenError> {
    let address = match (host, port).to_socket_addrs() {
        Ok(addresses) => addresses.min_by_key(std::net::SocketAddr::is_ipv6)?,
        Err(error) => return Some(ListenError::Host(error)),
    };
    match TcpListener::bind(address) {
        Ok(_) => None,
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Some(match has_listener(port) {
            Some(false) => ListenError::Connection,
            _ => {
                let server =
                    [Role::Metadata, Role::Broker].into_iter().find_map(|role| find_server(port, role));
                ListenError::Process(server.map(|pid| format!(" (pid {pid})")).unwrap_or_default())
            }
        }),
        Err(error) => Some(ListenError::System(error)),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn a_server_on_8081_is_probably_a_schema_registry() {
        let has_hint = |port| {
            let address = ListenAddress { name: "broker-101".to_owned(), host: "localhost".to_owned(), port };
            describe(&[(&address, ListenError::Process(String::new()))])[0].contains("schema registry")
        };
        assert!(has_hint(8081) && !has_hint(8082));
    }

    #[test]
    fn a_port_of_a_connection_differs_from_one_of_a_server() {
        let server = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let address = server.local_addr().unwrap();
        let in_use = listen_error("127.0.0.1", address.port());
        assert!(matches!(in_use, Some(ListenError::Process(_))), "{in_use:?}");
        let client = TcpStream::connect(address).unwrap();
        let in_use = listen_error("127.0.0.1", client.local_addr().unwrap().port());
        assert!(matches!(in_use, Some(ListenError::Connection)), "{in_use:?}");
    }
}

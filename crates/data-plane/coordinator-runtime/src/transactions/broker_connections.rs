//! Connections to other brokers. A connection is reused once its response has arrived.

use std::{collections::BTreeMap, sync::Arc};

use cluster_link::image::SharedImage;
use common::BrokerId;
use kafka_client::{Address, Connection, ConnectionOptions, RequestError};
use kafka_wire::Request;

/// One task's connections to other brokers. Each in-flight request uses its own connection.
pub(super) struct BrokerConnections {
    image: SharedImage,
    options: ConnectionOptions,
    /// Connections without a request in flight.
    idle: BTreeMap<BrokerId, Vec<Connection>>,
}

/// A connection for one request. If no idle connection was available, it is opened when the request
/// is sent.
pub(super) struct RequestConnection {
    broker: BrokerId,
    idle: Option<Connection>,
    image: SharedImage,
    options: ConnectionOptions,
}

impl BrokerConnections {
    pub(super) fn new(image: SharedImage, options: ConnectionOptions) -> Self {
        Self { image, options, idle: BTreeMap::new() }
    }

    /// Takes an idle connection to a broker, or prepares a new one.
    pub(super) fn take(&mut self, broker: BrokerId) -> RequestConnection {
        let idle = self.idle.get_mut(&broker).and_then(Vec::pop);
        let idle = idle.filter(|connection| !connection.is_closed());
        RequestConnection { broker, idle, image: Arc::clone(&self.image), options: self.options.clone() }
    }

    /// Keeps a connection for the next request.
    pub(super) fn put_back(&mut self, broker: BrokerId, connection: Connection) {
        self.idle.entry(broker).or_default().push(connection);
    }
}

impl RequestConnection {
    /// Sends a request. Returns the response with the connection, or `None` after an error.
    pub(super) async fn call<R: Request>(self, request: &R) -> Option<(Connection, R::Response)> {
        let Self { broker, idle, image, options } = self;
        let log = move |error: &RequestError| {
            tracing::debug!(event = "coordinator.no_response", %broker, "no response from a broker: {error}");
        };
        let connection = match idle {
            Some(connection) => connection,
            None => {
                let address = Address::from(image.kafka_address_of(broker)?);
                Connection::open(&address, &options).await.inspect_err(log).ok()?
            }
        };
        let response = connection.call(request).await.inspect_err(log).ok()?;
        Some((connection, response))
    }
}

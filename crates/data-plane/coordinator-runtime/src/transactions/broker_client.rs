//! Requests of transactions to other brokers.

use common::BrokerId;
use kafka_client::{BrokerConnections, ConnectionOptions};
use kafka_wire::Request;
use metadata_cache::image::SharedImage;

#[derive(Clone)]
pub(super) struct BrokerClient {
    image: SharedImage,
    connections: BrokerConnections,
}

impl BrokerClient {
    pub(super) fn new(image: SharedImage, options: ConnectionOptions) -> Self {
        Self { image, connections: BrokerConnections::new(options) }
    }

    /// Returns `None` after an error. Each request has its own connection, because it waits for
    /// replication.
    pub(super) async fn call<R: Request>(&self, broker: BrokerId, request: &R) -> Option<R::Response> {
        let address = self.image.kafka_address_of(broker)?.into();
        let response = self.connections.call_alone(broker, &address, request).await;
        if let Err(error) = &response {
            tracing::debug!(event = "coordinator.no_response", %broker, "no response from a broker: {error}");
        }
        response.ok()
    }
}

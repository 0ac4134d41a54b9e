//! Accepts connections.

use std::sync::Arc;

use axum::{Router, extract::DefaultBodyLimit};
use common::Endpoint;
use runtime::{
    accept_connections,
    budget::PoolCollector,
    connections::{ConnectionLimits, ConnectionPool, ConnectionSlot},
    tasks::{TaskKind, Tasks},
};
use transport::Listener;

use super::{
    HttpLimits, KnownHosts,
    connection::{self, Service},
    kafka_clients::KafkaClientWarning,
    limits::CONNECTION_BYTES,
    responses::ResponseMemory,
};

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
    kafka_clients: KafkaClientWarning,
    has_schema_registry: bool,
}

impl HttpServer {
    /// Creates a server with empty pools.
    pub fn new(limits: HttpLimits) -> Self {
        let responses = ResponseMemory::new(limits.unsent_bytes_max);
        Self {
            limits,
            connections: ConnectionPool::default(),
            responses,
            kafka_clients: KafkaClientWarning::default(),
            has_schema_registry: false,
        }
    }

    /// Applies the conventions of the schema registry to its paths, including the form of errors.
    #[must_use]
    pub fn with_schema_registry(self) -> Self {
        Self { has_schema_registry: true, ..self }
    }

    /// Sets the source of the addresses that the log names if a Kafka client connects by mistake.
    #[must_use]
    pub fn with_kafka_addresses(
        mut self,
        addresses: impl Fn() -> Vec<Endpoint> + Send + Sync + 'static,
    ) -> Self {
        self.kafka_clients.addresses = Box::new(addresses);
        self
    }

    /// Adds the pools of connections and of responses to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let connections = self.connections.clone();
        let connections_max = self.limits.connections_max;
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
        let Self { limits, connections, responses, mut kafka_clients, has_schema_registry } = self;
        kafka_clients.port = listener.local_addr().map_or(0, |address| address.port());
        let router = router.layer(DefaultBodyLimit::max(limits.body_bytes_max));
        let service = Service { router, hosts, responses, has_schema_registry };
        let kafka_clients = Arc::new(kafka_clients);
        let connection_tasks = tasks.clone();
        let start = move |socket, peer, slot: ConnectionSlot| {
            let service = service.clone();
            let kafka_clients = Arc::clone(&kafka_clients);
            connection_tasks.spawn(TaskKind::Connection, "http.connection", move |stop| {
                slot.serve(Box::pin(connection::serve(socket, peer, service, kafka_clients, limits, stop)))
            });
        };
        let counts = ConnectionLimits { total: limits.connections_max, per_address: usize::MAX };
        tasks.spawn(TaskKind::Listener, "http.listener", move |stop| async move {
            accept_connections(listener, &stop, "http.refused", &connections, || counts, start).await;
        });
    }
}

//! State that all connections share.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use auth::{Authorizer, ClientSession, QuotaLimiter};
use common::{BrokerId, BrokerProof, ClusterId, ListenerName, SecurityProtocol};
use coordinator_runtime::{Groups, TransactionVerifier, Transactions};
use metadata_cache::{
    broker_config::LiveConfig, controller_handle::ControllerHandle, image::SharedImage,
    producer_ids::ProducerIds,
};
use metadata_client::{Call, CallError, ControllerDiscovery, HttpClient, MetadataClient};
use record_service::ClientActivity;
use replica_manager::{Partitions, RecordValidator};
use runtime::{
    budget::{Budget, LongWork, PoolCollector},
    connections::{ConnectionLimits, ConnectionPool},
    metrics::Scrape,
};
use serde::de::DeserializeOwned;
use settings::{
    broker_config,
    services_json::{ListenerEntry, SecurityConfig},
};
use shares::ShareManager;

use super::{
    fetch_sessions::FetchSessions,
    followers::FollowerCheck,
    limits::{CONNECTION_BYTES, KafkaLimits},
    memory::ServerMemory,
    metrics::KafkaMetrics,
};

/// Configuration of the Kafka server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaSettings {
    pub broker_id: BrokerId,
    pub cluster_id: ClusterId,
    /// Number of brokers in `services.json`.
    pub configured_brokers: usize,
    /// The resource limits that the broker was started with.
    pub limits: KafkaLimits,
    /// The maximum number of connections that the process's file descriptor limit allows. It
    /// applies even if `max.connections` is higher.
    pub open_connections_max: usize,
    /// Permissions, and the mapping from certificates to user names.
    pub security: SecurityConfig,
    pub listeners: Vec<ListenerEntry>,
    /// Whether `dmq dev` runs this broker. Short long polls then end early, and each new topic gets
    /// one replica.
    pub is_dev_cluster: bool,
}

/// The services of a broker that the API handlers call. The REST API uses the same ones.
#[derive(Debug, Clone)]
pub struct Services {
    pub link: ControllerHandle,
    pub metadata: MetadataClient,
    pub partitions: Partitions,
    pub producer_ids: ProducerIds,
    pub groups: Groups,
    pub transactions: Transactions,
    pub verifier: TransactionVerifier,
    pub shares: Arc<ShareManager>,
    pub authorizer: Arc<Authorizer>,
    pub quotas: Arc<QuotaLimiter>,
    pub activity: Arc<ClientActivity>,
    /// The memory of responses that have not been sent yet.
    pub responses: Budget,
    pub long_work: Arc<LongWork>,
}

/// The Kafka server, with the services that its API handlers use.
#[derive(Debug)]
pub struct Server {
    pub(super) settings: KafkaSettings,
    /// Current broker settings.
    pub(super) config: LiveConfig,
    /// The resource limits that the broker was started with.
    pub(super) limits: KafkaLimits,
    pub(super) image: SharedImage,
    pub(super) partitions: Partitions,
    /// Forwards clients' changes to the controller; see [`Server::call_controller`].
    metadata: MetadataClient,
    /// Proves to controllers that a request comes from this broker.
    controller_proof: BrokerProof,
    pub(super) producer_ids: ProducerIds,
    pub(super) groups: Groups,
    pub(super) transactions: Transactions,
    pub(super) verifier: TransactionVerifier,
    pub(super) shares: Arc<ShareManager>,
    pub(super) activity: Arc<ClientActivity>,
    pub(super) metrics: KafkaMetrics,
    pub(super) connections: ConnectionPool,
    pub(super) fetch_sessions: FetchSessions,
    pub(super) followers: FollowerCheck,
    pub(super) memory: ServerMemory,
    pub(super) http_client_warnings: runtime::WarningLimit,
    pub(super) validator: Box<dyn RecordValidator>,
    pub(super) invalid_record_warnings: runtime::WarningLimit,
    pub(super) rejected_record_warnings: runtime::WarningLimit,
    /// Identifies users and checks their permissions. The REST API uses it, too.
    authorizer: Arc<Authorizer>,
    /// Limits clients to their quotas. The REST API uses it, too.
    quotas: Arc<QuotaLimiter>,
    /// The number of listeners that accept clients.
    open_listeners: AtomicUsize,
}

fn connection_limits(config: &LiveConfig, possible: usize) -> ConnectionLimits {
    ConnectionLimits {
        total: config.get(broker_config::MAX_CONNECTIONS).min(possible),
        per_address: config.get(broker_config::MAX_CONNECTIONS_PER_IP),
    }
}

impl Server {
    /// Creates a server without connections.
    ///
    /// Inline, so that the cold caller compiles it.
    #[inline]
    pub fn new(settings: KafkaSettings, services: Services, validator: Box<dyn RecordValidator>) -> Self {
        let limits = settings.limits;
        let config = services.partitions.services().config().clone();
        let image = Arc::clone(config.image());
        Self {
            authorizer: services.authorizer,
            quotas: services.quotas,
            controller_proof: services.link.controller_proof(),
            followers: FollowerCheck::new(settings.broker_id, Arc::clone(&image), services.link),
            settings,
            config,
            limits,
            metrics: KafkaMetrics::new(&image),
            image,
            partitions: services.partitions,
            metadata: services.metadata,
            producer_ids: services.producer_ids,
            groups: services.groups,
            transactions: services.transactions,
            verifier: services.verifier,
            shares: services.shares,
            connections: services.activity.pool.clone(),
            activity: services.activity,
            fetch_sessions: FetchSessions::new(limits.fetch_sessions_max, limits.fetch_session_eviction),
            memory: ServerMemory::new(&limits, services.responses, services.long_work),
            http_client_warnings: runtime::WarningLimit::default(),
            validator,
            invalid_record_warnings: runtime::WarningLimit::default(),
            rejected_record_warnings: runtime::WarningLimit::default(),
            open_listeners: AtomicUsize::new(0),
        }
    }

    /// Returns the object that identifies users and checks their permissions.
    pub(super) fn authorizer(&self) -> &Arc<Authorizer> {
        &self.authorizer
    }

    /// Returns the object that limits clients to their quotas.
    pub(super) fn quotas(&self) -> &QuotaLimiter {
        &self.quotas
    }

    pub(super) fn protocol(&self, listener: &ListenerName) -> SecurityProtocol {
        let known = self.settings.listeners.iter().find(|known| known.name == *listener);
        known.map_or_else(SecurityProtocol::default, |known| known.protocol)
    }

    pub(super) fn has_tls_proxy(&self, listener: &ListenerName) -> bool {
        self.settings.listeners.iter().any(|known| known.name == *listener && known.tls_ends_at_proxy)
    }

    pub fn write_metrics(&self, scrape: &mut Scrape) {
        self.metrics.write_metrics(scrape);
        self.fetch_sessions.write_metrics(scrape);
    }

    /// Adds the pools that Kafka clients use.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let connections = self.connections.clone();
        let config = self.config.clone();
        let possible = self.connections_possible();
        let usage = move || connections.usage(connection_limits(&config, possible).total, CONNECTION_BYTES);
        pools.add("kafka_connections", usage);
        self.fetch_sessions.report_pools(pools);
        self.memory.report_pools(pools);
    }

    /// Records that a listener accepts clients. The server is open once all of this broker's
    /// registered listeners do.
    pub(super) fn listener_opened(&self) {
        let open = self.open_listeners.fetch_add(1, Ordering::AcqRel) + 1;
        let registered = self
            .image
            .read(|state| state.broker(self.settings.broker_id).map_or(0, |broker| broker.listeners.len()));
        if open >= registered {
            self.set_open();
        }
    }

    /// Sends a call to the metadata nodes on behalf of the user of `session`, who is recorded as
    /// the author of the change.
    pub(super) async fn call_controller<T: DeserializeOwned>(
        &self,
        session: &ClientSession,
        call: Call<T>,
    ) -> Result<T, CallError> {
        let call = call.sent_by(self.controller_proof).on_behalf_of(session.to_forwarded_user());
        self.metadata.call(&call).await
    }

    /// Returns the HTTP client for reads from the controller.
    pub(super) fn http(&self) -> &HttpClient {
        self.metadata.http()
    }

    /// Returns the discovery client that finds the controller.
    pub(super) fn discovery(&self) -> &ControllerDiscovery {
        self.metadata.discovery()
    }

    pub(super) fn set_open(&self) {
        self.activity.is_open.store(true, Ordering::Release);
    }

    pub(super) fn connection_limits(&self) -> ConnectionLimits {
        connection_limits(&self.config, self.connections_possible())
    }

    /// Returns the number of connections that file descriptors and memory allow.
    fn connections_possible(&self) -> usize {
        self.settings.open_connections_max.min(self.limits.connections_max)
    }
}

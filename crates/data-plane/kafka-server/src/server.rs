//! State that all connections share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use cluster_link::{
    broker_config::LiveConfig, controller_link::ControllerLink, image::SharedImage, producer_ids::ProducerIds,
};
use common::{BrokerId, BrokerProof, ClusterId, ListenerName, Offset, SecurityProtocol, TopicId};
use coordinator_runtime::{Groups, ShareGroupStates, ShareStateClient, TransactionVerifier, Transactions};
use metadata_client::{Call, CallError, ControllerDiscovery, HttpClient, MetadataClient};
use prometheus_client::registry::Registry;
use replica_manager::partition::{Partition, PartitionError, Partitions};
use runtime::{
    AccessRules, Authorizer, ClientSession, QuotaLimiter, StartError, Tasks,
    budget::{Budget, LongWork, PoolCollector},
    connections::{ConnectionLimits, ConnectionPool},
};
use serde::de::DeserializeOwned;
use settings::{
    broker_config,
    services_json::{AuthorizationMode, ListenerEntry, SecurityConfig},
};

use super::{
    InheritedDenials,
    clients::{ClientConnections, ClientIdentity, OpenConnections},
    fetch_sessions::FetchSessions,
    followers::FollowerCheck,
    limits::{CONNECTION_BYTES, KafkaLimits},
    memory::ServerMemory,
    metrics::KafkaMetrics,
    share_groups::{
        DeadLetterTopics, GroupPartitions, OwnerRules, ShareGroupCollector, ShareGroups, ShareServices,
    },
    traces::{BatchTrace, RecentBatches, Traces},
};

/// Configuration of the Kafka server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaSettings {
    /// ID of this broker.
    pub broker_id: BrokerId,
    /// ID of the cluster.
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
    /// The listeners.
    pub listeners: Vec<ListenerEntry>,
}

/// The coordinators on this broker.
#[derive(Debug)]
pub struct Coordinators {
    /// Consumer groups.
    pub groups: Groups,
    /// Transactions.
    pub transactions: Transactions,
    /// Verifies transactions with coordinators on any broker.
    pub verifier: TransactionVerifier,
    /// The states of share groups on this broker.
    pub share_states: ShareGroupStates,
    /// A client for share group states on any broker.
    pub share_client: ShareStateClient,
    /// Used to spawn one task per share partition.
    pub tasks: Tasks,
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
    inherited_denials: InheritedDenials,
    pub(super) producer_ids: ProducerIds,
    pub(super) groups: Groups,
    pub(super) transactions: Transactions,
    pub(super) verifier: TransactionVerifier,
    pub(super) share_states: ShareGroupStates,
    pub(super) share_client: ShareStateClient,
    pub(super) share_groups: Arc<ShareGroups>,
    pub(super) metrics: KafkaMetrics,
    pub(super) open_connections: OpenConnections,
    /// The clients that wrote the latest batches.
    pub(super) traces: Traces,
    pub(super) connections: ConnectionPool,
    pub(super) fetch_sessions: FetchSessions,
    pub(super) followers: FollowerCheck,
    pub(super) memory: ServerMemory,
    /// Identifies users and checks their permissions. The REST API uses it, too.
    authorizer: Arc<Authorizer>,
    /// Limits clients to their quotas. The REST API uses it, too.
    quotas: Arc<QuotaLimiter>,
    /// The number of listeners that accept clients.
    open_listeners: AtomicUsize,
    /// Whether clients can connect.
    is_open: AtomicBool,
}

fn connection_limits(config: &LiveConfig, possible: usize) -> ConnectionLimits {
    ConnectionLimits {
        total: config.get(broker_config::MAX_CONNECTIONS).min(possible),
        per_address: config.get(broker_config::MAX_CONNECTIONS_PER_IP),
    }
}

/// Creates an authorizer that follows the users and ACLs in the metadata.
fn new_authorizer(
    security: &SecurityConfig,
    image: &SharedImage,
    partitions: &Partitions,
) -> Result<Authorizer, StartError> {
    let metadata_image = Arc::clone(image);
    let rules = move || {
        metadata_image.read(|state| AccessRules {
            users: state.access().users().clone(),
            acls: state.access().acls().clone(),
        })
    };
    let changing_image = Arc::clone(image);
    // Use the controllers' clock if it is known.
    let clock = partitions.services().wall_clock().clone();
    let now_ms = move || u64::try_from(clock.now().ms).unwrap_or(0);
    let authorizer = Authorizer::new(security, rules)?
        .with_clock(now_ms)
        .with_rules_version(move || changing_image.change_count());
    Ok(authorizer)
}

impl Server {
    /// Creates a server without connections.
    ///
    /// # Errors
    /// Returns [`StartError::Configuration`] if a security setting is invalid.
    pub fn new(
        settings: KafkaSettings,
        image: SharedImage,
        partitions: Partitions,
        metadata: MetadataClient,
        producer_ids: ProducerIds,
        coordinators: Coordinators,
        link: ControllerLink,
    ) -> Result<Self, StartError> {
        let limits = settings.limits;
        let Coordinators { groups, transactions, verifier, share_states, share_client, tasks } = coordinators;
        let inherited_denials = InheritedDenials {
            mode: settings.security.authorization,
            image: Arc::clone(&image),
            metadata: metadata.clone(),
            proof: link.controller_proof(),
        };
        let dead_letter_topics = DeadLetterTopics::new(
            partitions.services().config().clone(),
            Arc::clone(&image),
            metadata.clone(),
            link.controller_proof(),
            settings.configured_brokers,
            inherited_denials.clone(),
        );
        let authorizer = Arc::new(new_authorizer(&settings.security, &image, &partitions)?);
        let quotas = Arc::new(QuotaLimiter::new(settings.security.authorization == AuthorizationMode::Off));
        let share_services = ShareServices::new(
            &image,
            &partitions,
            share_client.clone(),
            dead_letter_topics,
            OwnerRules::new(Arc::clone(&authorizer), Arc::clone(&quotas)),
            tasks.running_clock(),
        );
        Ok(Self {
            authorizer,
            quotas,
            controller_proof: link.controller_proof(),
            inherited_denials,
            followers: FollowerCheck::new(settings.broker_id, Arc::clone(&image), link),
            settings,
            config: partitions.services().config().clone(),
            limits,
            metrics: KafkaMetrics::new(&image),
            image,
            partitions,
            metadata,
            producer_ids,
            groups,
            transactions,
            verifier,
            share_states,
            share_client,
            share_groups: Arc::new(ShareGroups::new(GroupPartitions::new(tasks, share_services))),
            open_connections: OpenConnections::default(),
            traces: Traces::new(),
            connections: ConnectionPool::default(),
            fetch_sessions: FetchSessions::new(limits.fetch_sessions_max, limits.fetch_session_eviction),
            memory: ServerMemory::new(&limits),
            open_listeners: AtomicUsize::new(0),
            is_open: AtomicBool::new(false),
        })
    }

    /// Returns the object that identifies users and checks their permissions.
    pub fn authorizer(&self) -> &Arc<Authorizer> {
        &self.authorizer
    }

    /// Returns the object that limits clients to their quotas.
    pub fn quotas(&self) -> &QuotaLimiter {
        &self.quotas
    }

    /// Returns the object that protects copies of records.
    pub fn inherited_denials(&self) -> &InheritedDenials {
        &self.inherited_denials
    }

    /// Returns the budget for the bodies of REST requests.
    pub fn body_memory(&self) -> &Budget {
        &self.memory.rest_bodies
    }

    /// Returns the size of [`Self::body_memory`] in bytes.
    pub fn body_memory_bytes(&self) -> usize {
        self.limits.rest_body_bytes_max()
    }

    /// Returns the threads for expensive requests. The REST API uses them, too.
    pub fn long_work(&self) -> &LongWork {
        &self.memory.long_work
    }

    /// Returns the states of share groups that this broker stores.
    pub fn share_states(&self) -> &ShareGroupStates {
        &self.share_states
    }

    /// Returns the connected clients, except for other brokers.
    pub fn clients(&self) -> BTreeMap<ClientIdentity, ClientConnections> {
        self.open_connections.clients()
    }

    /// Returns the batch that contains a record, and the client that wrote it. This broker must
    /// lead the partition. Returns `None` if another broker received it, or if this broker has
    /// evicted its trace.
    ///
    /// # Errors
    /// Returns [`PartitionError`].
    pub fn trace(&self, partition: &Partition, offset: Offset) -> Result<Option<BatchTrace>, PartitionError> {
        let Some(batch) = self.traces.find(partition.name(), offset) else { return Ok(None) };
        // Another leader may have replaced the record.
        let end = partition.end_of_epoch(batch.leader_epoch, None)?;
        let is_current = end.is_some_and(|end| end.epoch == batch.leader_epoch && offset < end.end);
        Ok(is_current.then_some(batch))
    }

    /// Returns the batches of a topic that clients sent to this broker in the last `period_ms`.
    pub fn recent_batches(&self, topic_id: TopicId, period_ms: u64) -> Vec<RecentBatches> {
        self.traces.recent(topic_id, period_ms)
    }

    /// Returns the protocol of a listener.
    pub(super) fn protocol(&self, listener: &ListenerName) -> SecurityProtocol {
        let known = self.settings.listeners.iter().find(|known| known.name == *listener);
        known.map_or_else(SecurityProtocol::default, |known| known.protocol)
    }

    /// Whether a proxy ends TLS for a listener.
    pub(super) fn has_tls_proxy(&self, listener: &ListenerName) -> bool {
        self.settings.listeners.iter().any(|known| known.name == *listener && known.tls_ends_at_proxy)
    }

    /// Registers the metrics of Kafka clients for `/metrics`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(registry);
        self.fetch_sessions.register(registry);
        let share_groups = ShareGroupCollector(Arc::clone(&self.share_groups));
        registry.register_collector(Box::new(share_groups));
    }

    /// Adds the pools that Kafka clients and REST bodies use.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        self.share_states.report_pools(pools);
        let (connections, config, possible) =
            (self.connections.clone(), self.config.clone(), self.connections_possible());
        let usage = move || connections.usage(connection_limits(&config, possible).total, CONNECTION_BYTES);
        pools.add("kafka_connections", usage);
        self.fetch_sessions.report_pools(pools);
        self.memory.report_pools(pools);
        self.share_groups.report_pools(pools);
    }

    /// Whether clients can connect. For a broker without a Kafka listener, this is true as soon as
    /// it has started.
    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire)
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
        self.is_open.store(true, Ordering::Release);
    }

    /// Returns the current limits for connections.
    pub(super) fn connection_limits(&self) -> ConnectionLimits {
        connection_limits(&self.config, self.connections_possible())
    }

    /// Returns the number of connections that file descriptors and memory allow.
    fn connections_possible(&self) -> usize {
        self.settings.open_connections_max.min(self.limits.connections_max)
    }

    /// Returns the number of open connections.
    pub fn connection_count(&self) -> usize {
        self.connections.count()
    }
}

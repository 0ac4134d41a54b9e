//! The parts of a broker that handle records: partitions, replication, groups and the Kafka server.

use std::sync::Arc;

use cluster_link::{
    broker_config::LiveConfig, controller_link::ControllerLink, image::SharedImage, peer_time::PeerClocks,
    producer_ids::ProducerIds,
};
use common::IncarnationId;
use coordinator_runtime::{
    CoordinatorMemory, CoordinatorTopic, GroupCollector, Groups, JobQueues, MarkerSender, ShareGroupStates,
    ShareStateClient, TransactionCollector, TransactionVerifier, Transactions,
};
use kafka_client::ConnectionOptions;
use kafka_server::{BoundListener, Coordinators, Server};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions};
use prometheus_client::registry::Registry;
use replica_manager::{
    data_dirs::DataDirs,
    directories::{
        DirectoryMonitor, DirectoryReconciler, DiskCheck, LogDir, LogDirs, ReplicaDirs, ReplicaMover,
    },
    partition::{
        JournalCollector, PartitionCollector, PartitionReconciler, Partitions, TieredStorage,
        UnsureReplicaTask,
    },
    replication::{self, Replication, ReplicationMetrics},
};
use runtime::{StartError, TaskKind, Tasks, blocking, budget::PoolCollector, http::BindError};

use crate::{balancer::Balancer, settings::Settings};

/// The running parts that handle records. The Kafka ports are bound, but [`DataPlane::serve`] has
/// to be called before clients can connect.
#[derive(Debug)]
pub(crate) struct DataPlane {
    /// The replicas on this broker.
    pub(crate) partitions: Partitions,
    /// The replica directories.
    pub(crate) directories: DirectoryMonitor,
    /// The Kafka server.
    pub(crate) server: Arc<Server>,
    /// The groups that this broker coordinates.
    pub(crate) groups: Groups,
    /// The transactions that this broker coordinates.
    pub(crate) transactions: Transactions,
    /// The job queues that this broker owns.
    pub(crate) jobs: JobQueues,
    replication: ReplicationMetrics,
    listeners: Vec<BoundListener>,
}

impl DataPlane {
    /// Reads the data directories and starts all parts.
    pub(crate) async fn start(
        settings: &Settings,
        data_dirs: &DataDirs,
        incarnation_id: IncarnationId,
        tasks: &Tasks,
        http: &HttpClient,
        image: &SharedImage,
        link: &ControllerLink,
    ) -> Result<Self, StartError> {
        let listeners = bind(settings).await?;
        let nodes = settings.metadata_nodes.clone();
        let metadata = MetadataClient::new(http.clone(), nodes, MetadataClientOptions::default());
        let config = LiveConfig::new(settings.broker_id, settings.config.clone(), Arc::clone(image));
        let partitions = Partitions::new(settings.partitions(), config, Arc::clone(&settings.log_disk));
        start_wall_clock(settings, tasks, http, image, data_dirs, &partitions);
        publish(data_dirs, partitions.services().log_dirs());
        start_tier(settings, tasks, image, &partitions, link, &metadata)?;
        let directories = DirectoryMonitor::default();
        PartitionReconciler::start(tasks, &partitions, image, data_dirs.first().path());
        let paths = data_dirs.available();
        let dirs = blocking::run(move || ReplicaDirs::open(&paths))
            .await
            .map_err(|error| StartError::Failed(format!("cannot read the data directory: {error}")))?;
        let options = settings.replicas(incarnation_id);
        let manager = DirectoryReconciler::new(
            options,
            (dirs, data_dirs.known().clone()),
            Arc::clone(image),
            link.clone(),
            metadata.clone(),
            directories.clone(),
            partitions.clone(),
        );
        tasks.spawn(TaskKind::LogFlush, "replica-directories", move |stop| manager.run(stop));
        ReplicaMover::start(tasks, &partitions);
        DiskCheck::start(tasks, &partitions);
        UnsureReplicaTask::start(tasks, &partitions, &directories);
        let replication = Replication {
            options: settings.replication(),
            partitions: partitions.clone(),
            image: Arc::clone(image),
            link: link.clone(),
            metadata: metadata.clone(),
        };
        let replication = replication::start(replication, tasks);
        start_balancer(tasks, &partitions, image, &metadata);
        let producer_ids = ProducerIds::new(settings.broker_id, link.clone(), metadata.clone());
        let coordinators =
            start_coordinators(settings, tasks, image, &partitions, link, &metadata, &producer_ids);
        let (groups, transactions) = (coordinators.groups.clone(), coordinators.transactions.clone());
        let server = Server::new(
            settings.kafka(),
            Arc::clone(image),
            partitions.clone(),
            metadata.clone(),
            producer_ids,
            coordinators,
            link.clone(),
        )?;
        let server = Arc::new(server);
        let jobs = start_jobs(settings, tasks, image, &partitions, link, &metadata, &server);
        Ok(Self { partitions, directories, server, groups, transactions, jobs, replication, listeners })
    }

    /// Adds the metrics of these parts to `/metrics`.
    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        self.server.register_metrics(registry);
        registry.register_collector(Box::new(PartitionCollector(self.partitions.clone())));
        registry.register_collector(Box::new(JournalCollector(self.partitions.clone())));
        registry.register_collector(Box::new(GroupCollector(self.groups.clone())));
        registry.register_collector(Box::new(TransactionCollector(self.transactions.clone())));
        self.partitions.services().integrity().register(registry);
        self.replication.register(registry);
    }

    /// Adds the pools of these parts to the metrics `dmq_pool_*`.
    pub(crate) fn report_pools(&self, pools: &mut PoolCollector) {
        self.server.report_pools(pools);
        self.groups.report_pools(pools);
        self.transactions.report_pools(pools);
        self.jobs.report_pools(pools);
        self.partitions.services().report_pools(pools);
    }

    /// The ports of the Kafka listeners.
    pub(crate) fn kafka_ports(&self) -> Vec<u16> {
        self.listeners.iter().map(BoundListener::port).collect()
    }

    /// Starts accepting Kafka clients as soon as this broker appears in the metadata.
    pub(crate) fn serve(&mut self, tasks: &Tasks) {
        self.server.authorizer().start(tasks);
        kafka_server::serve(tasks, std::mem::take(&mut self.listeners), &self.server);
        kafka_server::start_dead_letter_recovery(tasks, &self.server);
    }
}

fn start_balancer(tasks: &Tasks, partitions: &Partitions, image: &SharedImage, metadata: &MetadataClient) {
    let config = partitions.services().config().clone();
    let (broker_id, image) = (config.broker_id(), Arc::clone(image));
    Balancer { broker_id, image, config, metadata: metadata.clone() }.start(tasks);
}

/// Exposes the data directories to Kafka clients and health checks.
fn publish(data_dirs: &DataDirs, log_dirs: &LogDirs) {
    let available = data_dirs.available().into_iter().map(|path| LogDir { path, error: None });
    let offline = data_dirs.offline().iter().cloned();
    let offline = offline.map(|(path, error)| LogDir { path, error: Some(error) });
    log_dirs.set(available.chain(offline).collect());
}

/// Binds the ports of the Kafka listeners.
async fn bind(settings: &Settings) -> Result<Vec<BoundListener>, BindError> {
    let mut bound = Vec::with_capacity(settings.listeners.len());
    for listener in &settings.listeners {
        bound.push(kafka_server::bind(listener.name.clone(), &listener.host, listener.port).await?);
    }
    Ok(bound)
}

/// Starts tiered storage if the broker has an object store.
fn start_tier(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: &Partitions,
    link: &ControllerLink,
    metadata: &MetadataClient,
) -> Result<(), StartError> {
    let Some((url, cache_bytes)) = settings.tier_storage() else { return Ok(()) };
    let tier = TieredStorage {
        broker_id: settings.broker_id,
        partitions: partitions.clone(),
        image: Arc::clone(image),
        link: link.clone(),
        metadata: metadata.clone(),
        interval: settings.partitions().retention_check_interval,
        simulated_store: settings.simulated_store.clone(),
    };
    tier.start(tasks, &url, cache_bytes).map_err(|error| StartError::Configuration(error.to_string()))
}

fn start_wall_clock(
    settings: &Settings,
    tasks: &Tasks,
    http: &HttpClient,
    image: &SharedImage,
    data_dirs: &DataDirs,
    partitions: &Partitions,
) {
    let services = partitions.services();
    let config = services.config().clone();
    let peers = PeerClocks { broker_id: settings.broker_id, image: Arc::clone(image) };
    services.wall_clock().start(
        tasks,
        http,
        &settings.metadata_nodes,
        config,
        peers,
        data_dirs.first().path(),
    );
}

/// Starts serving job queues.
fn start_jobs(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: &Partitions,
    link: &ControllerLink,
    metadata: &MetadataClient,
    server: &Arc<Server>,
) -> JobQueues {
    let (options, link, metadata) = (settings.jobs_topic(), link.clone(), metadata.clone());
    let topic = CoordinatorTopic::new(settings.broker_id, options, Arc::clone(image), link, metadata);
    let rules = rest_gateway::job_owner_rules(Arc::clone(server));
    JobQueues::start(tasks, partitions.services().config().clone(), image, partitions, topic, rules)
}

/// Starts the group and transaction coordinators.
fn start_coordinators(
    settings: &Settings,
    tasks: &Tasks,
    image: &SharedImage,
    partitions: &Partitions,
    link: &ControllerLink,
    metadata: &MetadataClient,
    producer_ids: &ProducerIds,
) -> Coordinators {
    let config = partitions.services().config();
    let topic = |options| {
        let (link, metadata) = (link.clone(), metadata.clone());
        CoordinatorTopic::new(settings.broker_id, options, Arc::clone(image), link, metadata)
    };
    let memory = CoordinatorMemory::default();
    let share_states = ShareGroupStates::start(
        tasks,
        config.clone(),
        image,
        partitions,
        topic(settings.share_states_topic()),
    );
    let (offsets_topic, topic) = (topic(settings.offsets_topic()), topic(settings.transactions_topic()));
    let groups = Groups::start(tasks, config.clone(), image, partitions, offsets_topic, memory);
    let transactions = Transactions::start(tasks, config.clone(), image, partitions, topic.clone());
    let connection = ConnectionOptions {
        client_id: format!("dmq-broker-{}-transactions", settings.broker_id),
        ..ConnectionOptions::default()
    };
    let share_connection = ConnectionOptions {
        client_id: format!("dmq-broker-{}-share", settings.broker_id),
        ..ConnectionOptions::default()
    };
    let local = share_states.clone();
    let share_client = ShareStateClient::new(settings.broker_id, local, Arc::clone(image), share_connection);
    let (sender, image) = (transactions.clone(), Arc::clone(image));
    let (producer_ids, link) = (producer_ids.clone(), link.clone());
    MarkerSender::start(tasks, sender, Arc::clone(&image), producer_ids, link, connection.clone());
    let verifier = TransactionVerifier::start(tasks, topic, image, connection);
    Coordinators { groups, transactions, verifier, share_states, share_client, tasks: tasks.clone() }
}

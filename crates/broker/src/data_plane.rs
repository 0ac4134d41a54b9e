//! The parts of a broker that handle records: partitions, replication, groups and the Kafka server.

use std::sync::Arc;

use common::IncarnationId;
use data_dirs::DataDirs;
use kafka_server::{BoundListener, Server, Services};
use metadata_cache::{
    broker_config::LiveConfig, controller_handle::ControllerHandle, image::SharedImage, peer_time::PeerClocks,
};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions};
use object_storage::StorageAddress;
use queues::QueueService;
use record_service::{
    RecordService,
    holds::{self, HoldSource},
};
use replica_manager::{
    PartitionReconciler, Partitions, TieredStorage,
    directories::{
        DirectoryMonitor, DirectoryReconciler, DiskCheck, LogDir, LogDirs, ReplicaDirs, ReplicaMover,
    },
    replication,
    replication::{Replication, ReplicationMetrics},
};
use runtime::{
    Shutdown, StartError, TaskKind, Tasks, blocking,
    budget::{Budget, PoolCollector},
    listen::BindError,
};
use schemas::{SchemaCache, SchemaService, SchemaValidator};

use crate::{
    balancer::Balancer,
    health::HealthSource,
    services::{start_jobs, start_schema_cache, start_schemas, start_services},
    settings::Settings,
};

/// The running parts that handle records. The Kafka ports are bound, but [`DataPlane::serve`] has
/// to be called before clients can connect.
#[derive(Debug)]
pub(crate) struct DataPlane {
    pub(crate) directories: DirectoryMonitor,
    pub(crate) server: Arc<Server>,
    pub(crate) services: Services,
    pub(crate) records: Arc<RecordService>,
    pub(crate) jobs: Arc<QueueService>,
    pub(crate) hold_sources: Vec<Arc<dyn HoldSource>>,
    pub(crate) schemas: Arc<SchemaService>,
    pub(crate) schema_cache: Arc<SchemaCache>,
    /// The memory for the bodies of REST requests.
    pub(crate) body_memory: Budget,
    pub(crate) replication: ReplicationMetrics,
    pub(crate) health: HealthSource,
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
        link: &ControllerHandle,
    ) -> Result<Self, StartError> {
        let listeners = bind(settings).await?;
        let nodes = settings.metadata_nodes.clone();
        let metadata = MetadataClient::new(http.clone(), nodes, MetadataClientOptions::default());
        let config = LiveConfig::new(settings.broker_id, settings.config.clone(), Arc::clone(image));
        let partitions = Partitions::new(settings.partitions(), config, Arc::clone(&settings.log_disk));
        start_wall_clock(settings, tasks, http, image, data_dirs, &partitions);
        publish(data_dirs, partitions.log_dirs());
        replica_manager::disk_space::start(tasks, &partitions).await;
        start_tier(settings, tasks, image, &partitions, link, &metadata)?;
        let directories = DirectoryMonitor::default();
        PartitionReconciler::start(tasks, &partitions, image, &data_dirs.first().path);
        let paths = data_dirs.available();
        let dirs = blocking::run(move || ReplicaDirs::open(&paths))
            .await
            .map_err(|error| StartError::Failed(format!("cannot read the data directory: {error}")))?;
        let options = settings.replicas(incarnation_id);
        let manager = DirectoryReconciler::new(
            options,
            (dirs, data_dirs.known.clone()),
            Arc::clone(image),
            link.clone(),
            metadata.clone(),
            directories.clone(),
            partitions.clone(),
        );
        tasks.spawn(TaskKind::LogFlush, "replica-directories", move |stop| manager.run(stop));
        ReplicaMover::start(tasks, &partitions);
        DiskCheck::start(tasks, &partitions);
        let replication = Replication {
            options: settings.replication(),
            partitions: partitions.clone(),
            image: Arc::clone(image),
            link: link.clone(),
            metadata: metadata.clone(),
        };
        let replication = replication::start(replication, tasks);
        start_balancer(tasks, &partitions, image, &metadata);
        let schemas = start_schemas(settings, tasks, image, &partitions, link, &metadata);
        let services = start_services(settings, tasks, image, partitions, link, metadata)?;
        // `Broker::serve` requests this shutdown only after the wait for the controller's grant.
        let id = settings.broker_id;
        let shutdown = Shutdown::new();
        let records = Arc::new(RecordService::new(id, image, &services.partitions, http, &shutdown));
        let jobs = start_jobs(settings, tasks, image, &services, Arc::clone(&records));
        let hold_sources: Vec<Arc<dyn HoldSource>> =
            vec![Arc::clone(&services.shares) as _, Arc::clone(&jobs) as _];
        holds::start_collection(tasks, &records, hold_sources.clone());
        let schema_cache = start_schema_cache(settings, tasks, image, &services.partitions, http, &schemas);
        let validator = Box::new(SchemaValidator(Arc::clone(&schema_cache)));
        let server = Arc::new(Server::new(settings.kafka(), services.clone(), validator));
        let body_memory = Budget::new("rest_bodies", settings.kafka().limits.rest_body_bytes_max);
        let health = HealthSource::new(Arc::clone(services.partitions.services()), tasks.running_clock());
        Ok(Self {
            health,
            directories,
            server,
            services,
            records,
            jobs,
            hold_sources,
            schemas,
            schema_cache,
            body_memory,
            replication,
            listeners,
        })
    }

    /// Adds the pools of these parts to the metrics `dmq_pool_*`.
    pub(crate) fn report_pools(&self, pools: &mut PoolCollector) {
        self.server.report_pools(pools);
        self.services.groups.report_pools(pools);
        self.services.transactions.report_pools(pools);
        self.services.shares.report_pools(pools);
        self.jobs.queues.report_pools(pools);
        self.records.report_pools(pools);
        pools.add_budget(&self.body_memory);
        self.services.partitions.services().report_pools(pools);
        self.services.partitions.cleaner().report_pools(pools);
    }

    pub(crate) fn kafka_ports(&self) -> Vec<u16> {
        self.listeners.iter().map(BoundListener::port).collect()
    }

    /// Starts accepting Kafka clients as soon as this broker appears in the metadata.
    pub(crate) fn serve(&mut self, tasks: &Tasks) {
        self.services.authorizer.start(tasks);
        kafka_server::serve(tasks, std::mem::take(&mut self.listeners), &self.server);
        self.services.shares.start(tasks);
    }
}

fn start_balancer(tasks: &Tasks, partitions: &Partitions, image: &SharedImage, metadata: &MetadataClient) {
    let config = partitions.services().config().clone();
    let broker_id = config.broker_id();
    let image = Arc::clone(image);
    Balancer { broker_id, image, config, metadata: metadata.clone() }.start(tasks);
}

/// Exposes the data directories to Kafka clients and health checks.
fn publish(data_dirs: &DataDirs, log_dirs: &LogDirs) {
    let available = data_dirs.available().into_iter().map(|path| LogDir { path, error: None });
    let offline = data_dirs.offline.iter().cloned();
    let offline = offline.map(|(path, error)| LogDir { path, error: Some(error) });
    log_dirs.set(available.chain(offline).collect());
    log_dirs.set_stamps(data_dirs.run);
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
    link: &ControllerHandle,
    metadata: &MetadataClient,
) -> Result<(), StartError> {
    let Some((url, cache_bytes)) = settings.tier_storage() else { return Ok(()) };
    if let Ok(StorageAddress::Directory(target)) = StorageAddress::parse(&url) {
        data_dirs::check_outside(&target)
            .map_err(|error| StartError::Configuration(format!("`remote.storage.url`: {error}")))?;
    }
    let tier = TieredStorage {
        broker_id: settings.broker_id,
        partitions: partitions.clone(),
        tiers: Arc::clone(partitions.tiers()),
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
        &data_dirs.first().path,
    );
}

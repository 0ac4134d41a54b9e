//! Start, wiring and shutdown of a metadata node.

mod database_wait;
mod embedded;
pub mod simulation;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use common::{ClusterId, ClusterMember, IncarnationId, NodeId, NodeName, QuorumId};
use futures_util::future::BoxFuture;
use http_api::{Livez, ProcessRole};
use http_server::{HttpLimits, HttpServer, KnownHosts};
use metadata_core::{State, command::FEATURE_LEVEL_MAX, kv::KeyValueStore};
use runtime::{
    ShutdownReason, StartError, TaskKind, Tasks, budget::PoolCollector, clock, memory::MemoryShare,
    open_files,
};
use settings::services_json::{
    BrokerEntry, BrokerTimings, ClusterConfig, DatabaseUrl, MetadataNodeEntry, SecurityConfig,
};
use tokio::time::Instant;
use transport::Listener;
use uuid::Uuid;

pub use self::embedded::EmbeddedNode;
use crate::{
    Options, audit,
    http::{self, Api, ColdRoutes},
    kv::KvService,
    leadership::{Controller, ControllerConfig},
    metrics::Metrics,
    raft::{
        Admission, AdmissionError, Consensus, ConsensusConfig, ConsensusError,
        config::Timings,
        recovery::{self, RecoveryError, StoredMetadata},
        term_reset::{self, ResetError, TermChange},
    },
    store::{self, OpenError, OpenedDatabase, Store, StoreConfig, StoreObserver, StoreWriter},
};

/// The grace period for tasks to finish during shutdown.
const DRAIN_GRACE: Duration = Duration::from_secs(5);

/// During a shutdown, the writer waits this long for an unavailable database.
const DATABASE_GRACE: Duration = Duration::from_millis(500);

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::BadUrl { .. } | OpenError::Unverified { .. } => Self::Configuration(error.to_string()),
            OpenError::Unavailable { .. } | OpenError::Database { .. } => Self::Failed(error.to_string()),
            OpenError::Missing { .. }
            | OpenError::OtherCluster { .. }
            | OpenError::OtherNode { .. }
            | OpenError::NewerSchema { .. }
            | OpenError::Unsuitable { .. }
            | OpenError::InUse { .. }
            | OpenError::Damaged { .. } => Self::Refused(error.to_string()),
        }
    }
}

impl From<ConsensusError> for StartError {
    fn from(error: ConsensusError) -> Self {
        match error {
            ConsensusError::Timings(_) => Self::Configuration(error.to_string()),
            ConsensusError::Term { .. } => Self::Refused(error.to_string()),
            ConsensusError::State(_) | ConsensusError::Raft(_) => Self::Failed(error.to_string()),
        }
    }
}

impl From<AdmissionError> for StartError {
    fn from(error: AdmissionError) -> Self {
        match error {
            AdmissionError::Stopped(_) => Self::Failed(error.to_string()),
            AdmissionError::Replaced { .. }
            | AdmissionError::OlderCopy { .. }
            | AdmissionError::Removed { .. }
            | AdmissionError::OtherFounders { .. } => Self::Refused(error.to_string()),
        }
    }
}

impl From<RecoveryError> for StartError {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Open(error) => error.into(),
            RecoveryError::Id(_) => Self::Configuration(error.to_string()),
            RecoveryError::NotEmpty(_) => Self::Refused(error.to_string()),
            RecoveryError::Store(_) | RecoveryError::Metadata(_) => Self::Failed(error.to_string()),
        }
    }
}

/// The configuration of a node.
#[derive(Debug, Clone)]
struct NodeConfig {
    node_id: NodeId,
    cluster_id: ClusterId,
    host: String,
    port: u16,
    /// The host names that HTTP clients may use.
    known_hosts: KnownHosts,
    /// The URL of the database. It may contain a password.
    database: DatabaseUrl,
    /// All metadata nodes in `services.json` with their URLs, including this one.
    founders: BTreeMap<NodeId, String>,
    timings: Timings,
    broker_timings: BrokerTimings,
    /// The brokers in `services.json`.
    brokers: Vec<BrokerEntry>,
    /// Encryption of all connections.
    security: SecurityConfig,
    /// New topics that ask for more replicas get this many.
    replication_factor_cap: Option<i16>,
}

impl NodeConfig {
    /// Returns the configuration of a node that has no options.
    fn new(config: &ClusterConfig, node: &MetadataNodeEntry) -> Self {
        Self {
            node_id: node.id,
            cluster_id: config.cluster_id.clone(),
            host: node.host.clone(),
            port: node.port,
            known_hosts: KnownHosts::of(config, None, &[]),
            database: node.database.clone(),
            founders: founders(config),
            timings: timings(config),
            broker_timings: config.broker,
            brokers: config.brokers.clone(),
            security: config.security.clone(),
            replication_factor_cap: None,
        }
    }

    fn store(&self) -> StoreConfig {
        StoreConfig::new(self.database.expose(), self.cluster_id.clone(), self.node_id)
    }

    /// Returns the response of `/livez`, with a new incarnation.
    fn livez(&self) -> Livez {
        Livez {
            alive: true,
            role: ProcessRole::MetadataNode,
            id: self.node_id.0,
            incarnation_id: IncarnationId(Uuid::new_v4()),
            public_key: None,
            max_feature_level: Some(FEATURE_LEVEL_MAX),
        }
    }

    /// Loads the configuration from the options and `services.json`.
    fn load(options: &Options) -> Result<Self, StartError> {
        let invalid = |text: String| StartError::Configuration(text);
        let config =
            runtime::services_json::load(&options.services).map_err(|error| invalid(error.to_string()))?;
        let id = options.id;
        let node = config.metadata_node(id).ok_or_else(|| {
            let known: Vec<String> = config.metadata_nodes.iter().map(|node| node.id.to_string()).collect();
            invalid(format!(
                "{} does not contain metadata node {id}; it contains {}",
                options.services.display(),
                known.join(", ")
            ))
        })?;
        let database = match &options.database {
            Some(url) => DatabaseUrl::parse(url).map_err(|error| invalid(format!("--database: {error}")))?,
            None => node.database.clone(),
        };
        let database = database.expand(|name| std::env::var(name).ok()).map_err(|error| {
            invalid(format!("cannot configure the database of metadata node {id}: {error}"))
        })?;
        store::check_encryption(database.expose(), config.security.mode)?;
        Ok(Self {
            host: options.host.clone().unwrap_or_else(|| node.host.clone()),
            port: options.port.unwrap_or(node.port),
            known_hosts: KnownHosts::of(&config, options.host.as_deref(), &options.allowed_hosts),
            database: with_data_dir(database, options.data_dir.as_deref()),
            ..Self::new(&config, node)
        })
    }
}

fn founders(config: &ClusterConfig) -> BTreeMap<NodeId, String> {
    let url = |url: &str| url.trim_end_matches('/').to_owned();
    config.metadata_nodes.iter().map(|node| (node.id, url(&node.url))).collect()
}

fn timings(config: &ClusterConfig) -> Timings {
    let millis = |duration: Duration| clock::as_ms(duration);
    let raft = config.raft;
    let election = (millis(raft.election_timeout_min), millis(raft.election_timeout_max));
    Timings::new(millis(raft.heartbeat), election)
}

/// Resolves a relative SQLite path against `data_dir`, if that is set.
fn with_data_dir(database: DatabaseUrl, data_dir: Option<&Path>) -> DatabaseUrl {
    match data_dir {
        Some(data_dir) => database.with_sqlite_base(&data_dir.to_string_lossy()),
        None => database,
    }
}

/// Runs the node until it receives SIGTERM or SIGINT, or until its Raft core stops unexpectedly.
pub fn run(options: Options) -> impl Future<Output = Result<(), StartError>> {
    // rustc compiles the body of a free `pub async fn` in its own crate, here with all cold routes.
    run_process(options)
}

async fn run_process(options: Options) -> Result<(), StartError> {
    let config = NodeConfig::load(&options)?;
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)
        .map_err(|error| StartError::Failed(format!("cannot watch signals: {error}")))?;
    runtime::security::check_hosts(&config.security, [config.host.clone()]).await?;
    let member = ClusterMember::MetadataNode(config.node_id);
    let name = NodeName { cluster_id: config.cluster_id.clone(), member };
    runtime::spans::start(&name, &tasks);
    runtime::security::start(&config.security, name, &[], &tasks)
        .map_err(|error| StartError::Configuration(error.to_string()))?;
    let mut ended = run_until_restart(config.clone(), &tasks).await;
    while matches!(ended, Ok(Admission::Restart)) && !tasks.shutdown().is_requested() {
        ended = run_until_restart(config.clone(), &tasks).await;
    }
    tasks.drain(DRAIN_GRACE).await;
    ended.map(drop)
}

/// Runs the node on tasks of its own, so that it can restart while the tasks of `process` continue.
async fn run_until_restart(config: NodeConfig, process: &Tasks) -> Result<Admission, StartError> {
    let tasks = Tasks::new();
    let signal = process.shutdown().clone();
    let shutdown = tasks.shutdown().clone();
    tasks.spawn(TaskKind::Observer, "node.shutdown", |_stop| async move {
        shutdown.request(signal.requested().await.clone());
    });
    match Node::start(config, &Store::open, &tasks).await {
        Ok(Some(node)) => node.serve(&tasks).await,
        not_started => {
            tasks.drain(DRAIN_GRACE).await;
            not_started.map(|_| Admission::Participate)
        }
    }
}

/// Resets the Raft term in a stopped node's database, so that elections are possible again. Use it
/// after a forged term was stored. All nodes must be stopped.
pub async fn reset_term(options: &Options, term: Option<u64>) -> Result<TermChange, StartError> {
    let config = NodeConfig::load(options)?;
    let database = config.database.expose().to_owned();
    let reset = term_reset::reset_term(database, config.cluster_id, config.node_id, term).await;
    reset.map_err(|error| match error {
        ResetError::Open(error) => error.into(),
        ResetError::Term { .. } => StartError::Configuration(error.to_string()),
        ResetError::Disordered => StartError::Refused(error.to_string()),
        ResetError::Store(_) | ResetError::Snapshot(_) => StartError::Failed(error.to_string()),
    })
}

/// Reads the metadata in the database of a stopped node, which need not be in `services.json` any
/// more.
pub async fn read_database(
    services: PathBuf,
    id: NodeId,
    database: String,
) -> Result<StoredMetadata, StartError> {
    let invalid = |text: String| StartError::Configuration(text);
    let config = runtime::services_json::load(&services).map_err(|error| invalid(error.to_string()))?;
    let database = DatabaseUrl::parse(&database).map_err(|error| invalid(error.to_string()))?;
    let database = database.expand(|name| std::env::var(name).ok());
    let database = database.map_err(|error| invalid(error.to_string()))?.expose().to_owned();
    store::check_encryption(&database, config.security.mode)?;
    Ok(recovery::read(database, config.cluster_id, id).await?)
}

/// Reads the quorum id in the database of a stopped node. `None` if no broker has registered, or if
/// the node has never used this database.
pub async fn read_quorum_id(
    database: String,
    cluster_id: ClusterId,
    id: NodeId,
) -> Result<Option<QuorumId>, StartError> {
    match recovery::read(database, cluster_id, id).await {
        Err(recovery::RecoveryError::Open(store::OpenError::Missing { .. })) => Ok(None),
        stored => Ok(stored?.state.quorum_id()),
    }
}

/// Initializes the database for the first node of a new quorum, after the previous quorum lost most
/// of its nodes. `known_term` is the highest term known from the previous quorum. `keys` is empty
/// if none of its databases survived. Returns the address of the database, without a password.
pub async fn create_quorum(
    options: &Options,
    state: State,
    keys: KeyValueStore,
    known_term: u64,
) -> Result<String, StartError> {
    let config = NodeConfig::load(options)?;
    if config.cluster_id != *state.cluster_id() {
        return Err(StartError::Configuration(format!(
            "the metadata belongs to cluster `{}`, but services.json specifies `{}`",
            state.cluster_id(),
            config.cluster_id
        )));
    }
    let url = config.founders.get(&config.node_id).cloned().unwrap_or_default();
    let database = config.database.expose().to_owned();
    let address = settings::services_json::redact_url(&database);
    recovery::create(database, config.node_id, url, state, keys, known_term).await?;
    Ok(address)
}

type OpenedStore = (Store, StoreWriter, OpenedDatabase);

type OpeningStore = BoxFuture<'static, Result<OpenedStore, OpenError>>;

/// Opens an SQL database, or that of a simulation.
type OpenStore = dyn Fn(StoreConfig, Arc<dyn StoreObserver>) -> OpeningStore + Send + Sync;

/// A running node.
struct Node {
    consensus: Consensus,
}

impl Node {
    /// Opens the port and the database, and starts all tasks. The node participates in the quorum
    /// only after [`Self::serve`] has been called. Returns `None` if a shutdown is requested while
    /// the database is unavailable.
    async fn start(
        config: NodeConfig,
        open_store: &OpenStore,
        tasks: &Tasks,
    ) -> Result<Option<Self>, StartError> {
        let metrics = Arc::new(Metrics::default());
        let opened = database_wait::open(&config, open_store, metrics.store.clone(), tasks).await?;
        let Some((listener, store)) = opened else { return Ok(None) };
        Self::start_on(listener, store, config, metrics, ColdRoutes::new(), tasks).await.map(Some)
    }

    /// Like [`Self::start`], with an open port and database. The future is boxed, so that Raft is
    /// compiled in this crate, with optimization.
    fn start_on(
        listener: Listener,
        (store, writer, opened): OpenedStore,
        config: NodeConfig,
        metrics: Arc<Metrics>,
        cold_routes: ColdRoutes,
        tasks: &Tasks,
    ) -> BoxFuture<'_, Result<Self, StartError>> {
        Box::pin(async move {
            let started = Instant::now();
            start_writer(&store, writer, tasks);
            let consensus_config = ConsensusConfig {
                cluster_id: config.cluster_id.clone(),
                node_id: config.node_id,
                founders: config.founders.clone(),
                timings: config.timings,
            };
            let consensus = Consensus::start(consensus_config, store.clone(), &opened, tasks).await?;
            let controller_config = ControllerConfig {
                timings: config.broker_timings,
                configured_brokers: config.brokers.clone(),
                replication_factor_cap: config.replication_factor_cap,
            };
            let controller =
                Controller::start(consensus.clone(), Arc::clone(&metrics), controller_config, tasks);
            let authorizer = http::authorizer(&config.security, &consensus)?;
            authorizer.start(tasks);
            audit::start(&config.security, &consensus, &authorizer, tasks);
            let kv = KvService::start(consensus.clone(), tasks);
            let api = Api::new(consensus.clone(), store, controller, kv, metrics, authorizer, tasks);
            let server = http_server(&consensus);
            let mut pools = PoolCollector::default();
            server.report_pools(&mut pools);
            api.report_pools(pools);
            let routes = http::router(api, cold_routes).merge(http_server::livez(tasks, config.livez()));
            server.serve(tasks, listener, routes, config.known_hosts);
            tracing::info!(
                event = "node.started",
                node = %config.node_id,
                cluster_id = %config.cluster_id,
                host = %config.host,
                port = config.port,
                storage = opened.backend.name(),
                elapsed_ms = clock::as_ms(started.elapsed()),
                "the metadata node is listening"
            );
            Ok(Self { consensus })
        })
    }

    /// Participates in the quorum until a shutdown is requested. Then transfers leadership and ends
    /// all tasks. If the node must restart or is refused, ends all tasks at once.
    async fn serve(self, tasks: &Tasks) -> Result<Admission, StartError> {
        let shutdown = tasks.shutdown().clone();
        let admitted = tokio::select! {
            admitted = self.consensus.admit() => admitted,
            _ = shutdown.requested() => Ok(Admission::Participate),
        };
        if admitted != Ok(Admission::Participate) {
            shutdown.request(ShutdownReason::Requested("the node was not admitted".to_owned()));
            drop(self);
            tasks.drain(DRAIN_GRACE).await;
            return Ok(admitted?);
        }
        let reason = shutdown.requested().await;
        if !reason.is_failure() {
            self.consensus.transfer_before_shutdown().await;
        }
        // The writer ends after all stores have been dropped.
        drop(self);
        tasks.supervise(DRAIN_GRACE).await.map_err(|error| StartError::Failed(error.to_string()))?;
        Ok(Admission::Participate)
    }
}

fn http_server(consensus: &Consensus) -> HttpServer {
    let consensus = consensus.clone();
    HttpServer::new(http_limits()).with_kafka_addresses(move || {
        consensus.read(|state| state.brokers().filter_map(common::Broker::client_address).collect())
    })
}

/// The limits of the REST API. Some file descriptors are reserved for the database and for
/// connections to other nodes.
fn http_limits() -> HttpLimits {
    HttpLimits::within(
        open_files::connections_max(open_files::limit()),
        MemoryShare::NodeConnections,
        MemoryShare::NodeResponses,
    )
}

/// Starts the task that writes to the database.
fn start_writer(store: &Store, writer: StoreWriter, tasks: &Tasks) {
    let stopped_working = store.stopped_working();
    let shutdown = tasks.shutdown().clone();
    tasks.spawn(TaskKind::Storage, "store.writer", |stop| async move {
        // Without its database, the writer would never end. Its remaining operations were not
        // acknowledged.
        let abandoned = async {
            shutdown.requested().await;
            tokio::time::sleep(DATABASE_GRACE).await;
            stopped_working.await;
        };
        let written = tokio::select! {
            written = writer.run() => written,
            () = abandoned => Ok(()),
        };
        // A failed start drops the store before it stops the tasks. This is not a second failure.
        if written.is_ok() {
            stop.requested().await;
        }
        written
    });
}

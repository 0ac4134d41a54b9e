//! Broker startup and controlled shutdown.
//!
//! [`Broker::start`] locks the data directory, opens the ports, connects the parts and starts the
//! link to the controller. [`Broker::serve`] runs until shutdown, and then hands over the
//! partitions that this broker leads.

use std::{path::PathBuf, sync::Arc, time::Duration};

use common::{BackOff, BrokerId, BrokerPublicKey, DirectoryId, Endpoint, IncarnationId, QuorumId};
use data_dirs::{DataDir, DataDirError, DataDirs, quorum_file, refusal_file};
use futures_util::future::BoxFuture;
use group_service::GroupService;
use http_api::{Livez, ProcessRole};
use http_server::{HttpLimits, HttpServer};
use kafka_server::Services;
use metadata_cache::{
    controller_handle::ControllerHandle,
    image::{MetadataImage, SharedImage},
    image_file::{self, StoredImage},
    startup_sync::StartupSync,
    tier_starts,
};
use metadata_client::{ControllerDiscovery, HttpClient, HttpOptions};
use metadata_core::{PositionClaim, command::FEATURE_LEVEL_MAX};
use replica_manager::DATA_DIRS_MAX;
use rest_gateway::{Context, KvGateway, RequestMetrics};
use runtime::{Shutdown, StartError, TaskKind, Tasks, budget::LongWork, memory::MemoryShare};
use tokio::sync::watch;
use uuid::Uuid;

use crate::{
    audit,
    controller_link::{ControllerLink, ControllerLinkTask, LinkEnd, push_route},
    data_plane::DataPlane,
    key_file, mirrors,
    monitor::BrokerMonitor,
    options::Options,
    settings::{InvalidSettings, Settings},
};

/// The grace period for tasks to finish after the broker has left the cluster. They sync and close
/// every log during this time.
const TASK_END_TIMEOUT: Duration = Duration::from_secs(30);

/// The pauses between attempts to open a data directory on a full disk.
const DATA_DIR_BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(30));

impl From<InvalidSettings> for StartError {
    fn from(error: InvalidSettings) -> Self {
        Self::Configuration(error.to_string())
    }
}

fn data_dir_error(error: &DataDirError) -> StartError {
    match error {
        DataDirError::Io { .. } => StartError::Failed(error.to_string()),
        DataDirError::Refused { .. } => StartError::Refused(error.to_string()),
    }
}

fn link_error(end: &LinkEnd) -> StartError {
    match end {
        LinkEnd::DuplicateId { .. } | LinkEnd::Refused { .. } | LinkEnd::WrongCluster { .. } => {
            StartError::Refused(end.to_string())
        }
        LinkEnd::Fenced { .. } | LinkEnd::Left { .. } => StartError::Failed(end.to_string()),
    }
}

/// Runs a broker until SIGTERM or SIGINT, until the controller fences it, or until it fails.
///
/// The future is boxed, so that the broker is compiled only in this crate.
pub fn run(options: Options) -> BoxFuture<'static, Result<(), StartError>> {
    Box::pin(run_broker(options))
}

async fn run_broker(options: Options) -> Result<(), StartError> {
    let settings = Settings::load(&options)?;
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)
        .map_err(|error| StartError::Failed(format!("cannot watch signals: {error}")))?;
    runtime::security::check_hosts(&settings.security, settings.listen_hosts()).await?;
    runtime::security::start(&settings.security, settings.name(), &settings.listeners, &tasks)
        .map_err(|error| StartError::Configuration(error.to_string()))?;
    runtime::spans::start(&settings.name(), &tasks);
    mirrors::start(&settings, &tasks, http_client(&settings));
    Broker::start(settings, &tasks).await?.serve(&tasks).await
}

/// A running broker.
#[derive(Debug)]
pub struct Broker {
    link: ControllerLink,
    url: String,
    kafka_ports: Vec<u16>,
    shutdown_wait: Duration,
    shutdown_timeout: Duration,
    /// Ends the REST requests that wait for records.
    records_shutdown: Shutdown,
    ended: watch::Receiver<Option<LinkEnd>>,
    /// Holds the locks of the data directories.
    _data_dirs: DataDirs,
}

impl Broker {
    /// Starts all components. When this returns, the REST API is serving and the broker is
    /// searching for the controller.
    pub fn start(settings: Settings, tasks: &Tasks) -> BoxFuture<'_, Result<Self, StartError>> {
        Box::pin(async { Ok(Self::start_with_services(settings, tasks).await?.0) })
    }

    /// Like [`Self::start`], and also returns the services that handle requests.
    pub(crate) async fn start_with_services(
        settings: Settings,
        tasks: &Tasks,
    ) -> Result<(Self, Services), StartError> {
        let data_dirs = open_data_dirs(&settings, tasks).await?;
        let data_dir = data_dirs.first();
        let available: Arc<[PathBuf]> = data_dirs.available().into();
        let quorum_id = quorum_file::load(&available).map_err(|error| data_dir_error(&error))?;
        let stamps = data_dirs.stamps.clone();
        let listener = runtime::listen::bind(&settings.listen_host, settings.listen_port).await?;
        let port = advertised_port(&settings, &listener);
        let http = http_client(&settings);
        let incarnation_id = IncarnationId(Uuid::new_v4());
        let image = start_image(&settings, tasks, &available, quorum_id, &http);
        let config = settings.link();
        let key = key_file::load(&data_dir.path);
        let livez = livez(settings.broker_id, incarnation_id, key.public_key());
        let link = ControllerLink::new(config, seed(incarnation_id), ControllerHandle::new(key));
        let handle = link.handle();
        if let Some(quorum_id) = quorum_id {
            handle.bind_to_quorum(quorum_id, &http);
        }
        let mut data_plane =
            DataPlane::start(&settings, &data_dirs, incarnation_id, tasks, &http, &image, handle).await?;
        let kafka_ports = data_plane.kafka_ports();
        let rest = http_server(&settings, &image);
        let quorum = (http.clone(), settings.metadata_nodes.clone());
        let monitor = BrokerMonitor::new(link.metrics().clone(), &data_plane, &rest, quorum, tasks);
        let directory = data_dir.id;
        let context =
            rest_context(&settings, tasks, &http, &data_plane, (incarnation_id, directory), monitor);
        let routes = rest_gateway::router(
            context,
            push_route(link.clone()),
            http_server::livez_endpoint(tasks, livez),
            tasks,
        );
        rest.serve(tasks, listener, routes, settings.known_hosts.clone());
        data_plane.serve(tasks);
        data_plane.services.producer_ids.start_prefetch(tasks, &image, incarnation_id);
        let registration = settings.registration(port, &kafka_ports, incarnation_id, directory, stamps.all());
        let task = ControllerLinkTask {
            link: link.clone(),
            discovery: ControllerDiscovery::new(http.clone(), settings.metadata_nodes.clone()),
            http,
            config,
            registration,
            stamps,
            data_dirs: available,
            image,
            health: data_plane.health.clone(),
            is_quorum_id_stored: false.into(),
        };
        let ended = start_link(task, tasks);
        let url = Endpoint::new(&settings.advertised_host, port).url();
        log_start(settings.broker_id, &url, incarnation_id, data_dir);
        let broker = Self {
            link,
            url,
            kafka_ports,
            shutdown_wait: settings.shutdown_wait,
            shutdown_timeout: settings.shutdown_timeout,
            records_shutdown: data_plane.records.shutdown.clone(),
            ended,
            _data_dirs: data_dirs,
        };
        Ok((broker, data_plane.services))
    }

    /// The base URL of the REST API.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn kafka_ports(&self) -> &[u16] {
        &self.kafka_ports
    }

    pub fn link(&self) -> &ControllerHandle {
        self.link.handle()
    }

    /// Waits for a shutdown request, leaves the cluster, and stops all tasks. The broker keeps
    /// serving until the controller grants the shutdown and elects new leaders for its partitions.
    pub async fn serve(mut self, tasks: &Tasks) -> Result<(), StartError> {
        let reason = tasks.shutdown().requested().await;
        tasks.shutdown().delay(self.link.leave_when_safe(self.shutdown_wait)).await;
        self.records_shutdown.request(reason.clone());
        self.link.leave();
        // The link uses the same timeout. The extra second is for a request in flight.
        let limit = self.shutdown_timeout + Duration::from_secs(1);
        let _ = tokio::time::timeout(limit, self.ended.wait_for(Option::is_some)).await;
        let outcome = tasks.supervise(TASK_END_TIMEOUT).await;
        match (self.ended.borrow().clone(), outcome) {
            (_, Ok(())) => Ok(()),
            (Some(end), Err(_)) if !matches!(end, LinkEnd::Left { .. }) => Err(link_error(&end)),
            (_, Err(failed)) => Err(StartError::Failed(failed.to_string())),
        }
    }
}

fn rest_context(
    settings: &Settings,
    tasks: &Tasks,
    http: &HttpClient,
    data_plane: &DataPlane,
    (incarnation_id, directory_id): (IncarnationId, DirectoryId),
    monitor: BrokerMonitor,
) -> Arc<Context> {
    let services = data_plane.services.clone();
    let image = Arc::clone(services.partitions.services().config().image());
    let group_service = Arc::new(GroupService::new(
        services.groups.clone(),
        Arc::clone(&services.shares),
        Arc::clone(&data_plane.records),
        Arc::clone(&data_plane.schema_cache),
        Arc::clone(&services.quotas),
        Arc::clone(&services.activity),
        tasks.clone(),
    ));
    group_service.start_watching(services.authorizer.own_permissions());
    Arc::new(Context {
        group_service,
        audit: audit::start(settings, tasks, http, &image, &services.link, data_plane),
        kv: KvGateway::new(&settings.metadata_nodes, http, &services.link),
        broker_id: settings.broker_id,
        incarnation_id,
        directory_id,
        cluster_id: settings.cluster_id.clone(),
        session_timeout: settings.timings.session_timeout,
        startup_sync: StartupSync::start(tasks, &image, settings.broker_id, incarnation_id),
        image,
        link: services.link,
        partitions: services.partitions,
        groups: services.groups,
        transactions: services.transactions,
        shares: services.shares,
        authorizer: services.authorizer,
        quotas: services.quotas,
        activity: services.activity,
        long_work: services.long_work,
        directories: data_plane.directories.clone(),
        jobs: Arc::clone(&data_plane.jobs),
        hold_sources: data_plane.hold_sources.clone(),
        schemas: Arc::clone(&data_plane.schemas),
        schema_cache: Arc::clone(&data_plane.schema_cache),
        records: Arc::clone(&data_plane.records),
        body_memory: data_plane.body_memory.clone(),
        body_memory_bytes: settings.kafka().limits.rest_body_bytes_max,
        job_responses: LongWork::default(),
        monitor: Box::new(monitor),
        request_metrics: RequestMetrics::default(),
    })
}

/// Creates the image, which accepts only metadata that continues the copy on disk.
fn start_image(
    settings: &Settings,
    tasks: &Tasks,
    data_dirs: &Arc<[PathBuf]>,
    quorum_id: Option<QuorumId>,
    http: &HttpClient,
) -> SharedImage {
    let stored = quorum_id.and_then(|id| StoredImage::load(data_dirs, id));
    let position = stored.map(|stored| stored.position()).unwrap_or_default();
    let was_refused = refusal_file::is_refused(data_dirs, position.version);
    http.require_position(PositionClaim { position, was_refused });
    let image = Arc::new(MetadataImage::after(settings.cluster_id.clone(), position));
    image_file::start(tasks, &image, data_dirs);
    tier_starts::start(tasks, settings.broker_id, &image, data_dirs);
    image
}

fn log_start(broker_id: BrokerId, url: &str, incarnation_id: IncarnationId, data_dir: &DataDir) {
    tracing::info!(
        event = "broker.started", %broker_id, %url, %incarnation_id,
        data_dir = %data_dir.path.display(), directory_id = %data_dir.id,
        "broker {broker_id} is listening at {url}",
    );
}

/// Opens the data directories. If the first disk has no space for the files of a new directory,
/// retries until space is available.
async fn open_data_dirs(settings: &Settings, tasks: &Tasks) -> Result<DataDirs, StartError> {
    let count = 1 + settings.more_data_dirs.len();
    if count > DATA_DIRS_MAX {
        return Err(StartError::Configuration(format!(
            "the broker has {count} data directories; the maximum is {DATA_DIRS_MAX}"
        )));
    }
    for dir in std::iter::once(&settings.data_dir).chain(&settings.more_data_dirs) {
        replica_manager::disk_space::release_ballast_if_needed(dir, settings.min_free_bytes);
    }
    let mut failures = 0;
    loop {
        let Settings { data_dir, more_data_dirs, cluster_id, broker_id, .. } = settings;
        let error = match DataDirs::open(data_dir, more_data_dirs, cluster_id, *broker_id) {
            Err(error) if error.is_shortage() => error,
            result => return result.map_err(|error| data_dir_error(&error)),
        };
        failures += 1;
        let retry_delay = DATA_DIR_BACK_OFF.pause(failures);
        tracing::error!(event = "data_dir.waiting", "{error}; next attempt in {} s", retry_delay.as_secs());
        if tokio::time::timeout(retry_delay, tasks.shutdown().requested()).await.is_ok() {
            return Err(data_dir_error(&error));
        }
    }
}

/// The port at which clients and other brokers reach the REST API.
fn advertised_port(settings: &Settings, listener: &transport::Listener) -> u16 {
    match settings.advertised_port {
        // Port 0 means any free port. The listener has the actual port.
        0 => listener.local_addr().map_or(0, |address| address.port()),
        port => port,
    }
}

/// The server of the REST API.
fn http_server(settings: &Settings, image: &SharedImage) -> HttpServer {
    let id = settings.broker_id;
    let image = Arc::clone(image);
    let own_address = move || Vec::from_iter(image.read(|state| state.broker(id)?.client_address()));
    HttpServer::new(HttpLimits::within(
        settings.file_shares.http_connections,
        MemoryShare::RestConnections,
        MemoryShare::RestResponses,
    ))
    .with_schema_registry()
    .with_kafka_addresses(own_address)
}

/// The HTTP client for metadata nodes and other brokers.
pub(crate) fn http_client(settings: &Settings) -> HttpClient {
    HttpClient::new(HttpOptions {
        connect_timeout: settings.timings.request_timeout,
        cluster_id: Some(settings.cluster_id.clone()),
        agent: Some(format!("dmq-broker/{}", settings.broker_id)),
        ..HttpOptions::default()
    })
}

/// The body of `GET /livez`.
fn livez(broker_id: BrokerId, incarnation_id: IncarnationId, public_key: BrokerPublicKey) -> Livez {
    let id = u64::try_from(broker_id.0).unwrap_or_default();
    Livez {
        alive: true,
        role: ProcessRole::Broker,
        id,
        incarnation_id,
        public_key: Some(public_key),
        max_feature_level: Some(FEATURE_LEVEL_MAX),
    }
}

/// Starts the controller link task. The returned channel receives the reason why the task ended.
/// Any reason other than leaving the cluster terminates the process.
fn start_link(task: ControllerLinkTask, tasks: &Tasks) -> watch::Receiver<Option<LinkEnd>> {
    let (sender, ended) = watch::channel(None);
    tasks.spawn(TaskKind::Coordinator, "controller.link", move |stop| async move {
        let Some(end) = stop.or(task.run()).await else { return Ok(()) };
        sender.send_replace(Some(end.clone()));
        if matches!(end, LinkEnd::Left { .. }) {
            stop.requested().await;
            return Ok(());
        }
        Err(end)
    });
    ended
}

/// The seed for the link's jitter, so that brokers do not all retry at the same time.
fn seed(incarnation: IncarnationId) -> u64 {
    let (high, low) = incarnation.0.as_u64_pair();
    high ^ low
}

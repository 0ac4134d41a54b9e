//! A broker that runs in the process of the test.

use std::{
    net::TcpStream,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use broker::{Broker, Settings};
use commit_log::disk::RealDisk;
use common::{BrokerId, ClusterId};
use http_api::{Readiness, StorageStatus, routes};
use metadata_cache::controller_handle::LinkStatus;
use metadata_client::{HttpClient, HttpOptions, HttpRequest, HttpResponse};
use runtime::{ShutdownReason, StartError, Tasks};
use settings::services_json::{BrokerTimings, ListenerEntry};

/// The time after which a test fails if a condition is still false.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until `condition` is true. Fails the test after [`WAIT_TIMEOUT`].
pub(crate) async fn eventually(what: &str, condition: impl AsyncFnMut() -> bool) {
    testkit::wait_until(what, WAIT_TIMEOUT, condition).await;
}

/// Returns a client whose requests fail only after [`WAIT_TIMEOUT`].
pub(super) fn http_client() -> HttpClient {
    HttpClient::new(HttpOptions {
        connect_timeout: WAIT_TIMEOUT,
        request_timeout: WAIT_TIMEOUT,
        ..HttpOptions::default()
    })
}

/// A running broker.
pub(crate) struct BrokerFixture {
    pub(crate) tasks: Tasks,
    broker: Broker,
    pub(crate) data_dir: PathBuf,
    http: HttpClient,
}

impl BrokerFixture {
    /// Returns settings with frequent heartbeats. Sessions and requests do not time out during a
    /// test, however slow the machine is.
    pub(crate) fn settings(metadata_nodes: Vec<String>, data_dir: &Path) -> Settings {
        Settings {
            simulated_store: None,
            broker_id: BrokerId(101),
            cluster_id: ClusterId("test".into()),
            listen_host: "127.0.0.1".into(),
            known_hosts: http_server::KnownHosts::default(),
            listen_port: 0,
            advertised_host: "127.0.0.1".into(),
            advertised_port: 0,
            listeners: Vec::new(),
            rack: None,
            data_dir: data_dir.to_owned(),
            log_disk: Arc::new(RealDisk),
            more_data_dirs: Vec::new(),
            metadata_nodes,
            timings: BrokerTimings {
                heartbeat: Duration::from_millis(50),
                session_timeout: WAIT_TIMEOUT * 10,
                request_timeout: WAIT_TIMEOUT * 2,
                metadata_refresh: WAIT_TIMEOUT * 10,
                ..BrokerTimings::default()
            },
            shutdown_timeout: Duration::from_secs(2),
            shutdown_wait: Duration::ZERO,
            delete_delay: Duration::from_millis(100),
            min_free_bytes: 0,
            brokers: 1,
            config: metadata_cache::broker_config::BrokerConfig::default(),
            file_shares: runtime::open_files::FileShares::of(10_000),
            security: settings::services_json::SecurityConfig::default(),
            is_dev_cluster: false,
        }
    }

    /// Like [`BrokerFixture::settings`], but with a single heartbeat at the start, so that the
    /// broker learns of changes only through pushes.
    pub(crate) fn settings_without_heartbeats(metadata_nodes: Vec<String>, data_dir: &Path) -> Settings {
        let mut settings = Self::settings(metadata_nodes, data_dir);
        settings.timings.heartbeat = WAIT_TIMEOUT * 2;
        settings
    }

    /// A Kafka listener on any free port.
    pub(crate) fn listener() -> ListenerEntry {
        ListenerEntry::plaintext("127.0.0.1", 0, "127.0.0.1")
    }

    pub(crate) async fn start(settings: Settings) -> Self {
        let tasks = Tasks::new();
        let data_dir = settings.data_dir.clone();
        let broker = Broker::start(settings, &tasks).await.unwrap();
        Self { tasks, broker, data_dir, http: http_client() }
    }

    /// Starts a broker and waits until it is ready.
    pub(crate) async fn start_ready(settings: Settings) -> Self {
        let broker = Self::start(settings).await;
        eventually("the broker is ready", async || broker.readiness().await.ready).await;
        broker
    }

    /// Waits until Kafka clients can connect, which is also possible if the broker is not ready.
    pub(crate) async fn wait_for_listener(&self) {
        eventually("clients can connect", async || TcpStream::connect(self.kafka_address()).is_ok()).await;
    }

    pub(crate) fn url(&self) -> &str {
        self.broker.url()
    }

    /// The address of the first Kafka listener.
    pub(crate) fn kafka_address(&self) -> String {
        self.kafka_addresses().remove(0)
    }

    pub(crate) fn kafka_addresses(&self) -> Vec<String> {
        self.broker.kafka_ports().iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }

    pub(crate) fn link_status(&self) -> LinkStatus {
        self.broker.link().status()
    }

    pub(crate) async fn get(&self, path: &str) -> HttpResponse {
        self.http.send(HttpRequest::get(format!("{}{path}", self.url()))).await.unwrap()
    }

    pub(crate) async fn status(&self) -> StorageStatus {
        self.get(routes::STORAGE_STATUS.path).await.json().unwrap()
    }

    pub(crate) async fn readiness(&self) -> Readiness {
        self.get("/readyz?verbose").await.json().unwrap()
    }

    /// Names of the replica directories in the data directory, sorted.
    pub(crate) fn dirs(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.data_dir).unwrap().map(Result::unwrap);
        let mut names: Vec<String> = entries
            .filter(|entry| entry.file_type().unwrap().is_dir() && entry.file_name() != "journal")
            .map(|entry| entry.file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    /// Waits until the broker ends. The caller has to cause that.
    pub(crate) async fn wait_for_end(self) -> Result<(), StartError> {
        self.broker.serve(&self.tasks).await
    }

    /// Shuts the broker down, as SIGTERM does.
    pub(crate) async fn stop(self) -> Result<(), StartError> {
        self.tasks.shutdown().request(ShutdownReason::Signal("SIGTERM"));
        self.wait_for_end().await
    }
}

//! Runs a metadata node and a broker in this process.
//!
//! Each port is bound once, by the socket that then serves it. So another process cannot take a
//! free port between its selection and its use.

use std::{fs, path::Path, time::Duration};

use broker::EmbeddedBroker;
use cli_support::{
    exit::{Exit, Failure},
    services::DEFAULT_FILE,
};
use common::{BrokerId, ClusterId, Endpoint};
use futures_util::future::BoxFuture;
use http_api::broker_configs::AlterBrokerConfigsRequest;
use local_cluster::wait_until_ready;
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use metadata_node::EmbeddedNode;
use operations::{Notify, cluster_file::initial::InitialState};
use runtime::{ShutdownReason, StartError, TaskKind, Tasks};
use serde::Serialize;
use settings::services_json::{BrokerEntry, ClusterConfig, DatabaseUrl, MetadataNodeEntry, join_paths};
use tokio::{sync::oneshot, time::timeout};

use super::settings::DevSettings;

/// An address instead of `localhost`, because another process can have the same port on `::1`.
const HOST: &str = "127.0.0.1";

const BROKER_ID: BrokerId = BrokerId(1);

/// How long each step of the start may take on an overloaded machine.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// How long each server may take to stop. Its data is deleted anyway.
const STOP_DEADLINE: Duration = Duration::from_secs(5);

/// No other broker can take over, so fencing this one would only fail the tests on a busy machine.
const SESSION_TIMEOUT: Duration = Duration::from_secs(600);

/// The ports of the cluster. 0 selects a free one.
#[derive(Debug, Clone, Copy)]
pub struct Ports {
    pub kafka: u16,
    pub rest: u16,
    pub node: u16,
}

/// The cluster to start.
pub struct DevPlan {
    pub ports: Ports,
    pub settings: DevSettings,
    pub initial_state: Option<InitialState>,
    pub notify: Notify,
}

/// The addresses of a running cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Addresses {
    /// `host:port` for Kafka clients.
    pub(super) bootstrap: String,
    rest_url: String,
    metadata_url: String,
    /// A `services.json` that describes the cluster.
    #[serde(skip)]
    pub(super) services_file: std::path::PathBuf,
}

impl Addresses {
    /// Returns the addresses as environment variables.
    pub fn variables(&self) -> [(&'static str, &str); 4] {
        [
            ("DMQ_BOOTSTRAP", &self.bootstrap),
            ("DMQ_REST_URL", &self.rest_url),
            ("DMQ_METADATA", &self.metadata_url),
            ("SCHEMA_REGISTRY_URL", &self.rest_url),
        ]
    }
}

/// The metadata node or the broker.
struct Server {
    tasks: Tasks,
    /// Receives the result of the server. `None` until it serves.
    ended: Option<oneshot::Receiver<Result<(), StartError>>>,
}

impl Server {
    fn new() -> Self {
        Self { tasks: Tasks::new(), ended: None }
    }

    fn serve(&mut self, owner: &Tasks, serving: BoxFuture<'static, Result<(), StartError>>) {
        let (sender, ended) = oneshot::channel();
        self.ended = Some(ended);
        owner.spawn(TaskKind::Background, "dev.server", |_stop| async move {
            let _ = sender.send(serving.await);
        });
    }

    async fn stop(self) {
        self.tasks.shutdown().request(ShutdownReason::Requested("`dmq dev` has ended".to_owned()));
        match self.ended {
            Some(ended) => drop(timeout(STOP_DEADLINE, ended).await),
            None => drop(self.tasks.drain(STOP_DEADLINE).await),
        }
    }
}

/// Owns both servers. Call [`DevCluster::stop`] also if the start has failed or was canceled.
pub(super) struct DevCluster {
    owner: Tasks,
    node: Server,
    broker: Server,
}

impl DevCluster {
    pub(super) fn new(owner: &Tasks) -> Self {
        Self { owner: owner.clone(), node: Server::new(), broker: Server::new() }
    }

    /// Starts both servers, and waits until the broker has the topics and settings of the plan.
    pub(super) async fn start(&mut self, plan: &DevPlan, directory: &Path) -> Result<Addresses, Failure> {
        let listener =
            runtime::listen::bind(HOST, plan.ports.node).await.map_err(|it| failure_of(it.into()))?;
        let node = node_entry(listener.local_addr()?.port(), directory);
        let metadata_url = node.url.clone();
        let mut config = ClusterConfig::local(0, 0);
        // A client that outlives its cluster must not mistake the next one on the port for it.
        config.cluster_id = ClusterId(format!("dmq-dev-{:08x}", fastrand::u32(..)));
        config.broker.session_timeout = SESSION_TIMEOUT;
        config.metadata_nodes.push(node);
        let node = EmbeddedNode::start(&config, listener, &self.node.tasks).await.map_err(failure_of)?;
        self.node.serve(&self.owner, Box::pin(node.serve()));
        // A broker that finds no controller backs off.
        wait_until_ready(&config.metadata_urls(), START_DEADLINE).await.map_err(Failure::failed)?;

        config.brokers = vec![broker_entry(plan.ports.rest, plan.ports.kafka, directory)];
        let broker = EmbeddedBroker::start(&config, BROKER_ID, plan.settings.at_start(), &self.broker.tasks);
        let broker = broker.await.map_err(failure_of)?;
        let rest_url = broker.url().to_owned();
        let rest_port = Endpoint::parse_url(&rest_url).map_or(0, |url| url.port());
        let kafka_port = broker.kafka_ports().first().copied().unwrap_or_default();
        let prepared = tokio::select! {
            prepared = prepare(&broker, plan, &metadata_url) => prepared,
            failure = self.failure() => Err(failure),
        };
        self.broker.serve(&self.owner, broker.serve());
        prepared?;

        config.brokers = vec![broker_entry(rest_port, kafka_port, directory)];
        let services_file = directory.join(DEFAULT_FILE);
        fs::write(&services_file, config.to_json())?;
        Ok(Addresses { bootstrap: format!("{HOST}:{kafka_port}"), rest_url, metadata_url, services_file })
    }

    /// Waits until a server fails.
    pub(super) async fn failure(&self) -> Failure {
        let (server, reason) = tokio::select! {
            reason = self.node.tasks.shutdown().requested() => ("metadata node", reason),
            reason = self.broker.tasks.shutdown().requested() => ("broker", reason),
        };
        Failure::failed(format!("the {server} of `dmq dev` has failed: {reason}"))
    }

    /// The broker stops first, because it needs the metadata node to leave the cluster.
    pub(super) async fn stop(self) {
        self.broker.stop().await;
        self.node.stop().await;
    }
}

async fn prepare(broker: &EmbeddedBroker, plan: &DevPlan, metadata_url: &str) -> Result<(), Failure> {
    let late = |what: &str| Failure::failed(format!("{what} within {} s", START_DEADLINE.as_secs()));
    let urls = [broker.url().to_owned()];
    wait_until_ready(&urls, START_DEADLINE).await.map_err(Failure::failed)?;
    let started = timeout(START_DEADLINE, broker.start_coordinators()).await;
    started.map_err(|_| late("the coordinators did not start"))?;
    let nodes = vec![metadata_url.to_owned()];
    let client = MetadataClient::new(HttpClient::default(), nodes, MetadataClientOptions::default());
    if let Some(state) = &plan.initial_state {
        state.apply(&client, plan.notify).await?;
    }
    if !plan.settings.stored.is_empty() {
        let request = AlterBrokerConfigsRequest { configs: plan.settings.stored.clone() };
        let stored = client.call(&api::alter_broker_configs(None, &request)).await;
        stored.map_err(|error| Failure::usage(format!("--set: {error}")))?;
    }
    let caught_up = timeout(START_DEADLINE, broker.catch_up()).await;
    caught_up.map_err(|_| late("the broker did not receive the topics and settings"))?;
    wait_until_ready(&urls, START_DEADLINE).await.map(drop).map_err(Failure::failed)
}

fn node_entry(port: u16, directory: &Path) -> MetadataNodeEntry {
    MetadataNodeEntry {
        host: HOST.to_owned(),
        url: Endpoint::new(HOST, port).url(),
        database: DatabaseUrl::sqlite(&directory.join("metadata/raft.db").to_string_lossy()),
        ..MetadataNodeEntry::local(1, port)
    }
}

fn broker_entry(rest_port: u16, kafka_port: u16, directory: &Path) -> BrokerEntry {
    BrokerEntry {
        host: HOST.to_owned(),
        url: Endpoint::new(HOST, rest_port).url(),
        data_dir: join_paths([directory.join("broker").to_string_lossy().into_owned()]),
        ..BrokerEntry::local(BROKER_ID.0, rest_port, Some(kafka_port))
    }
}

fn failure_of(error: StartError) -> Failure {
    match error {
        StartError::Configuration(message) => Failure::usage(message),
        StartError::Refused(message) => Failure::new(Exit::Refused, message),
        StartError::Failed(message) => Failure::failed(message),
    }
}

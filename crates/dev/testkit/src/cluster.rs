//! A cluster of real processes for a test. Any error fails the test and shows where the logs are.

#![expect(clippy::panic, reason = "an error in a test helper fails the test")]

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

use common::{NodeId, Partition};
use http_api::{
    StorageStatus,
    query::{Consistency, ReadQuery},
    routes,
};
pub use local_cluster::process::{broker_name, node_name};
use local_cluster::{ClusterSpec, Database, Leadership, LocalCluster, Observer, wait_for};
use metadata_client::{HttpClient, HttpRequest, MetadataClient, MetadataClientOptions, api};
use settings::services_json::ClusterConfig;
use tempfile::TempDir;

use crate::postgres::PostgresServer;

/// How long a cluster may take to start on a busy machine.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// Deadline for conditions that should take a second at most.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The databases of the metadata nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// One SQLite file for each node.
    Sqlite,
    /// One database for each node on a Postgres server that all tests of the process share.
    Postgres,
}

/// Waits until `check` returns a value. Fails the test after `deadline`.
///
/// # Panics
/// If all checks fail until `deadline`.
pub async fn eventually<T, E: Display>(
    what: &str,
    deadline: Duration,
    check: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    wait_for(what, deadline, check).await.unwrap_or_else(|error| panic!("{error}"))
}

/// Waits until `condition` is true. Fails the test after `deadline`.
///
/// # Panics
/// If it is not true in time.
pub async fn wait_until(what: &str, deadline: Duration, mut condition: impl AsyncFnMut() -> bool) {
    eventually(
        what,
        deadline,
        async || if condition().await { Ok(()) } else { Err("the condition is false") },
    )
    .await;
}

/// Waits until `observe` returns a value while one leader stays in office. Returns both.
///
/// A busy machine can cause an election at any time, and responses from different terms do not have
/// to agree.
///
/// # Panics
/// If no observation succeeds within one term in time.
pub async fn within_one_term<T, E: Display>(
    nodes: &Observer,
    mut observe: impl AsyncFnMut(&Leadership) -> Result<T, E>,
) -> (Leadership, T) {
    let leader = async || nodes.wait_for_leader(DEADLINE).await.map_err(|error| error.to_string());
    eventually("an observation succeeds within one term", 2 * DEADLINE, async || {
        let before = leader().await?;
        let observed = observe(&before).await.map_err(|error| error.to_string())?;
        let after = leader().await?;
        if after == before { Ok((after, observed)) } else { Err(format!("{before:?}, then {after:?}")) }
    })
    .await
}

/// A running cluster. Its processes end with the test.
#[derive(Debug)]
pub struct Cluster {
    local: LocalCluster,
    observer: Observer,
    client: MetadataClient,
    /// `None` if the test failed and the files are being kept.
    directory: Option<TempDir>,
}

impl Cluster {
    /// Starts a cluster of this `dmq` binary and waits until it is ready. `configure` may change
    /// its specification.
    ///
    /// # Panics
    /// If it does not become ready.
    pub async fn start(program: &Path, storage: Storage, configure: impl FnOnce(&mut ClusterSpec)) -> Self {
        let mut cluster = Self::launch(program, storage, configure).await;
        if let Err(error) = cluster.local.wait_until_ready(START_DEADLINE).await {
            panic!("the cluster does not become ready: {error}");
        }
        cluster
    }

    /// Starts a cluster and does not wait until it is ready.
    ///
    /// # Panics
    /// If a process cannot be started.
    pub async fn launch(program: &Path, storage: Storage, configure: impl FnOnce(&mut ClusterSpec)) -> Self {
        let directory = match tempfile::Builder::new().prefix("dmq-test-").tempdir() {
            Ok(directory) => directory,
            Err(error) => panic!("cannot create a temporary directory: {error}"),
        };
        let mut spec = ClusterSpec::new(program, directory.path());
        configure(&mut spec);
        if storage == Storage::Postgres {
            let server = PostgresServer::shared();
            let database = |_| match server.create_database("node") {
                Ok(name) => server.tcp_url(&name),
                Err(error) => panic!("{error}"),
            };
            spec.database = Database::Postgres { urls: (0..spec.nodes).map(database).collect() };
        }
        let local = match LocalCluster::start(spec).await {
            Ok(local) => local,
            Err(error) => panic!("{error}"),
        };
        let observer = local.observer();
        let client =
            MetadataClient::new(HttpClient::default(), observer.urls(), MetadataClientOptions::default());
        Self { local, observer, client, directory: Some(directory) }
    }

    pub fn local(&mut self) -> &mut LocalCluster {
        &mut self.local
    }

    /// An external observer of the metadata nodes.
    pub fn observer(&self) -> &Observer {
        &self.observer
    }

    /// A client that follows the leader.
    pub fn client(&self) -> &MetadataClient {
        &self.client
    }

    /// The database URL of each metadata node, as in `services.json`.
    ///
    /// # Panics
    /// If `services.json` is missing.
    pub fn databases(&self) -> Vec<String> {
        let text =
            std::fs::read_to_string(self.local.services_file()).unwrap_or_else(|error| panic!("{error}"));
        let file: serde_json::Value = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}"));
        let nodes = file.pointer("/services/metadata-services").and_then(serde_json::Value::as_array);
        let names = nodes.into_iter().flatten().filter_map(|node| node.get("database")?.as_str());
        names.map(str::to_owned).collect()
    }

    pub fn config(&self) -> &ClusterConfig {
        self.local.config()
    }

    /// The directory with `services.json`, data and logs.
    pub fn directory(&self) -> PathBuf {
        self.local.directory().to_owned()
    }

    /// Waits until all running nodes agree on a leader.
    ///
    /// # Panics
    /// If they do not agree in time.
    pub async fn leader(&self) -> Leadership {
        let down: Vec<NodeId> =
            self.local.members().iter().filter(|m| m.pid.is_none()).map(|m| NodeId(m.id)).collect();
        let observer = self.observer.without(&down);
        observer.wait_for_leader(DEADLINE).await.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Sends SIGKILL to a process and waits until it has ended.
    ///
    /// # Panics
    /// If it is not running.
    pub async fn kill(&mut self, name: &str) {
        let process = self.process(name);
        if let Err(error) = process.kill().await {
            panic!("{error}");
        }
    }

    /// Sends SIGTERM to a process and waits until it has ended.
    ///
    /// # Panics
    /// If it is not running, or does not exit in time.
    pub async fn terminate(&mut self, name: &str) -> ExitStatus {
        let process = self.process(name);
        process.terminate(DEADLINE).await.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Sends SIGSTOP to a process.
    ///
    /// # Panics
    /// If it is not running.
    pub fn pause(&mut self, name: &str) {
        self.process(name).pause().unwrap_or_else(|error| panic!("{error}"));
    }

    /// Sends SIGCONT to a process.
    ///
    /// # Panics
    /// If it is not running.
    pub fn resume(&mut self, name: &str) {
        self.process(name).resume().unwrap_or_else(|error| panic!("{error}"));
    }

    /// Starts a stopped process. Does not wait until it is ready.
    ///
    /// # Panics
    /// If it cannot be started.
    pub async fn restart(&mut self, name: &str) {
        let process = self.process(name);
        if let Err(error) = process.start().await {
            panic!("{error}");
        }
    }

    /// Waits until all running processes are ready.
    ///
    /// # Panics
    /// If a process is not ready in time.
    pub async fn wait_until_ready(&mut self) {
        if let Err(error) = self.local.wait_until_ready(START_DEADLINE).await {
            panic!("{error}");
        }
    }

    /// Waits until each partition of a topic has a leader, and all of its replicas are in sync.
    ///
    /// # Panics
    /// If they are not in sync in time.
    pub async fn wait_until_in_sync(&self, topic: &str) {
        eventually("all replicas are in sync", START_DEADLINE, async || {
            let topic = self.client.call(&api::topic(topic)).await.map_err(|error| error.to_string())?;
            let is_behind = |it: &&Partition| it.leader.is_none() || it.isr.len() < it.replicas.len();
            match topic.partitions.iter().find(is_behind) {
                None => Ok(()),
                Some(partition) => Err(format!("{partition:?}")),
            }
        })
        .await;
    }

    /// Waits until all running brokers have applied the changes that were acknowledged so far.
    ///
    /// # Panics
    /// If a broker does not apply them in time.
    pub async fn wait_for_metadata(&self) {
        let read = api::cluster().query(&ReadQuery { consistency: Consistency::Linearizable });
        let newest = eventually("the version is known", DEADLINE, async || self.client.call(&read).await);
        let newest = newest.await.version;
        for member in self.local.members() {
            if member.pid.is_none() || !member.name.starts_with("broker-") {
                continue;
            }
            eventually(&format!("{} has version {newest}", member.name), DEADLINE, async || {
                let request = HttpRequest::get(format!("{}{}", member.url, routes::STORAGE_STATUS.path));
                let reply = self.client.http().send(request).await.map_err(|error| error.to_string())?;
                let status: StorageStatus = reply.json().map_err(|error| error.to_string())?;
                let version = status.metadata_version;
                if version >= newest { Ok(()) } else { Err(format!("it has version {version}")) }
            })
            .await;
        }
    }

    fn process(&mut self, name: &str) -> &mut local_cluster::Process {
        self.local.process_mut(name).unwrap_or_else(|error| panic!("{error}"))
    }
}

impl Drop for Cluster {
    #[expect(clippy::print_stderr, reason = "the output of a failed test contains the end of the logs")]
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let Some(directory) = self.directory.take() else { return };
        eprintln!("the cluster's files are kept in {}", directory.keep().display());
        for member in self.local.members() {
            if let Ok(process) = self.local.process(&member.name) {
                eprintln!("--- end of {}\n{}", member.log.display(), process.log_tail(15));
            }
        }
    }
}

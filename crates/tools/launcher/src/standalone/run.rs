//! Runs the standalone broker and its metadata node as child processes.

use std::{
    collections::BTreeSet,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use cli_support::{
    exit::{Exit, Failure},
    services::{CLUSTER_DIRECTORY, SERVICES_FILE},
};
use common::{Endpoint, ListenerName, endpoint::is_loopback};
use http_api::broker_configs::AlterBrokerConfigsRequest;
use itertools::Itertools as _;
use local_cluster::{
    ControlServer, LaunchOptions, LocalCluster, Role,
    process::broker_name,
    supervisor::{Reporter, Supervisor},
};
use metadata_client::{MetadataClient, api};
use runtime::{
    Tasks,
    memory::{DividedLimit, LIMIT_VARIABLE},
    telemetry::LogOptions,
};
use settings::{
    Configs,
    services_json::{BrokerEntry, ClusterConfig, DatabaseUrl, ListenerEntry, MetadataNodeEntry, join_paths},
};
use tokio::sync::mpsc;

use super::{
    environment::Properties,
    listeners::{ANY_HOST, LOOPBACK},
    variables::StandaloneConfig,
};
use crate::up::run::{ECHO_LINES, failure_of};

/// How long the metadata node may take to start.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// The default log directories of Kafka's images. Without `log.dirs`, a volume at one of them gets
/// the data.
const VOLUMES: [&str; 3] = ["/tmp/kraft-combined-logs", "/tmp/kafka-logs", "/var/lib/kafka/data"];

/// The ports that no `KAFKA_*` variable describes. If a Kafka listener has one of them, the next
/// higher one is used.
#[derive(Debug, Clone, Copy)]
pub struct OwnPorts {
    pub rest_port: u16,
    pub metadata_port: u16,
    /// The Kafka listener through which the broker reaches itself.
    pub loopback_port: u16,
}

/// The options that no variable describes, and the receivers of events.
pub struct StandaloneOptions<'a> {
    pub ports: OwnPorts,
    pub log: LogOptions,
    /// Creates a client for the metadata nodes at these URLs.
    pub connect: &'a dyn Fn(Vec<String>) -> Result<MetadataClient, Failure>,
    pub reporter: Box<dyn Reporter>,
    /// Called when the broker is ready.
    pub announce: fn(&StandaloneConfig),
}

/// Runs the processes until a signal arrives, or until none is left.
pub async fn run_standalone(options: StandaloneOptions<'_>) -> Result<(), Failure> {
    let StandaloneOptions { ports, log, connect, reporter, announce } = options;
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)?;
    let mut standalone = Properties::of_process().and_then(StandaloneConfig::new).map_err(Failure::usage)?;
    for (why, origins) in &standalone.ignored {
        reporter.inform(&format!("Ignored, because {why}: {}", origins.join(", ")));
    }
    if standalone.log_dirs.is_empty() {
        standalone.log_dirs.extend(VOLUMES.into_iter().find(|it| is_mount_point(it)).map(str::to_owned));
    }
    refuse_kafka_data(&standalone.log_dirs)?;
    let directory = std::path::absolute(CLUSTER_DIRECTORY).map_err(Failure::failed)?;
    let config = cluster_config(&standalone, ports, &directory)?;
    let control = ControlServer::bind(&directory).map_err(|error| {
        Failure::new(Exit::Refused, format!("cannot use the directory {}: {error}", directory.display()))
    })?;
    let (echo, lines) = mpsc::channel(ECHO_LINES);
    let launch = LaunchOptions {
        program: std::env::current_exe().unwrap_or_else(|_| "dmq".into()),
        services_file: directory.join(SERVICES_FILE),
        directory,
        config,
        secrets: Vec::new(),
        log,
        echo: Some(echo),
    };
    let mut cluster = LocalCluster::launch(launch).map_err(failure_of)?;
    let settings = standalone.start_settings.iter().map(|(name, value)| format!("{name}={value}"));
    let own_settings = std::env::var("DMQ_SET").ok().filter(|it| !it.is_empty());
    let broker = cluster.process_mut(&broker_name(standalone.broker_id)).map_err(failure_of)?;
    broker.set_variable("DMQ_SET", settings.chain(own_settings).join(","));
    if let Some(limit) = DividedLimit::of_process() {
        for member in cluster.members() {
            let bytes = if member.role == Role::Broker { limit.broker_bytes } else { limit.node_bytes };
            let process = cluster.process_mut(&member.name).map_err(failure_of)?;
            process.set_variable(LIMIT_VARIABLE, bytes.to_string());
        }
    }

    let mut running = Supervisor::new(cluster, control, reporter);
    let mut lines = Some(lines);
    let started = async {
        store_settings(&mut running.cluster, &standalone.stored_settings, connect).await?;
        running.start(&tasks, &mut lines).await.map_err(failure_of)
    };
    let started = started.await;
    if let Ok(Some(_)) = started {
        announce(&standalone);
        running.run(&tasks, &mut lines).await;
    }
    running.stop(lines).await;
    started.and_then(|_| running.check_exits().map_err(Failure::failed))
}

fn is_mount_point(directory: &str) -> bool {
    let device = |path: &str| std::fs::metadata(path).ok().map(|metadata| metadata.dev());
    device(directory) != device(&format!("{directory}/.."))
}

/// Otherwise, the topics in such a directory would seem to be lost.
fn refuse_kafka_data(log_dirs: &[String]) -> Result<(), Failure> {
    match log_dirs.iter().find(|directory| Path::new(directory).join("meta.properties").exists()) {
        Some(directory) => Err(Failure::new(
            Exit::Refused,
            format!(
                "{directory} contains data of Apache Kafka, which has another format; use an empty volume"
            ),
        )),
        None => Ok(()),
    }
}

/// Describes both processes. All data is in `KAFKA_LOG_DIRS`, where a volume may be, or else in
/// `directory`.
pub(super) fn cluster_config(
    standalone: &StandaloneConfig,
    ports: OwnPorts,
    directory: &Path,
) -> Result<ClusterConfig, Failure> {
    let mut taken: BTreeSet<u16> = standalone.listeners.iter().map(|listener| listener.port).collect();
    let [rest_port, metadata_port, loopback_port] =
        [ports.rest_port, ports.metadata_port, ports.loopback_port]
            .map(|first| (first..=u16::MAX).find(|port| taken.insert(*port)).unwrap_or(first));
    let is_local = standalone.listeners.iter().all(|listener| is_loopback(&listener.host));
    let host = if is_local { LOOPBACK } else { ANY_HOST };
    let log_dirs: Vec<PathBuf> = standalone.log_dirs.iter().map(PathBuf::from).collect();
    let first = log_dirs.first().map_or(directory, PathBuf::as_path);
    let broker_dirs = std::iter::once(first).chain(log_dirs.iter().skip(1).map(PathBuf::as_path));
    // The broker reaches itself through its first listener. The advertised addresses of the others
    // may work only outside the container.
    let loopback = ListenerEntry {
        name: ListenerName::new("DMQ_LOOPBACK").map_err(Failure::failed)?,
        ..ListenerEntry::plaintext(LOOPBACK, loopback_port, LOOPBACK)
    };

    let mut config = ClusterConfig::local(0, 0);
    config.cluster_id = standalone.cluster_id.clone();
    config.security.is_mode_set = true;
    config.metadata_nodes.push(MetadataNodeEntry {
        host: host.to_owned(),
        url: Endpoint::new(LOOPBACK, metadata_port).url(),
        database: DatabaseUrl::sqlite(&first.join("metadata/raft.db").to_string_lossy()),
        ..MetadataNodeEntry::local(1, metadata_port)
    });
    config.brokers.push(BrokerEntry {
        host: host.to_owned(),
        url: Endpoint::new(LOOPBACK, rest_port).url(),
        listeners: std::iter::once(loopback).chain(standalone.listeners.iter().cloned()).collect(),
        data_dir: join_paths(broker_dirs.map(|it| it.join("broker").to_string_lossy().into_owned())),
        rack: standalone.rack.clone(),
        ..BrokerEntry::local(standalone.broker_id.0, rest_port, None)
    });
    // The parser checks the bounds of all fields.
    ClusterConfig::parse(&config.to_json())
        .map_err(|errors| Failure::usage(format!("the settings describe an invalid broker:\n{errors}")))
}

/// Stores the settings before the broker starts, so that its first client gets them.
async fn store_settings(
    cluster: &mut LocalCluster,
    settings: &Configs,
    connect: &dyn Fn(Vec<String>) -> Result<MetadataClient, Failure>,
) -> Result<(), Failure> {
    if settings.is_empty() {
        return Ok(());
    }
    cluster.start_role(Role::Metadata).await.map_err(failure_of)?;
    cluster.wait_until_ready(START_DEADLINE).await.map_err(failure_of)?;
    let configs = settings.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
    let request = AlterBrokerConfigsRequest { configs };
    connect(cluster.config().metadata_urls())?.call(&api::alter_broker_configs(None, &request)).await?;
    Ok(())
}

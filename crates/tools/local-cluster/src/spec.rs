//! Describes a cluster for tests and drills, and creates its `services.json`.

use std::{path::PathBuf, time::Duration};

use common::{BrokerId, ClusterId, Endpoint};
use settings::services_json::{
    AuthorizationMode, BrokerEntry, ClusterConfig, DatabaseUrl, MetadataNodeEntry, SecurityConfig,
    SecurityMode, TimingProfile, join_paths,
};

use crate::certificates::ADMIN;

/// The default host.
const LOOPBACK: &str = "127.0.0.1";

/// A cluster on free ports in its own directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSpec {
    /// The `dmq` binary.
    pub program: PathBuf,
    /// The directory for `services.json`, data and logs.
    pub directory: PathBuf,
    /// The host name or address on which all processes listen.
    pub host: String,
    /// Number of metadata nodes. Their ids are 1, 2, 3, ...
    pub nodes: u64,
    /// Number of brokers. Their ids are 101, 102, 103, ...
    pub brokers: u64,
    /// Brokers that [`LocalCluster::start`](crate::LocalCluster::start) does not start.
    pub absent_brokers: Vec<BrokerId>,
    /// The databases of the metadata nodes.
    pub database: Database,
    /// Timings of the quorum.
    pub profile: TimingProfile,
    /// Timings of the brokers; `None` for the defaults of `services.json`.
    pub broker: Option<BrokerTimings>,
    /// Whether fault proxies are placed in front of the metadata nodes and of the brokers' Kafka
    /// ports.
    pub fault_proxies: bool,
    /// Whether [`LocalCluster::set_clock`](crate::LocalCluster::set_clock) can change the wall
    /// clock of each process. Needs `libfaketime`.
    pub skewed_clocks: bool,
    /// Whether each broker reads its [`sync_delay_file`](crate::sync_delay_file).
    pub slow_disks: bool,
    /// Settings for all brokers, by their Kafka names, such as `num.partitions=4`.
    pub settings: Vec<String>,
    /// Whether connections are encrypted. The functions of this crate use plain connections unless
    /// the process has TLS settings (`transport::install`).
    pub security: SecurityMode,
    /// Whether ACLs are enforced. Programs on this machine log in as [`ADMIN`].
    pub authorization: AuthorizationMode,
    pub json_logs: bool,
    /// Environment variables of all processes.
    pub variables: Vec<(String, String)>,
}

/// The databases of the metadata nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Database {
    /// Each node has a file in the cluster's directory.
    #[default]
    Sqlite,
    /// Each node has a Postgres database.
    Postgres {
        /// The database URLs, ordered by node id.
        urls: Vec<String>,
    },
}

/// Timings of the brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerTimings {
    pub heartbeat_ms: u64,
    /// Time without a heartbeat after which a broker is OFFLINE.
    pub session_timeout_ms: u64,
    /// Interval at which a broker pulls metadata even if it receives no notification.
    pub metadata_refresh_ms: u64,
}

impl ClusterSpec {
    /// Three metadata nodes and three brokers on SQLite, with default timings.
    pub fn new(program: impl Into<PathBuf>, directory: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            directory: directory.into(),
            host: LOOPBACK.to_owned(),
            nodes: 3,
            brokers: 3,
            absent_brokers: Vec::new(),
            database: Database::Sqlite,
            profile: TimingProfile::Local,
            broker: None,
            fault_proxies: false,
            skewed_clocks: false,
            slow_disks: false,
            settings: Vec::new(),
            security: SecurityMode::Off,
            authorization: AuthorizationMode::Off,
            json_logs: false,
            variables: Vec::new(),
        }
    }

    /// Creates the configuration. `nodes` contains (id, port, URL), `brokers` contains (id, port,
    /// Kafka port).
    pub(crate) fn config(&self, nodes: &[(u64, u16, String)], brokers: &[(i32, u16, u16)]) -> ClusterConfig {
        let mut config = ClusterConfig::local(0, 0);
        config.cluster_id = ClusterId(format!("local-{}", uuid::Uuid::new_v4()));
        if self.security != SecurityMode::Off {
            let directory = self.directory.join("security").display().to_string();
            config.security = SecurityConfig {
                mode: self.security,
                is_mode_set: true,
                directory,
                authorization: self.authorization,
                super_users: Some(format!("User:{ADMIN}")),
                certificate_names: None,
                oidc: None,
            };
        }
        let node = |(position, (id, port, url)): (usize, &(u64, u16, String))| MetadataNodeEntry {
            host: self.host.clone(),
            url: url.clone(),
            database: self.database_of(position, *id),
            ..MetadataNodeEntry::local(*id, *port)
        };
        config.metadata_nodes = nodes.iter().enumerate().map(node).collect();
        let broker = |((id, port, kafka_port), rack): (&(i32, u16, u16), &&str)| BrokerEntry {
            host: self.host.clone(),
            url: Endpoint::new(&self.host, *port).url(),
            data_dir: join_paths([self.directory.join(format!("broker-{id}")).to_string_lossy()]),
            rack: Some((*rack).to_owned()),
            ..BrokerEntry::local(*id, *port, Some(*kafka_port))
        };
        config.brokers = brokers.iter().zip(["a", "b", "c"].iter().cycle()).map(broker).collect();
        (config.profile, config.raft) = (self.profile, self.profile.raft());
        if let Some(broker) = self.broker {
            config.broker.heartbeat = Duration::from_millis(broker.heartbeat_ms);
            config.broker.session_timeout = Duration::from_millis(broker.session_timeout_ms);
            config.broker.request_timeout =
                config.broker.request_timeout.min(config.broker.session_timeout / 3);
            config.broker.metadata_refresh = Duration::from_millis(broker.metadata_refresh_ms);
        }
        config
    }

    fn database_of(&self, position: usize, id: u64) -> DatabaseUrl {
        let own_file = || self.directory.join(format!("metadata-{id}/raft.db")).display().to_string();
        let url = match &self.database {
            Database::Postgres { urls } => urls.get(position).and_then(|url| DatabaseUrl::parse(url).ok()),
            Database::Sqlite => None,
        };
        url.unwrap_or_else(|| DatabaseUrl::sqlite(&own_file()))
    }
}

//! The parsed configuration of a cluster.

use common::{BrokerId, ClusterId, Endpoint, NodeId};

use super::{
    broker_defaults::BrokerDefaults,
    checks,
    database::DatabaseUrl,
    error::ConfigErrors,
    listeners::ListenerEntry,
    path_list::split_paths,
    read, render,
    security::SecurityConfig,
    timings::{BrokerTimings, RaftTimings, TimingProfile},
};

/// The members of a cluster and its timings. In a valid configuration, ids, addresses, directories
/// and databases are unique, and the timings are consistent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    pub cluster_id: ClusterId,
    /// The metadata nodes, in file order. At least one.
    pub metadata_nodes: Vec<MetadataNodeEntry>,
    /// The brokers, in file order.
    pub brokers: Vec<BrokerEntry>,
    /// The entry of the brokers that are not in `brokers`.
    pub broker_defaults: Option<BrokerDefaults>,
    /// The profile from which `raft` takes its defaults.
    pub profile: TimingProfile,
    /// Timings between metadata nodes.
    pub raft: RaftTimings,
    /// Timings between brokers and the controller.
    pub broker: BrokerTimings,
    /// Encryption of all connections.
    pub security: SecurityConfig,
    /// Warnings about settings that are valid, but probably not intended, for example an even
    /// number of metadata nodes.
    pub warnings: Vec<String>,
}

/// A metadata node in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetadataNodeEntry {
    /// The id. At least 1.
    pub id: NodeId,
    /// The address to listen on.
    pub host: String,
    /// The port of the REST API and of Raft.
    pub port: u16,
    /// The URL at which others reach the node, without a trailing `/`.
    pub url: String,
    /// The database. Variables such as `${VAR}` are not expanded yet.
    pub database: DatabaseUrl,
}

/// A broker in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerEntry {
    pub id: BrokerId,
    /// The address to listen on.
    pub host: String,
    /// The port of the REST API.
    pub port: u16,
    /// The URL at which others reach the REST API, without a trailing `/`.
    pub url: String,
    /// The port of the Kafka listener, if the broker has a single listener without a name.
    pub kafka_port: Option<u16>,
    /// The host at which Kafka clients reach the broker, if it differs from the host in `url`.
    pub kafka_host: Option<String>,
    /// The named Kafka listeners. [`BrokerEntry::kafka_listeners`] covers both these and
    /// `kafka_port`.
    pub listeners: Vec<ListenerEntry>,
    /// The replica data directories, in the list format that [`split_paths`] parses.
    pub data_dir: String,
    /// The failure domain.
    pub rack: Option<String>,
}

impl ClusterConfig {
    /// Parses and checks the text of a `services.json`.
    ///
    /// # Errors
    /// Returns all errors in the text.
    pub fn parse(text: &str) -> Result<Self, ConfigErrors> {
        let (mut config, mut errors) = read::cluster(text)?;
        errors.extend(checks::all(&config));
        if !errors.is_empty() {
            return Err(ConfigErrors(errors));
        }
        config.warnings = checks::warnings(&config);
        Ok(config)
    }

    /// Returns the cluster that `dmq up` starts without a file. All processes run on this machine,
    /// on the default ports.
    pub fn local(metadata_nodes: u16, brokers: u16) -> Self {
        let metadata_nodes =
            (1..=metadata_nodes).map(|n| MetadataNodeEntry::local(u64::from(n), 9090_u16.saturating_add(n)));
        let brokers = (1..=brokers).map(|n| {
            let rack = char::from(b'a' + u8::try_from((n - 1) % 3).unwrap_or(0));
            BrokerEntry {
                rack: Some(rack.to_string()),
                ..BrokerEntry::local(
                    i32::from(n) + 100,
                    8080_u16.saturating_add(n),
                    Some(local_kafka_port(n)),
                )
            }
        });
        Self {
            cluster_id: ClusterId("dmq-local".to_owned()),
            metadata_nodes: metadata_nodes.collect(),
            brokers: brokers.collect(),
            broker_defaults: None,
            profile: TimingProfile::Local,
            raft: TimingProfile::Local.raft(),
            broker: BrokerTimings::default(),
            security: SecurityConfig::default(),
            warnings: Vec::new(),
        }
    }

    /// Checks a configuration that was created or changed in code.
    ///
    /// # Errors
    /// Returns all errors in the configuration.
    pub fn check(&self) -> Result<(), ConfigErrors> {
        let errors = checks::all(self);
        if errors.is_empty() { Ok(()) } else { Err(ConfigErrors(errors)) }
    }

    /// Returns the text of a `services.json` with this configuration.
    pub fn to_json(&self) -> String {
        render::cluster(self)
    }

    /// Returns the metadata node with this id.
    pub fn metadata_node(&self, id: NodeId) -> Option<&MetadataNodeEntry> {
        self.metadata_nodes.iter().find(|node| node.id == id)
    }

    /// Returns the broker with this id.
    pub fn broker(&self, id: BrokerId) -> Option<&BrokerEntry> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    /// Returns the URLs of all metadata nodes.
    pub fn metadata_urls(&self) -> Vec<String> {
        self.metadata_nodes.iter().map(|node| node.url.clone()).collect()
    }
}

impl MetadataNodeEntry {
    /// Returns a node on this machine. All other fields have their `services.json` defaults.
    pub fn local(id: u64, port: u16) -> Self {
        Self {
            id: NodeId(id),
            host: "localhost".to_owned(),
            port,
            url: Endpoint::new("localhost", port).url(),
            database: default_database(id),
        }
    }
}

impl BrokerEntry {
    /// Returns a broker on this machine. All other fields have their `services.json` defaults.
    pub fn local(id: i32, port: u16, kafka_port: Option<u16>) -> Self {
        Self {
            id: BrokerId(id),
            host: "localhost".to_owned(),
            port,
            url: Endpoint::new("localhost", port).url(),
            kafka_port,
            kafka_host: None,
            listeners: Vec::new(),
            data_dir: default_data_dir(id),
            rack: None,
        }
    }

    /// Returns the replica data directories.
    pub fn data_dirs(&self) -> Vec<String> {
        split_paths(&self.data_dir)
    }
}

/// Returns port 19092 for broker 101, 19093 for broker 102, and so on. These are below Linux's
/// ephemeral ports (32768 and up), which outgoing connections can occupy.
fn local_kafka_port(n: u16) -> u16 {
    19_091_u16.saturating_add(n)
}

pub(super) fn default_database(id: u64) -> DatabaseUrl {
    DatabaseUrl::sqlite(&format!("data/metadata-{id}/raft.db"))
}

pub(super) fn default_data_dir(id: i32) -> String {
    format!("data/broker-{id}")
}

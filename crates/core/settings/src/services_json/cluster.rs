//! The parsed configuration of a cluster.

use common::{BrokerId, ClusterId, NodeId, endpoint::is_loopback};
use serde_json::{Value, json};

use super::{
    broker_defaults::{BROKER_DEFAULTS, BrokerDefaults},
    error::{ConfigError, ConfigErrors},
    fields::{BROKERS_MAX, FieldKind, METADATA_NODES_MAX, Presence, Section, field},
    json::JsonNode,
    listeners::LISTENER,
    members::{
        BROKER, BrokerEntry, METADATA_NODE, MetadataNodeEntry, read_broker, read_metadata_node, write_broker,
        write_metadata_node,
    },
    read::ObjectReader,
    security::{OIDC, SECURITY, SecurityConfig, read_security, write_security},
    timings::{
        BROKER_TIMINGS, BrokerTimings, RAFT, RaftTimings, TimingProfile, read_broker_timings, read_raft,
        write_broker_timings, write_raft,
    },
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

impl ClusterConfig {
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

    /// Returns the text of a `services.json` with this configuration.
    pub fn to_json(&self) -> String {
        write_cluster(self)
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

/// Returns port 19092 for broker 101, 19093 for broker 102, and so on. These are below Linux's
/// ephemeral ports (32768 and up), which outgoing connections can occupy.
fn local_kafka_port(n: u16) -> u16 {
    19_091_u16.saturating_add(n)
}

/// The top level of the file.
pub(super) static FILE: Section = Section {
    title: "services.json",
    description: "The members of a cluster and its timings.",
    fields: &[
        field(
            "clusterId",
            FieldKind::Name(64),
            Presence::Required,
            "Name of the cluster. Nodes, brokers and databases of other clusters are rejected.",
        ),
        field("services", FieldKind::Section(&SERVICES), Presence::Required, "The processes of the cluster."),
        field("raft", FieldKind::Section(&RAFT), Presence::Default("{}"), "Timings between metadata nodes."),
        field(
            "broker",
            FieldKind::Section(&BROKER_TIMINGS),
            Presence::Default("{}"),
            "Timings between brokers and the controller.",
        ),
        field(
            "security",
            FieldKind::Section(&SECURITY),
            Presence::Default("{}"),
            "Encryption of all connections, and permissions.",
        ),
    ],
};

/// `services`.
pub(super) static SERVICES: Section = Section {
    title: "services",
    description: "The processes of the cluster.",
    fields: &[
        field(
            "metadata-services",
            FieldKind::List(&METADATA_NODE, 1, METADATA_NODES_MAX),
            Presence::Required,
            "The metadata nodes. Use an odd number: one node more tolerates no additional failure.",
        ),
        field(
            "storage-services",
            FieldKind::List(&BROKER, 0, BROKERS_MAX),
            Presence::Default("[]"),
            "The brokers that start with the cluster. Others can register later.",
        ),
        field(
            "storage-defaults",
            FieldKind::Section(&BROKER_DEFAULTS),
            Presence::Derived("only listed brokers can start"),
            "The entry of all brokers that `storage-services` does not list.",
        ),
    ],
};

/// All sections, in documentation order.
pub(super) static SECTIONS: [&Section; 10] = [
    &FILE,
    &SERVICES,
    &METADATA_NODE,
    &BROKER,
    &LISTENER,
    &BROKER_DEFAULTS,
    &RAFT,
    &BROKER_TIMINGS,
    &SECURITY,
    &OIDC,
];

/// The maximum size of the file. Even large clusters need only a few hundred kB.
const FILE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Parses the text.
///
/// An invalid field is replaced by its default, so that the rest of the file can be checked as
/// well. The configuration is valid only if the list of errors is empty.
pub(super) fn read_cluster(text: &str) -> Result<(ClusterConfig, Vec<ConfigError>), ConfigErrors> {
    let file_error = |problem: String| ConfigErrors(vec![ConfigError { path: "(file)".to_owned(), problem }]);
    if text.len() > FILE_BYTES_MAX {
        return Err(file_error(format!(
            "the file is {} bytes long; the maximum is {FILE_BYTES_MAX}",
            text.len()
        )));
    }
    let node: JsonNode =
        serde_json::from_str(text).map_err(|error| file_error(format!("invalid JSON: {error}")))?;
    let mut errors = Vec::new();
    let file = ObjectReader::new(String::new(), &node, &FILE, &mut errors);
    let services = file.section("services", &mut errors);
    let metadata_nodes: Vec<MetadataNodeEntry> = services
        .list("metadata-services", &mut errors)
        .iter()
        .map(|node| read_metadata_node(node, &mut errors))
        .collect();
    let brokers = services
        .list("storage-services", &mut errors)
        .iter()
        .map(|node| read_broker(node, &mut errors))
        .collect();
    let broker_defaults = services.entry("storage-defaults", &mut errors).1.cloned().map(BrokerDefaults);
    let all_loopback = metadata_nodes.iter().all(|node| is_loopback(&node.host));
    let (profile, raft) = read_raft(&file.section("raft", &mut errors), all_loopback, &mut errors);
    let broker = read_broker_timings(&file.section("broker", &mut errors), &mut errors);
    let cluster_id = ClusterId(file.text("clusterId", &mut errors).unwrap_or_default());
    let security = read_security(&file.section("security", &mut errors), &mut errors);
    let warnings = Vec::new();
    let config = ClusterConfig {
        cluster_id,
        metadata_nodes,
        brokers,
        broker_defaults,
        profile,
        raft,
        broker,
        security,
        warnings,
    };
    Ok((config, errors))
}

fn write_cluster(config: &ClusterConfig) -> String {
    let nodes: Vec<Value> = config.metadata_nodes.iter().map(write_metadata_node).collect();
    let brokers: Vec<Value> = config.brokers.iter().map(write_broker).collect();
    let mut value = json!({
        "clusterId": config.cluster_id,
        "services": {"metadata-services": nodes, "storage-services": brokers},
        "raft": write_raft(config.profile, &config.raft),
        "broker": write_broker_timings(&config.broker),
    });
    if let Some(defaults) = &config.broker_defaults
        && let Some(Value::Object(services)) = value.get_mut("services")
    {
        services.insert("storage-defaults".to_owned(), defaults.0.to_value());
    }
    if config.security != SecurityConfig::default()
        && let Value::Object(fields) = &mut value
    {
        fields.insert("security".to_owned(), write_security(&config.security));
    }
    format!("{value:#}\n")
}

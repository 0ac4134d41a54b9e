//! The entries of metadata nodes and brokers.

use common::{
    BrokerId, Endpoint, NodeId,
    limits::{BROKER_RACK_BYTES_MAX, LISTENERS_MAX},
};
use serde_json::{Map, Value, json};

use super::{
    database::DatabaseUrl,
    error::{ConfigError, UniqueValues},
    fields::{FieldKind, ID, ID_MAX, PORT, Presence, Section, field},
    listeners::{LISTENER, ListenerEntry, read_listener, write_listener},
    path_list::split_paths,
    read::{Errors, ObjectReader},
    security::SecurityMode,
};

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

/// An element of `metadata-services`.
pub(super) static METADATA_NODE: Section = Section {
    title: "services.metadata-services[]",
    description: "A metadata node.",
    fields: &[
        field(
            "id",
            FieldKind::Integer(ID, ""),
            Presence::Required,
            "Id of the node, unique among metadata nodes. The id of a removed node cannot be used again.",
        ),
        field("host", FieldKind::Host, Presence::Default("\"localhost\""), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port of the REST API and of Raft."),
        field(
            "url",
            FieldKind::Url,
            Presence::Derived("`http://<host>:<port>`"),
            "URL at which others reach the node, if it differs from the address to listen on.",
        ),
        field(
            "database",
            FieldKind::Database,
            Presence::Derived("`sqlite:data/metadata-<id>/raft.db`"),
            "Database of this node only. Relative SQLite paths start in the directory given by `--data-dir`, \
             or in the working directory.",
        ),
    ],
};

pub(super) fn read_metadata_node(object: &ObjectReader<'_>, errors: &mut Errors) -> MetadataNodeEntry {
    let id = object.integer("id", errors).unwrap_or_default();
    let host = object.host(errors);
    let port = object.port("port", errors);
    MetadataNodeEntry {
        id: NodeId(id),
        url: object.url(&host, port.unwrap_or_default(), errors),
        host,
        port: port.unwrap_or_default(),
        database: object.database("database", errors).unwrap_or_else(|| default_database(id)),
    }
}

pub(super) fn write_metadata_node(node: &MetadataNodeEntry) -> Value {
    json!({
        "id": node.id,
        "host": node.host,
        "port": node.port,
        "url": node.url,
        "database": node.database.expose(),
    })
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

    /// Returns the Kafka listeners. The first one is used for inter-broker traffic. `kafkaPort` is
    /// shorthand for a single listener named PLAINTEXT.
    pub fn kafka_listeners(&self) -> Vec<ListenerEntry> {
        match self.kafka_port {
            Some(port) => vec![ListenerEntry::plaintext(&self.host, port, &self.kafka_advertised_host())],
            None => self.listeners.clone(),
        }
    }

    /// Advertises `host` for the REST API, and for the listeners without their own advertised host.
    pub fn advertise_host(&mut self, host: &str) {
        let previous = self.kafka_advertised_host();
        for listener in self.listeners.iter_mut().filter(|listener| listener.advertised_host == previous) {
            host.clone_into(&mut listener.advertised_host);
        }
        let port = Endpoint::parse_url(&self.url).map_or(self.port, |url| url.port());
        self.url = Endpoint::new(host, port).url();
        self.kafka_host = None;
    }

    /// Returns the default advertised host for listeners that do not specify their own.
    pub(super) fn kafka_advertised_host(&self) -> String {
        self.kafka_host.clone().unwrap_or_else(|| self.advertised_host())
    }

    /// Returns the host at which others reach the REST API of the broker.
    pub fn advertised_host(&self) -> String {
        Endpoint::parse_url(&self.url).map_or_else(|| self.host.clone(), |url| url.host().to_owned())
    }
}

/// An element of `storage-services`.
pub(super) static BROKER: Section = Section {
    title: "services.storage-services[]",
    description: "A broker.",
    fields: &[
        field(
            "id",
            FieldKind::Integer(0..=ID_MAX, ""),
            Presence::Required,
            "Id of the broker, unique among brokers. As in Kafka, 0 is allowed.",
        ),
        field("host", FieldKind::Host, Presence::Default("\"localhost\""), "Address to listen on."),
        field("port", FieldKind::Integer(PORT, ""), Presence::Required, "Port of the REST API."),
        field(
            "url",
            FieldKind::Url,
            Presence::Derived("`http://<advertisedHost or host>:<port>`"),
            "URL at which others reach the REST API, if it differs from the address to listen on.",
        ),
        field(
            "kafkaPort",
            FieldKind::Integer(PORT, ""),
            Presence::Derived("no Kafka listener"),
            "Port of the Kafka listener, if the broker has only one.",
        ),
        field(
            "advertisedHost",
            FieldKind::Host,
            Presence::Derived("the host in `url`"),
            "Host at which Kafka clients reach the broker. `url` also uses it, if it is not set.",
        ),
        field(
            "listeners",
            FieldKind::List(&LISTENER, 1, LISTENERS_MAX),
            Presence::Derived("one listener, `PLAINTEXT`, on `kafkaPort`"),
            "Named Kafka listeners, in place of `kafkaPort`. Other brokers use the first one.",
        ),
        field(
            "dataDir",
            FieldKind::Directory,
            Presence::Derived("`data/broker-<id>`"),
            "Directories of the replicas, separated by commas, usually one for each disk. No other process may \
             use them. Write a comma in a path as `\\,`.",
        ),
        field(
            "rack",
            FieldKind::Text(BROKER_RACK_BYTES_MAX),
            Presence::Derived("none"),
            "Failure domain of the broker. The replicas of a partition are spread over racks.",
        ),
    ],
};

pub(super) fn read_broker(object: &ObjectReader<'_>, errors: &mut Errors) -> BrokerEntry {
    let id = i32::try_from(object.integer("id", errors).unwrap_or_default()).unwrap_or_default();
    read_broker_with_id(object, id, errors)
}

pub(super) fn read_broker_with_id(object: &ObjectReader<'_>, id: i32, errors: &mut Errors) -> BrokerEntry {
    let host = object.host(errors);
    let port = object.port("port", errors);
    let advertised = object.optional_host("advertisedHost", errors);
    let url = object.url(advertised.as_ref().unwrap_or(&host), port.unwrap_or_default(), errors);
    let mut broker = BrokerEntry {
        id: BrokerId(id),
        host,
        port: port.unwrap_or_default(),
        kafka_port: object.port("kafkaPort", errors),
        kafka_host: advertised.filter(|host| Endpoint::parse_url(&url).is_none_or(|url| url.host() != host)),
        url,
        listeners: Vec::new(),
        data_dir: object.text("dataDir", errors).unwrap_or_else(|| default_data_dir(id)),
        rack: object.text("rack", errors),
    };
    let listeners = object.list("listeners", errors);
    let advertised_host = broker.kafka_advertised_host();
    broker.listeners = listeners
        .iter()
        .map(|object| read_listener(object, &broker.host, &advertised_host, errors))
        .collect();
    broker
}

pub(super) fn write_broker(broker: &BrokerEntry) -> Value {
    let mut fields = Map::new();
    fields.insert("id".to_owned(), json!(broker.id));
    fields.insert("host".to_owned(), json!(broker.host));
    fields.insert("port".to_owned(), json!(broker.port));
    fields.insert("url".to_owned(), json!(broker.url));
    if let Some(port) = broker.kafka_port {
        fields.insert("kafkaPort".to_owned(), json!(port));
    }
    if let Some(host) = &broker.kafka_host {
        fields.insert("advertisedHost".to_owned(), json!(host));
    }
    if !broker.listeners.is_empty() {
        let listeners: Vec<Value> = broker.listeners.iter().map(write_listener).collect();
        fields.insert("listeners".to_owned(), listeners.into());
    }
    fields.insert("dataDir".to_owned(), json!(broker.data_dir));
    if let Some(rack) = &broker.rack {
        fields.insert("rack".to_owned(), json!(rack));
    }
    Value::Object(fields)
}

/// Checks the named listeners of a broker.
pub(super) fn check_listeners(path: &str, broker: &BrokerEntry, mode: SecurityMode) -> Vec<ConfigError> {
    let mut names = UniqueValues::default();
    let mut errors = Vec::new();
    if let Some(port) = broker.kafka_port.filter(|_| !broker.listeners.is_empty()) {
        let problem = format!("the broker also has kafkaPort {port}; use only one of the two fields");
        errors.push(ConfigError { path: path.to_owned(), problem });
    }
    for (position, listener) in broker.listeners.iter().enumerate() {
        names.add(format!("{path}[{position}].name"), listener.name.to_string(), "listener");
        if let Some((field, problem)) = listener.tls_conflict(position) {
            errors.push(ConfigError {
                path: format!("{path}[{position}].{field}"),
                problem: problem.to_owned(),
            });
        }
        if listener.needs_certificates() && mode == SecurityMode::Off {
            let problem =
                format!("{} requires certificates; set security.mode to optional", listener.protocol);
            errors.push(ConfigError { path: format!("{path}[{position}].protocol"), problem });
        }
    }
    errors.extend(names.errors);
    errors
}

fn default_database(id: u64) -> DatabaseUrl {
    DatabaseUrl::sqlite(&format!("data/metadata-{id}/raft.db"))
}

fn default_data_dir(id: i32) -> String {
    format!("data/broker-{id}")
}

//! Rules that involve several fields. An error is reported at the later field's path and shows both
//! values.

use std::net::IpAddr;

use common::{Endpoint, endpoint::is_loopback};

use super::{
    cluster::{ClusterConfig, read_cluster},
    database::DatabaseUrl,
    error::{ConfigError, ConfigErrors, UniqueValues},
    members::{BrokerEntry, check_listeners},
    security::{AuthorizationMode, SecurityMode},
    timings::{HEARTBEATS_PER_ELECTION_MIN, HEARTBEATS_PER_SESSION_MIN, REQUESTS_PER_SESSION_MIN, ms},
};

impl ClusterConfig {
    /// Parses and checks the text of a `services.json`.
    ///
    /// # Errors
    /// Returns all errors in the text.
    pub fn parse(text: &str) -> Result<Self, ConfigErrors> {
        let (mut config, mut errors) = read_cluster(text)?;
        errors.extend(all(&config));
        if !errors.is_empty() {
            return Err(ConfigErrors(errors));
        }
        config.warnings = warnings(&config);
        Ok(config)
    }

    /// Checks a configuration that was created or changed in code.
    ///
    /// # Errors
    /// Returns all errors in the configuration.
    pub fn check(&self) -> Result<(), ConfigErrors> {
        let errors = all(self);
        if errors.is_empty() { Ok(()) } else { Err(ConfigErrors(errors)) }
    }
}

fn all(config: &ClusterConfig) -> Vec<ConfigError> {
    let mut errors = duplicates(config);
    for (position, broker) in config.brokers.iter().enumerate() {
        let path = format!("services.storage-services[{position}].listeners");
        errors.extend(check_listeners(&path, broker, config.security.mode));
        errors.extend(advertised_hosts(&path, broker));
    }
    errors.extend(config.broker_defaults.iter().flat_map(|defaults| defaults.errors(config.security.mode)));
    errors.extend(raft_timings(config));
    errors.extend(broker_timings(config));
    errors.extend(authorization(config));
    errors
}

/// Checks that nodes can prove their identity when authorization is enabled.
fn authorization(config: &ClusterConfig) -> Option<ConfigError> {
    let mode = config.security.authorization;
    let is_valid = mode == AuthorizationMode::Off || config.security.mode != SecurityMode::Off;
    let problem =
        format!("`{}` requires certificates; set security.mode to optional or required", mode.as_str());
    (!is_valid).then(|| ConfigError { path: "security.authorization".to_owned(), problem })
}

/// Returns warnings about settings that are valid, but probably not intended.
fn warnings(config: &ClusterConfig) -> Vec<String> {
    let nodes = config.metadata_nodes.len();
    let mut warnings = Vec::new();
    if nodes.is_multiple_of(2) {
        warnings.push(format!(
            "{nodes} metadata nodes tolerate the loss of {}, the same as {} nodes; use an odd number",
            (nodes - 1) / 2,
            nodes - 1
        ));
    }
    for broker in config.brokers.iter().filter(|broker| broker.kafka_port.is_some()) {
        let host = broker.kafka_advertised_host();
        if is_any_address(&host) {
            warnings.push(format!(
                "Kafka clients on other machines cannot connect to {host}, the address of broker {}; \
                 set its `advertisedHost`",
                broker.id
            ));
        }
    }
    warnings
}

/// Whether this is an address such as `0.0.0.0`, which is only valid for listening.
fn is_any_address(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Checks the advertised hosts of a listed broker. The others can get theirs from an option.
fn advertised_hosts(path: &str, broker: &BrokerEntry) -> Vec<ConfigError> {
    let hosts = broker.listeners.iter().map(|listener| &listener.advertised_host).enumerate();
    let error = |(position, host)| ConfigError {
        path: format!("{path}[{position}].advertisedHost"),
        problem: format!("clients cannot connect to {host}; set a host name or another address"),
    };
    hosts.filter(|(_, host)| is_any_address(host)).map(error).collect()
}

fn duplicates(config: &ClusterConfig) -> Vec<ConfigError> {
    let mut node_ids = UniqueValues::default();
    let mut broker_ids = UniqueValues::default();
    let mut addresses = UniqueValues::default();
    let mut advertised = UniqueValues::default();
    let mut urls = UniqueValues::default();
    let mut directories = UniqueValues::default();
    let mut databases = UniqueValues::default();
    for (position, node) in config.metadata_nodes.iter().enumerate() {
        let path = |field: &str| format!("services.metadata-services[{position}].{field}");
        node_ids.add(path("id"), node.id.to_string(), "id");
        addresses.add(path("port"), listen_address(&node.host, node.port, &node.url), "address");
        urls.add(path("url"), node.url.clone(), "URL");
        let database = database_key(&node.database);
        if depends_on_machine(&node.database) {
            databases.add_on(&machine(&node.host, &node.url), path("database"), &database, "database");
        } else {
            databases.add(path("database"), database, "database");
        }
    }
    for (position, broker) in config.brokers.iter().enumerate() {
        let path = |field: &str| format!("services.storage-services[{position}].{field}");
        broker_ids.add(path("id"), broker.id.to_string(), "id");
        addresses.add(path("port"), listen_address(&broker.host, broker.port, &broker.url), "address");
        if let Some(port) = broker.kafka_port {
            addresses.add(path("kafkaPort"), listen_address(&broker.host, port, &broker.url), "address");
        }
        for (position, listener) in broker.listeners.iter().enumerate() {
            let path = |field: &str| path(&format!("listeners[{position}].{field}"));
            let own = listen_address(&listener.host, listener.port, &broker.url);
            addresses.add(path("port"), own, "address");
            let clients = address(&listener.advertised_host, listener.advertised_port);
            advertised.add(path("advertisedPort"), clients, "advertised address");
        }
        urls.add(path("url"), broker.url.clone(), "URL");
        let machine = machine(&broker.host, &broker.url);
        for data_dir in broker.data_dirs() {
            directories.add_on(&machine, path("dataDir"), &plain_path(&data_dir), "directory");
        }
    }
    [node_ids, broker_ids, addresses, advertised, urls, directories, databases]
        .into_iter()
        .flat_map(|unique| unique.errors)
        .collect()
}

/// Returns a process's listen address, normalized for comparison.
fn listen_address(host: &str, port: u16, url: &str) -> String {
    format!("{}:{port}", machine(host, url))
}

/// Returns the address, normalized for comparison.
fn address(host: &str, port: u16) -> String {
    format!("{}:{port}", plain_machine(host))
}

/// Returns a key that identifies a process's machine. If the host is a wildcard such as `0.0.0.0`,
/// its `url` identifies the machine.
fn machine(host: &str, url: &str) -> String {
    match Endpoint::parse_url(url) {
        Some(url) if is_any_address(host) => plain_machine(url.host()).to_owned(),
        _ => plain_machine(host).to_owned(),
    }
}

/// Maps all names of the loopback interface to `localhost`.
fn plain_machine(host: &str) -> &str {
    if is_loopback(host) { "localhost" } else { host }
}

/// Whether the URL refers to a different database on each machine: a file, a server at `localhost`,
/// or the value of an environment variable.
fn depends_on_machine(database: &DatabaseUrl) -> bool {
    let Some((scheme, rest)) = database.expose().split_once("://") else { return true };
    if !scheme.starts_with("postgres") {
        return true;
    }
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    let address = authority.rsplit('@').next().unwrap_or_default();
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.is_empty() || is_loopback(host)
}

/// Returns a key for a database, without secrets: URLs that differ only in their secrets refer to
/// the same database.
fn database_key(database: &DatabaseUrl) -> String {
    database.sqlite_path().map_or_else(
        || if database.kind().is_some() { database.to_string() } else { database.expose().to_owned() },
        plain_path,
    )
}

/// Normalizes a path: `./data//x/` becomes `data/x`.
fn plain_path(path: &str) -> String {
    let absolute = path.starts_with('/');
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    format!("{}{}", if absolute { "/" } else { "" }, parts.join("/"))
}

fn raft_timings(config: &ClusterConfig) -> Vec<ConfigError> {
    let heartbeat = ms(config.raft.heartbeat);
    let min = ms(config.raft.election_timeout_min);
    let max = ms(config.raft.election_timeout_max);
    let mut errors = Vec::new();
    let mut report = |problem: String| {
        errors.push(ConfigError { path: "raft.electionTimeoutMs".to_owned(), problem });
    };
    let min_allowed = heartbeat.saturating_mul(HEARTBEATS_PER_ELECTION_MIN);
    if min < min_allowed {
        report(format!(
            "the minimum election timeout {min} is below {min_allowed}, which is \
             {HEARTBEATS_PER_ELECTION_MIN} times raft.heartbeatMs {heartbeat}; \
             a single lost heartbeat would start an election"
        ));
    }
    if max <= min {
        report(format!(
            "the maximum election timeout {max} is not above the minimum {min}; without a random range, \
             followers become candidates at the same time and split the votes"
        ));
    }
    errors
}

fn broker_timings(config: &ClusterConfig) -> Vec<ConfigError> {
    let heartbeat = ms(config.broker.heartbeat);
    let session = ms(config.broker.session_timeout);
    let request = ms(config.broker.request_timeout);
    let mut errors = Vec::new();
    let mut report = |field: &str, problem: String| {
        errors.push(ConfigError { path: format!("broker.{field}"), problem });
    };
    let min_allowed = heartbeat.saturating_mul(HEARTBEATS_PER_SESSION_MIN);
    if session < min_allowed {
        report(
            "sessionTimeoutMs",
            format!(
                "{session} is below {min_allowed}, which is {HEARTBEATS_PER_SESSION_MIN} times \
                 broker.heartbeatMs {heartbeat}; two lost heartbeats would fence a live broker"
            ),
        );
    }
    if request == 0 || request.saturating_mul(REQUESTS_PER_SESSION_MIN) > session {
        report(
            "requestTimeoutMs",
            format!(
                "{request} is not between 1 and {}, half of broker.sessionTimeoutMs {session}; \
                 a heartbeat that hangs could not be retried in time",
                session / REQUESTS_PER_SESSION_MIN
            ),
        );
    }
    errors
}

//! The command-line flags and environment variables of a broker.

use std::path::{Path, PathBuf};

use common::{BrokerId, Listener, endpoint::check_host, limits::BROKER_RACK_BYTES_MAX};
use http_server::HostPattern;
use replica_manager::disk_space::MIN_FREE_BYTES_DEFAULT;
use settings::Quantity;

/// The options of a broker. They take precedence over environment variables (`DMQ_*`), which take
/// precedence over `services.json`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// ID of this broker. `services.json` must list it, or have `storage-defaults`.
    #[arg(long, env = "DMQ_BROKER_ID")]
    pub id: BrokerId,
    /// Cluster configuration file [default: services.json]
    #[arg(long, env = "DMQ_SERVICES")]
    pub services: Option<PathBuf>,
    /// Address to listen on and to advertise. Overrides `services.json`.
    #[arg(long, env = "DMQ_HOST", value_parser = check_host)]
    pub host: Option<String>,
    /// Host to advertise for the REST API, and for Kafka listeners without their own. Overrides
    /// `services.json`, unless it is empty.
    #[arg(long, env = "DMQ_ADVERTISED_HOST", value_name = "HOST", value_parser = check_advertised_host)]
    pub advertised_host: Option<String>,
    /// Failure domain of this broker, for example its zone. Overrides `services.json`, unless it is
    /// empty.
    #[arg(long, env = "DMQ_RACK", value_parser = check_rack)]
    pub rack: Option<String>,
    /// Port of the REST API. Overrides `services.json`.
    #[arg(long, env = "DMQ_PORT")]
    pub port: Option<u16>,
    /// Port of the first Kafka listener. Overrides `services.json`.
    #[arg(long, env = "DMQ_KAFKA_PORT")]
    pub kafka_port: Option<u16>,
    /// Kafka port to advertise to clients and other brokers, if it differs from the listener's
    /// port.
    #[arg(long, env = "DMQ_ADVERTISED_KAFKA_PORT")]
    pub advertised_kafka_port: Option<u16>,
    /// Kafka listeners and their bind addresses; other brokers connect to the first one. Replaces
    /// those in `services.json`.
    #[arg(
        long,
        env = "DMQ_LISTENERS",
        value_name = "NAME://HOST:PORT",
        value_delimiter = ',',
        conflicts_with = "kafka_port"
    )]
    pub listeners: Vec<Listener>,
    /// Addresses at which clients reach the Kafka listeners, if they differ from `services.json`.
    #[arg(
        long,
        env = "DMQ_ADVERTISED_LISTENERS",
        value_name = "NAME://HOST:PORT",
        value_delimiter = ',',
        conflicts_with = "advertised_kafka_port"
    )]
    pub advertised_listeners: Vec<Listener>,
    /// Comma-separated data directories. Overrides `services.json`. Escape a comma in a path as
    /// `\,`.
    #[arg(long, env = "DMQ_DATA_DIR", value_name = "DIR")]
    pub data_dir: Vec<PathBuf>,
    /// Delay before a deleted topic's files are removed, in milliseconds (Kafka:
    /// `file.delete.delay.ms`).
    #[arg(long, env = "DMQ_FILE_DELETE_DELAY_MS", default_value_t = 60_000, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u64>(0..=u64::MAX))]
    pub file_delete_delay_ms: u64,
    /// Never treat a disk as almost full above this free space, nor as full above half of it.
    #[arg(long, env = "DMQ_MIN_FREE_BYTES", default_value_t = MIN_FREE_BYTES_DEFAULT, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<u64>(0..=u64::MAX))]
    pub min_free_bytes: u64,
    /// Maximum time to keep serving after SIGTERM while a partition lacks another replica, in
    /// milliseconds.
    #[arg(long, env = "DMQ_SHUTDOWN_WAIT_MS", default_value_t = 20_000, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u64>(0..=86_400_000))]
    pub shutdown_wait_ms: u64,
    /// Maximum time to wait for partition leadership to be transferred during shutdown, in
    /// milliseconds.
    #[arg(long, env = "DMQ_CONTROLLED_SHUTDOWN_TIMEOUT_MS", default_value_t = 5_000, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u64>(0..=u64::MAX))]
    pub controlled_shutdown_timeout_ms: u64,
    /// Additional host name that HTTP clients may use, for example `dmq.example.com` or
    /// `*.example.com`; can be repeated.
    #[arg(long, env = "DMQ_ALLOWED_HOSTS", value_name = "NAME", value_delimiter = ',')]
    pub allowed_hosts: Vec<HostPattern>,
    /// Broker setting, by its Kafka name, for example `num.partitions=4`; can be repeated.
    #[arg(long = "set", env = "DMQ_SET", value_name = "NAME=VALUE", value_delimiter = ',')]
    pub set: Vec<String>,
}

/// Accepts an empty host, because templates cannot always omit a variable.
fn check_advertised_host(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let host = check_host(text).map_err(|error| error.to_string())?;
    if is_any_address(&host) {
        return Err(format!("clients cannot connect to {host}; use a host name or another address"));
    }
    Ok(host)
}

/// Whether this is an address such as `0.0.0.0`. A broker can listen there, but clients cannot
/// connect to it.
pub(crate) fn is_any_address(host: &str) -> bool {
    host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
}

fn check_rack(rack: &str) -> Result<String, String> {
    if rack.len() > BROKER_RACK_BYTES_MAX || rack.contains(char::is_control) {
        return Err(format!("a rack has at most {BROKER_RACK_BYTES_MAX} bytes and no control characters"));
    }
    Ok(rack.to_owned())
}

impl Options {
    /// Returns `--advertised-host`, unless it is empty.
    pub(crate) fn advertised_host(&self) -> Option<&str> {
        self.advertised_host.as_deref().filter(|host| !host.is_empty())
    }

    /// Returns the path of the cluster configuration file.
    pub fn services_file(&self) -> &Path {
        self.services.as_deref().unwrap_or_else(|| Path::new("services.json"))
    }
}

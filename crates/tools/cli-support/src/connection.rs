//! Global options: the connection to the cluster and the output format.

use std::{env, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use common::endpoint::is_loopback;
use kafka_client::Address;
use metadata_client::{HttpClient, HttpOptions, MetadataClient, MetadataClientOptions, Routes};

use crate::{
    contexts::{Context, Contexts},
    durations::parse_timeout,
    exit::Failure,
    output::Format,
    security::encrypt_connections,
    services::ServicesFile,
};

/// Default addresses of the metadata nodes.
const DEFAULT_NODES: [&str; 3] = ["http://localhost:9091", "http://localhost:9092", "http://localhost:9093"];

const DEFAULT_BROKERS: [u16; 3] = [19092, 19093, 19094];

/// Maximum time for one request to one node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Bounds of the time for TCP and TLS together. The maximum allows for a round trip of 1.2 s.
const CONNECT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(3);

/// The configuration that contains the addresses of the cluster.
pub enum ConfiguredCluster {
    /// A named cluster.
    Context(Context),
    Services(ServicesFile),
    /// No configuration: the default ports on this machine.
    Default,
}

impl ConfiguredCluster {
    /// Base URLs of the metadata nodes.
    fn nodes(&self) -> Result<Vec<String>, Failure> {
        match self {
            Self::Context(context) => Ok(context.metadata.clone()),
            Self::Services(file) => file.metadata_urls(),
            Self::Default => Ok(DEFAULT_NODES.map(str::to_owned).to_vec()),
        }
    }

    /// Kafka addresses of the brokers.
    ///
    /// # Errors
    /// Returns an error if the configuration has no valid address.
    pub fn brokers(&self) -> Result<Vec<Address>, Failure> {
        match self {
            Self::Context(context) => context.bootstrap.as_deref().map_or_else(
                || Err(Failure::usage("the context has no brokers; add it again with --bootstrap HOST:PORT")),
                parse_brokers,
            ),
            Self::Services(file) => file.kafka_addresses(),
            Self::Default => Ok(DEFAULT_BROKERS.map(|port| Address::new("localhost", port)).to_vec()),
        }
    }

    /// Whether the configuration contains all of these metadata nodes.
    pub fn has_nodes(&self, nodes: &[String]) -> bool {
        let known = self.nodes().unwrap_or_default();
        nodes.iter().all(|node| known.iter().any(|known| is_same_address(known, node)))
    }

    /// Whether the configuration contains all brokers in a comma-separated list.
    pub fn has_brokers(&self, list: &str) -> bool {
        let known: Vec<String> = self.brokers().iter().flatten().map(Address::to_string).collect();
        list.split(',').all(|broker| known.iter().any(|known| is_same_address(known, broker)))
    }
}

/// Parses the value of `--bootstrap`.
///
/// # Errors
/// Returns an error if an address is invalid.
pub fn parse_brokers(list: &str) -> Result<Vec<Address>, Failure> {
    Address::list(list).map_err(|error| Failure::usage(format!("invalid value for --bootstrap: {error}")))
}

/// Returns the brokers in `DMQ_BOOTSTRAP`.
pub fn bootstrap_variable() -> Option<String> {
    env::var("DMQ_BOOTSTRAP").ok().filter(|list| !list.is_empty())
}

/// Compares URLs or `host:port` pairs. `localhost` is equal to each loopback address.
pub fn is_same_address(one: &str, other: &str) -> bool {
    let parse = |url: &str| {
        let authority = url.split_once("://").map_or(url, |(_, authority)| authority);
        authority.trim().trim_end_matches('/').parse::<Address>().ok()
    };
    let (Some(one), Some(other)) = (parse(one), parse(other)) else { return false };
    let is_alias = |name: &Address, address: &Address| name.host == "localhost" && is_loopback(&address.host);
    one.port == other.port && (one.host == other.host || is_alias(&one, &other) || is_alias(&other, &one))
}

/// Global arguments. The help lists them after the arguments of a command.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Connection and output")]
pub struct ConnectionArgs {
    /// Metadata nodes to connect to [default: those in services.json, else localhost:9091-9093]
    #[arg(long, value_name = "URL[,URL]", env = "DMQ_METADATA", value_delimiter = ',', global = true)]
    pub metadata: Vec<String>,
    /// Cluster configuration file [default: the one used by `dmq up` if it is running in this
    /// directory, else services.json]
    #[arg(long, value_name = "FILE", env = "DMQ_SERVICES", global = true)]
    pub services: Option<PathBuf>,
    /// Directory containing the CA certificate `ca.crt`; enables encryption for all connections
    /// [default: `security.directory` in services.json, if `security.mode` is not `off`]
    #[arg(long, value_name = "DIR", env = "DMQ_SECURITY_DIRECTORY", global = true)]
    pub security_directory: Option<PathBuf>,
    /// User to log in as. The password or API token is read from `DMQ_PASSWORD` or --password-file
    /// [default: the user named in `client.crt` in the security directory]
    #[arg(long = "user", value_name = "NAME", env = "DMQ_USER", global = true)]
    pub login_user: Option<String>,
    /// File containing the password or API token for --user
    #[arg(long, value_name = "FILE", env = "DMQ_PASSWORD_FILE", global = true)]
    pub password_file: Option<PathBuf>,
    /// Named cluster to connect to, see `dmq context` [default: the current one, unless
    /// services.json exists]
    #[arg(long, value_name = "NAME", global = true)]
    pub context: Option<String>,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", value_enum, default_value_t, global = true)]
    pub output: Format,
    /// How long to keep retrying while the cluster has no controller or does not respond: 30s, 2m,
    /// or a number of seconds
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_timeout, global = true)]
    pub timeout: Duration,
    /// The routes that all clients of the command share.
    #[arg(skip)]
    pub routes: Arc<Routes>,
}

impl ConnectionArgs {
    /// Base URLs of the metadata nodes. Enables TLS for this process if the cluster supports it.
    ///
    /// # Errors
    /// Returns an error if a URL, the services file or the context is invalid.
    pub fn nodes(&self) -> Result<Vec<String>, Failure> {
        let nodes = self.find_nodes()?;
        self.routes.set_given(&nodes);
        Ok(nodes)
    }

    fn find_nodes(&self) -> Result<Vec<String>, Failure> {
        encrypt_connections(self)?;
        self.check_options_agree()?;
        // A named context takes precedence, because DMQ_METADATA may be set for another cluster.
        if self.context.is_none() && !self.metadata.is_empty() {
            return self.metadata.iter().map(|url| base_url(url)).collect();
        }
        let cluster = self.cluster()?;
        if !self.has_cluster_option() && bootstrap_variable().is_some_and(|list| !cluster.has_brokers(&list))
        {
            return Err(Failure::usage(
                "DMQ_BOOTSTRAP points to a different cluster than the configured metadata nodes; specify that \
                 cluster's nodes with --metadata URL, or unset DMQ_BOOTSTRAP",
            ));
        }
        cluster.nodes()
    }

    /// Whether an option or an environment variable selects a cluster.
    pub fn names_cluster(&self) -> bool {
        self.context.is_some()
            || self.services.is_some()
            || !self.metadata.is_empty()
            || bootstrap_variable().is_some()
    }

    /// Whether the command line selects a cluster. Environment variables may be set for another
    /// one.
    pub fn has_cluster_option(&self) -> bool {
        self.context.is_some() || self.has_metadata_option() || self.has_services_option()
    }

    fn has_metadata_option(&self) -> bool {
        !self.metadata.is_empty() && env::var("DMQ_METADATA").ok() != Some(self.metadata.join(","))
    }

    fn has_services_option(&self) -> bool {
        self.services.is_some() && self.services != env::var_os("DMQ_SERVICES").map(PathBuf::from)
    }

    /// Refuses an option if a source with a higher priority selects a different cluster.
    ///
    /// # Errors
    /// Returns an error if the option would be ignored, or if a file is invalid.
    pub fn check_options_agree(&self) -> Result<(), Failure> {
        let (sources, advice) = match (&self.context, self.has_metadata_option()) {
            (Some(_), true) => ("--context and --metadata", "use only one of them"),
            (None, false) if self.has_services_option() && !self.metadata.is_empty() => {
                ("--services and DMQ_METADATA", "unset DMQ_METADATA")
            }
            _ => return Ok(()),
        };
        if self.cluster()?.has_nodes(&self.metadata) {
            return Ok(());
        }
        Err(Failure::usage(format!("{sources} point to different clusters; {advice}")))
    }

    /// Finds the cluster in the configuration: the named context, the services file, or the current
    /// context.
    ///
    /// # Errors
    /// Returns an error if the context does not exist, or a file is invalid.
    pub fn cluster(&self) -> Result<ConfiguredCluster, Failure> {
        if let Some(name) = &self.context {
            return Ok(ConfiguredCluster::Context(Contexts::load()?.find(name)?.clone()));
        }
        if let Some(file) = ServicesFile::find(self.services.as_deref())? {
            return Ok(ConfiguredCluster::Services(file));
        }
        let current = Contexts::load()?.current()?.cloned();
        Ok(current.map_or(ConfiguredCluster::Default, ConfiguredCluster::Context))
    }

    /// Creates a client that follows the leader.
    ///
    /// # Errors
    /// See [`ConnectionArgs::nodes`].
    pub fn client(&self) -> Result<MetadataClient, Failure> {
        let options = MetadataClientOptions {
            retry_timeout: self.retry_time(),
            attempt_timeout: self.timeout.min(ATTEMPT_TIMEOUT),
        };
        Ok(MetadataClient::new(self.http(), self.nodes()?, options)
            .reading_from_controller()
            .with_patient_discovery())
    }

    /// How long to retry.
    pub fn retry_time(&self) -> Duration {
        self.timeout
    }

    /// Creates an HTTP client for requests to individual nodes.
    pub fn http(&self) -> HttpClient {
        HttpClient::new(HttpOptions {
            // A node that hangs must leave time for the other two.
            connect_timeout: (self.timeout / 3).clamp(CONNECT_TIMEOUT_MIN, CONNECT_TIMEOUT_MAX),
            request_timeout: self.timeout.min(ATTEMPT_TIMEOUT),
            ..HttpOptions::default()
        })
        .with_routes(Arc::clone(&self.routes))
    }
}

/// Normalizes a URL. Accepts `host:port`, and removes a trailing slash.
fn base_url(text: &str) -> Result<String, Failure> {
    let text = text.trim().trim_end_matches('/');
    // The security settings determine whether connections are encrypted.
    let authority = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")).unwrap_or(text);
    let has_brackets = authority.starts_with('[') || authority.matches(':').count() < 2;
    if authority.is_empty() || authority.contains('/') || !has_brackets {
        let expected = "a URL such as http://localhost:9091 or http://[::1]:9091";
        return Err(Failure::usage(format!("--metadata: `{text}` is not {expected}")));
    }
    Ok(format!("http://{authority}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_urls_or_hosts_with_ports() {
        assert_eq!(base_url("localhost:9091").unwrap(), "http://localhost:9091");
        assert_eq!(base_url(" http://a:1/ ").unwrap(), "http://a:1");
        assert_eq!(base_url("https://a:1").unwrap(), "http://a:1");
        assert!(base_url("ftp://a:1").is_err());
        assert!(base_url("").is_err());
        assert_eq!(base_url("[::1]:9091").unwrap(), "http://[::1]:9091");
        assert!(base_url("::1:9091").is_err());
    }

    #[test]
    fn addresses_of_other_clusters_are_recognized() {
        let has_nodes = |nodes: &[&str]| {
            let nodes: Vec<String> = nodes.iter().map(|node| (*node).to_owned()).collect();
            ConfiguredCluster::Default.has_nodes(&nodes)
        };
        assert!(
            has_nodes(&[]) && has_nodes(&["http://localhost:9091/", "127.0.0.1:9092", "http://[::1]:9093"])
        );
        assert!(!has_nodes(&["http://prod:9091"]) && !has_nodes(&["localhost:9091", "10.0.0.7:9091"]));
        assert!(!has_nodes(&["localhost:9191"]));
        assert!(ConfiguredCluster::Default.has_brokers("127.0.0.1:19092, localhost:19094"));
        assert!(!ConfiguredCluster::Default.has_brokers("localhost:19192"));
    }
}

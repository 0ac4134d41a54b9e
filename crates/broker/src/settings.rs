//! The settings of one broker, from `services.json` and the command line.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use commit_log::disk::{Disk, RealDisk};
use common::{
    BrokerCapacity, BrokerId, ClusterId, ClusterMember, DirectoryId, DirectoryStamp, Endpoint, IncarnationId,
    Listener, NodeName, endpoint::plain_host,
};
use coordinator_runtime::TopicOptions;
use http_api::RegisterBrokerRequest;
use http_server::KnownHosts;
use kafka_server::{KafkaLimits, KafkaSettings};
use metadata_cache::broker_config::{BrokerConfig, InvalidBrokerConfig};
use queues::JobQueues;
use replica_manager::{PartitionSettings, directories::DirectoryOptions, replication::ReplicationOptions};
use runtime::{
    memory::{MemoryShare, machine_memory},
    open_files::{self, FileShares},
    services_json::{self, LoadError},
};
use schemas::SchemaStore;
use settings::{
    broker_config,
    services_json::{BrokerEntry, BrokerTimings, ClusterConfig, ListenerEntry, SecurityConfig, split_paths},
};
use shares::ShareGroupStates;
use thiserror::Error;

use crate::{
    controller_link::LinkConfig,
    listeners::{InvalidListeners, kafka_listeners},
    options::{Options, is_any_address},
};

/// The memory of a replica with one segment, including its replication, in bytes.
const REPLICA_BYTES: usize = 12 << 10;

/// Returns the memory for partitions by default. Buffers and the page cache need the rest.
fn partition_bytes_max() -> usize {
    MemoryShare::Partitions.bytes().min(machine_memory() / 4)
}

/// Upper limit for the number of threads of one kind, regardless of the settings. The runtime has
/// 512 threads for all blocking work.
const THREADS_MAX: usize = 64;

/// The settings of one broker.
#[derive(Debug, Clone)]
pub struct Settings {
    pub broker_id: BrokerId,
    pub cluster_id: ClusterId,
    /// Host name or address to listen on.
    pub listen_host: String,
    /// The host names that HTTP clients may use.
    pub known_hosts: KnownHosts,
    /// Port of the REST API; 0 means any free port.
    pub listen_port: u16,
    /// Host name that clients and other brokers use.
    pub advertised_host: String,
    /// REST API port advertised to clients and other brokers; 0 means the listener's port.
    pub advertised_port: u16,
    /// The Kafka listeners. The first one is for other brokers. Port 0 means any free port, and
    /// advertised port 0 means the port of the listener.
    pub listeners: Vec<ListenerEntry>,
    /// The rack, which is the failure domain for replica placement.
    pub rack: Option<String>,
    /// The first data directory, which also holds the broker's own files.
    pub data_dir: PathBuf,
    /// The disk that stores the logs. Simulations substitute their own.
    pub log_disk: Arc<dyn Disk>,
    /// The object store that a simulation substitutes for the one at `remote.storage.url`.
    pub simulated_store: Option<object_storage::SimulatedStorage>,
    /// The other data directories.
    pub more_data_dirs: Vec<PathBuf>,
    /// Base URLs of all metadata nodes.
    pub metadata_nodes: Vec<String>,
    pub timings: BrokerTimings,
    /// How long a shutdown waits for other brokers to take over leadership of this broker's
    /// partitions.
    pub shutdown_timeout: Duration,
    /// The maximum time that the broker waits for the controller to grant its shutdown.
    pub shutdown_wait: Duration,
    /// The delay before the files of a deleted topic are removed.
    pub delete_delay: Duration,
    /// A disk with at least this much free space is never considered almost full.
    pub min_free_bytes: u64,
    /// Number of brokers in `services.json`.
    pub brokers: usize,
    /// The broker settings, under their Kafka names.
    pub config: BrokerConfig,
    /// Limits for open files and connections.
    pub file_shares: FileShares,
    /// Encryption of all connections.
    pub security: SecurityConfig,
    /// See [`KafkaSettings::is_dev_cluster`].
    pub is_dev_cluster: bool,
}

/// The reason why the settings are invalid.
#[derive(Debug, Error)]
pub enum InvalidSettings {
    /// `services.json` cannot be read or is invalid.
    #[error(transparent)]
    Services(#[from] LoadError),
    #[error(transparent)]
    Config(#[from] InvalidBrokerConfig),
    /// The options for Kafka listeners are invalid.
    #[error(transparent)]
    Listeners(#[from] InvalidListeners),
    /// A broker without its own entry would advertise an address such as `0.0.0.0`.
    #[error(
        "clients cannot connect to {0}, the address in `services.storage-defaults`; set `advertisedHost` \
         there, or set DMQ_ADVERTISED_HOST"
    )]
    NoAdvertisedHost(String),
    /// `services.json` does not contain this broker.
    #[error(
        "`services.storage-services` in {path} has no broker {id}; it has {known}. Add it there, or \
         add `services.storage-defaults`. If `dmq up` runs the cluster, use `dmq broker add {id}` instead"
    )]
    UnknownBroker {
        path: PathBuf,
        id: BrokerId,
        /// The ids in the file.
        known: String,
    },
}

impl Settings {
    /// Reads `services.json` and applies the options, which take precedence.
    ///
    /// # Errors
    /// Returns [`InvalidSettings`] if the file or an option is invalid.
    pub fn load(options: &Options) -> Result<Self, InvalidSettings> {
        let config = services_json::load(options.services_file())?;
        for warning in &config.warnings {
            tracing::warn!(event = "config.warning", "{warning}");
        }
        Self::new(&config, options)
    }

    pub(crate) fn new(config: &ClusterConfig, options: &Options) -> Result<Self, InvalidSettings> {
        let broker = &entry(config, options)?;
        let listen_host = options.host.clone().unwrap_or_else(|| broker.host.clone());
        let listen_port = options.port.unwrap_or(broker.port);
        // `services_json::load` has already checked the URL.
        let url =
            Endpoint::parse_url(&broker.url).unwrap_or_else(|| Endpoint::new(&broker.host, broker.port));
        // The URL in the file may point to a proxy or use another name for this host, so it
        // normally remains valid. But if it is simply the broker's listen address, a flag that
        // changes this address also changes the URL.
        let follows_host = url.host() == plain_host(&broker.host)
            && !is_any_address(&listen_host)
            && options.advertised_host().is_none();
        let advertised_host = if follows_host { listen_host.clone() } else { url.host().to_owned() };
        let advertised_port = if url.port() == broker.port { listen_port } else { url.port() };
        let (data_dir, more_data_dirs) = data_dirs(broker, options);
        let listeners =
            kafka_listeners(broker, options, &listen_host, &advertised_host, config.security.mode)?;
        let advertised: Vec<_> = listeners.iter().map(|it| &it.advertised_host).collect();
        // The checks of the file cover the listed brokers.
        if config.broker(options.id).is_none()
            && let Some(host) =
                advertised.into_iter().chain([&advertised_host]).find(|host| is_any_address(host))
        {
            return Err(InvalidSettings::NoAdvertisedHost(host.clone()));
        }
        let kafka_hosts = listeners.iter().flat_map(|it| [&*it.host, &*it.advertised_host]);
        let own_hosts = kafka_hosts.chain([&*listen_host, &*advertised_host]);
        Ok(Self {
            broker_id: options.id,
            cluster_id: config.cluster_id.clone(),
            known_hosts: KnownHosts::of(config, own_hosts, &options.allowed_hosts),
            listeners,
            listen_host,
            listen_port,
            advertised_host,
            advertised_port,
            rack: broker.rack.clone(),
            data_dir,
            more_data_dirs,
            log_disk: Arc::new(RealDisk),
            simulated_store: None,
            metadata_nodes: config.metadata_urls(),
            timings: config.broker,
            shutdown_wait: Duration::from_millis(options.shutdown_wait_ms),
            shutdown_timeout: Duration::from_millis(options.controlled_shutdown_timeout_ms),
            delete_delay: Duration::from_millis(options.file_delete_delay_ms),
            min_free_bytes: options.min_free_bytes,
            brokers: config.brokers.len(),
            config: BrokerConfig::parse(options.set.iter().map(String::as_str))?,
            file_shares: FileShares::of(open_files::limit()),
            security: config.security.clone(),
            is_dev_cluster: false,
        })
    }

    pub fn listen_hosts(&self) -> Vec<String> {
        let kafka = self.listeners.iter().map(|listener| listener.host.clone());
        std::iter::once(self.listen_host.clone()).chain(kafka).collect()
    }

    /// The name of this process in its certificate.
    pub fn name(&self) -> NodeName {
        NodeName { cluster_id: self.cluster_id.clone(), member: ClusterMember::Broker(self.broker_id) }
    }

    /// The options of the group coordinators.
    pub fn offsets_topic(&self) -> TopicOptions {
        TopicOptions::of_groups(&self.config, self.brokers)
    }

    /// The options of the topic `__transaction_state`.
    pub fn transactions_topic(&self) -> TopicOptions {
        TopicOptions::of_transactions(&self.config, self.brokers)
    }

    /// The options of the topic `__share_group_state`.
    pub fn share_states_topic(&self) -> TopicOptions {
        ShareGroupStates::topic_options(&self.config, self.brokers)
    }

    pub fn jobs_topic(&self) -> TopicOptions {
        JobQueues::topic_options(&self.config, self.brokers)
    }

    pub fn schemas_topic(&self) -> TopicOptions {
        SchemaStore::topic_options(&self.config, self.brokers)
    }

    /// The settings of the link to the controller.
    pub(crate) fn link(&self) -> LinkConfig {
        LinkConfig {
            broker_id: self.broker_id,
            timings: self.timings,
            shutdown_timeout: self.shutdown_timeout,
        }
    }

    pub fn partitions(&self) -> PartitionSettings {
        let config = &self.config;
        PartitionSettings {
            session_timeout: self.timings.session_timeout,
            cache_bytes: config.get_within(broker_config::LOG_CACHE_BYTES, MemoryShare::LogCache.bytes()),
            replica_lag_time_max: config.get(broker_config::REPLICA_LAG_TIME_MAX_MS),
            retention_check_interval: config.get(broker_config::LOG_RETENTION_CHECK_INTERVAL_MS),
            recovery_threads: config.get(broker_config::NUM_RECOVERY_THREADS_PER_DATA_DIR).min(THREADS_MAX),
            flush_threads: config.get(broker_config::NUM_FLUSH_THREADS).min(THREADS_MAX),
            open_files_max: self.file_shares.log_files,
            min_free_bytes: self.min_free_bytes,
            ..PartitionSettings::new(self.broker_id)
        }
    }

    /// The object store URL for tiered topics, and the size of its read cache in bytes. `None` if
    /// no object store is configured.
    pub fn tier_storage(&self) -> Option<(String, usize)> {
        let url = self.config.get(broker_config::REMOTE_STORAGE_URL);
        let cache_bytes =
            self.config.get_within(broker_config::REMOTE_STORAGE_CACHE_BYTES, MemoryShare::TierCache.bytes());
        (!url.is_empty()).then_some((url, cache_bytes))
    }

    /// The options for managing the replica directories.
    pub fn replicas(&self, incarnation_id: IncarnationId) -> DirectoryOptions {
        DirectoryOptions {
            broker_id: self.broker_id,
            incarnation_id,
            delete_delay: self.delete_delay,
            stray_check_interval: self.timings.metadata_refresh,
        }
    }

    pub fn replication(&self) -> ReplicationOptions {
        let options = ReplicationOptions::new(self.broker_id, self.timings.session_timeout);
        // A response of each other broker can be in memory.
        let leaders = self.brokers.saturating_sub(1).max(1);
        let fitting_bytes = i32::try_from(MemoryShare::Replication.bytes() / leaders).unwrap_or(i32::MAX);
        let response_bytes_max = fitting_bytes.clamp(1 << 20, options.response_bytes_max);
        ReplicationOptions { response_bytes_max, ..options }
    }

    pub fn kafka(&self) -> KafkaSettings {
        KafkaSettings {
            broker_id: self.broker_id,
            cluster_id: self.cluster_id.clone(),
            configured_brokers: self.brokers,
            limits: KafkaLimits::new(&self.config),
            open_connections_max: self.file_shares.kafka_connections,
            security: self.security.clone(),
            listeners: self.listeners.clone(),
            is_dev_cluster: self.is_dev_cluster,
        }
    }

    /// The request that registers the broker. `port` is the advertised REST port; `kafka_ports` are
    /// the ports of the Kafka listeners.
    pub fn registration(
        &self,
        port: u16,
        kafka_ports: &[u16],
        incarnation_id: IncarnationId,
        directory_id: DirectoryId,
        directory_stamps: &[DirectoryStamp],
    ) -> RegisterBrokerRequest {
        let advertise = |(listener, bound): (&ListenerEntry, &u16)| match listener.advertised() {
            Listener { port: 0, name, protocol, host } => Listener { port: *bound, name, protocol, host },
            advertised => advertised,
        };
        let listeners: Vec<Listener> = self.listeners.iter().zip(kafka_ports).map(advertise).collect();
        RegisterBrokerRequest {
            broker_id: self.broker_id,
            host: self.advertised_host.clone(),
            port,
            kafka_port: listeners.first().map(|listener| listener.port),
            listeners,
            rack: self.rack.clone(),
            remote_storage: self.tier_storage().is_some(),
            capacity: Some(BrokerCapacity {
                memory_bytes: self
                    .config
                    .get_within(broker_config::PARTITION_MEMORY_MAX_BYTES, partition_bytes_max()),
                replica_bytes: REPLICA_BYTES,
                user_replicas: self.config.get(broker_config::MAX_USER_REPLICAS),
            }),
            incarnation_id,
            directory_id: Some(directory_id),
            directory_stamps: directory_stamps.to_vec(),
        }
    }
}

/// Returns the entry of the broker or the default entry, with the advertised host and the rack from
/// the options.
fn entry(config: &ClusterConfig, options: &Options) -> Result<BrokerEntry, InvalidSettings> {
    let id = options.id;
    let path = options.services_file().to_owned();
    let mut broker = match (config.broker(id), &config.broker_defaults) {
        (Some(listed), _) => listed.clone(),
        (None, Some(defaults)) => {
            defaults.entry(id, config.security.mode).map_err(|errors| LoadError::Invalid { path, errors })?
        }
        (None, None) => {
            let ids: Vec<_> = config.brokers.iter().map(|broker| broker.id.to_string()).collect();
            let known = if ids.is_empty() { "none".to_owned() } else { ids.join(", ") };
            return Err(InvalidSettings::UnknownBroker { path, id, known });
        }
    };
    if let Some(host) = options.advertised_host() {
        broker.advertise_host(host);
    }
    broker.rack = options.rack.clone().filter(|rack| !rack.is_empty()).or(broker.rack);
    Ok(broker)
}

/// Returns the first data directory, and the others.
fn data_dirs(broker: &BrokerEntry, options: &Options) -> (PathBuf, Vec<PathBuf>) {
    let mut dirs: Vec<PathBuf> = options.data_dir.iter().flat_map(|list| split_dirs(list)).collect();
    if dirs.is_empty() {
        dirs.extend(broker.data_dirs().into_iter().map(PathBuf::from));
    }
    let mut dirs = dirs.into_iter();
    (dirs.next().unwrap_or_else(|| PathBuf::from(&broker.data_dir)), dirs.collect())
}

/// Splits a list into its directories. A path that is not valid UTF-8 is left unchanged.
fn split_dirs(list: &Path) -> Vec<PathBuf> {
    match list.to_str() {
        Some(list) => split_paths(list).into_iter().map(PathBuf::from).collect(),
        None => vec![list.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use common::limits::REPLICATION_FACTOR_MAX;
    use settings::{ValueKind, broker_config::UpdateMode};

    use super::*;

    fn options() -> Options {
        Options {
            id: BrokerId(102),
            services: None,
            host: None,
            advertised_host: None,
            rack: None,
            port: None,
            kafka_port: None,
            advertised_kafka_port: None,
            listeners: Vec::new(),
            advertised_listeners: Vec::new(),
            data_dir: Vec::new(),
            file_delete_delay_ms: 60_000,
            min_free_bytes: 0,
            shutdown_wait_ms: 20_000,
            controlled_shutdown_timeout_ms: 5_000,
            allowed_hosts: Vec::new(),
            set: Vec::new(),
        }
    }

    fn advertised(url: &str, host: Option<&str>, port: Option<u16>) -> (String, u16) {
        let mut config = ClusterConfig::local(3, 3);
        config.brokers[1].url = url.to_owned();
        let options = Options { host: host.map(str::to_owned), port, ..options() };
        let settings = Settings::new(&config, &options).unwrap();
        (settings.advertised_host, settings.advertised_port)
    }

    #[test]
    fn settings_come_from_the_entry_of_the_broker() {
        let config = ClusterConfig::local(3, 3);
        let settings = Settings::new(&config, &options()).unwrap();
        assert_eq!((settings.listen_host.as_str(), settings.listen_port), ("localhost", 8082));
        assert_eq!(settings.metadata_nodes.len(), 3);
        assert_eq!(settings.rack.as_deref(), Some("b"));
        assert!(settings.timings.request_timeout <= settings.timings.session_timeout / 2);
    }

    #[test]
    fn a_broker_can_have_several_data_directories() {
        let mut config = ClusterConfig::local(3, 3);
        config.brokers[1].data_dir = "/disk1/dmq, /disk2/dmq".to_owned();
        let dirs = |options: &Options| {
            let settings = Settings::new(&config, options).unwrap();
            (settings.data_dir, settings.more_data_dirs)
        };
        assert_eq!(dirs(&options()), ("/disk1/dmq".into(), vec!["/disk2/dmq".into()]));
        let dirs_of = |list: &str| dirs(&Options { data_dir: vec![list.into()], ..options() });
        assert_eq!(dirs_of("/a"), ("/a".into(), vec![]));
        assert_eq!(dirs_of(r"/a\,b,/c"), ("/a,b".into(), vec!["/c".into()]));
    }

    #[test]
    fn an_unknown_broker_id_is_refused() {
        let options = Options { id: BrokerId(7), ..options() };
        let error = Settings::new(&ClusterConfig::local(3, 3), &options).unwrap_err();
        assert_eq!(
            error.to_string(),
            "`services.storage-services` in services.json has no broker 7; it has 101, 102, 103. \
             Add it there, or add `services.storage-defaults`. \
             If `dmq up` runs the cluster, use `dmq broker add 7` instead"
        );
    }

    fn with_defaults(defaults: &str) -> ClusterConfig {
        let nodes = r#""metadata-services": [{"id": 1, "port": 9091}]"#;
        let listed = r#""storage-services": [{"id": 101, "port": 8000, "rack": "a"}]"#;
        let services = format!(r#"{{{nodes}, {listed}, "storage-defaults": {defaults}}}"#);
        ClusterConfig::parse(&format!(r#"{{"clusterId": "c", "services": {services}}}"#)).unwrap()
    }

    #[test]
    fn only_unlisted_brokers_use_the_defaults() {
        let config = with_defaults(r#"{"host": "0.0.0.0", "port": 8081, "advertisedHost": "b-{id}"}"#);
        let settings = Settings::new(&config, &options()).unwrap();
        assert_eq!((settings.advertised_host.as_str(), settings.advertised_port), ("b-102", 8081));
        assert_eq!(settings.listen_hosts(), ["0.0.0.0"]);
        assert_eq!(settings.known_hosts, KnownHosts::of(&config, ["b-102"], &[]));
        let listed = Settings::new(&config, &Options { id: BrokerId(101), ..options() }).unwrap();
        assert_eq!((listed.advertised_host.as_str(), listed.advertised_port), ("localhost", 8000));
    }

    #[test]
    fn the_advertised_host_replaces_all_but_the_own_hosts_of_listeners() {
        let config = with_defaults(
            r#"{"host": "0.0.0.0", "port": 8081, "listeners": [
                {"name": "A", "port": 1}, {"name": "B", "port": 2, "advertisedHost": "proxy"}]}"#,
        );
        let with_host =
            |host: &str| Settings::new(&config, &Options { advertised_host: Some(host.into()), ..options() });
        assert!(matches!(with_host(""), Err(InvalidSettings::NoAdvertisedHost(_))));
        let settings = with_host("pod").unwrap();
        let kafka: Vec<_> = settings.listeners.iter().map(|it| it.advertised().to_string()).collect();
        assert_eq!(kafka, ["A://pod:1", "B://proxy:2"]);
        assert_eq!((settings.advertised_host.as_str(), settings.listen_host.as_str()), ("pod", "0.0.0.0"));
        assert_eq!(settings.known_hosts, KnownHosts::of(&config, ["pod", "proxy"], &[]));
    }

    #[test]
    fn the_rack_option_applies_unless_it_is_empty() {
        let rack = |rack: &str| {
            let options = Options { rack: Some(rack.to_owned()), ..options() };
            Settings::new(&ClusterConfig::local(3, 3), &options).unwrap().rack.unwrap()
        };
        assert_eq!([rack("zone-1"), rack("")], ["zone-1", "b"]);
    }

    #[test]
    fn the_advertised_address_comes_from_the_url_or_the_flags() {
        let address = |host: &str, port| (host.to_owned(), port);
        let direct = "http://localhost:8082";
        assert_eq!(advertised(direct, None, None), address("localhost", 8082));
        assert_eq!(advertised(direct, Some("10.0.0.7"), Some(9000)), address("10.0.0.7", 9000));
        assert_eq!(advertised(direct, Some("0.0.0.0"), None), address("localhost", 8082));
        assert_eq!(advertised(direct, None, Some(0)), address("localhost", 0));
        let proxy = "http://broker-102:7000";
        assert_eq!(advertised(proxy, Some("0.0.0.0"), Some(9000)), address("broker-102", 7000));
        assert_eq!(advertised("http://[::1]:8082", None, None), address("::1", 8082));
        assert_eq!(advertised(direct, Some("::1"), None), address("::1", 8082));
        assert_eq!(advertised(proxy, Some("::"), None), address("broker-102", 7000));
    }

    /// Tests the smallest and the largest value of each numeric setting.
    #[test]
    fn extreme_settings_result_in_usable_limits() {
        for known in broker_config::settings().iter().filter(|it| it.update_mode != UpdateMode::ClusterWide) {
            let bounds = match known.setting.kind {
                ValueKind::Int { min, max } => [min.into(), max.into()],
                ValueKind::Long { min, max } => [min, max],
                ValueKind::AlwaysMet { max, .. } => [0, max],
                _ => continue,
            };
            for value in bounds {
                let text = format!("{}={value}", known.setting.name);
                let config = BrokerConfig::parse([text.as_str()]).unwrap();
                let limits = KafkaLimits::new(&config);
                assert!(limits.connections_max > 0, "{text}");
                assert!(limits.request_bytes_max > 0 && limits.queued_bytes_max > 0, "{text}");
                assert!(limits.fetch_bytes_max > 0 && !limits.idle_timeout.is_zero(), "{text}");
                for time in [limits.idle_timeout, limits.fetch_session_eviction] {
                    assert!(std::time::Instant::now().checked_add(time).is_some(), "{text}");
                }
                let topic = TopicOptions::of_groups(&config, 3);
                assert!(topic.replication_factor >= 1, "{text}");
                assert!((1..=10_000).contains(&topic.partitions), "{text}");
            }
        }
    }

    #[test]
    fn kafkas_value_for_no_limit_is_not_read_as_a_small_limit() {
        let limits = |text| KafkaLimits::new(&BrokerConfig::parse([text]).unwrap());
        assert!(limits("connections.max.idle.ms=-1").idle_timeout > Duration::from_secs(1 << 30));
        let pools = |limits: KafkaLimits| (limits.queued_bytes_max, limits.sending_bytes_max);
        assert_eq!(pools(limits("queued.max.request.bytes=-1")), pools(limits("num.partitions=1")));
    }

    /// 40,000 does not fit into the 16 bits that the Kafka protocol uses for a replication factor.
    #[test]
    fn a_replication_factor_that_is_too_large_means_all_brokers() {
        let config = BrokerConfig::parse(["offsets.topic.replication.factor=40000"]).unwrap();
        let topic = TopicOptions::of_groups(&config, 3);
        assert!(usize::try_from(topic.replication_factor).unwrap() >= REPLICATION_FACTOR_MAX);
    }
}

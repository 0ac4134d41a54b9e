//! The plan of `dmq up`: the configuration with all flags applied, directories, databases and
//! ports.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use cli_support::{
    exit::{Exit, Failure},
    security,
    services::{CLUSTER_DIRECTORY, DEFAULT_FILE, SERVICES_FILE},
};
use common::QuorumId;
use local_cluster::{LaunchOptions, OutputLine, certificates::ADMIN, client_files, port_check};
use operations::Notify;
use settings::services_json::{
    AuthorizationMode, BrokerEntry, ClusterConfig, DatabaseUrl, MetadataNodeEntry, SecurityConfig,
    SecurityMode, join_paths,
};
use tempfile::TempDir;
use tokio::sync::mpsc;

use super::{
    built_in::{add_earlier_brokers, built_in_cluster, console_port, find_port_offset},
    databases::{Databases, DatabasesError},
    earlier_options::{LastRun, quorum_of_brokers},
    options::{CONSOLE_PORT, UpOptions},
    up_cluster::EPHEMERAL_PREFIX,
};

/// A cluster that is ready to be started.
pub struct ClusterPlan {
    config: ClusterConfig,
    /// The file that contains the configuration; `None` for the built-in cluster.
    services: Option<PathBuf>,
    directory: PathBuf,
    /// The files of an ephemeral cluster. They are removed at the end, except after an error.
    temporary: Option<TempDir>,
    databases: Option<Databases>,
    earlier: Option<LastRun>,
    /// Whether `--secure` was given now or in an earlier run.
    is_secure: bool,
    secrets: Vec<(String, String)>,
    log: runtime::telemetry::LogOptions,
    notify: Notify,
}

impl ClusterPlan {
    /// Reads the configuration and applies the flags. Creates only the temporary directory.
    pub(super) fn new(options: &UpOptions, notify: Notify) -> Result<Self, Failure> {
        let services = find_services_file(options)?;
        let temporary = options
            .ephemeral
            .then(|| tempfile::Builder::new().prefix(EPHEMERAL_PREFIX).tempdir())
            .transpose()
            .map_err(|error| Failure::failed(format!("cannot create a temporary directory: {error}")))?;
        let base = match (&temporary, &options.data_dir) {
            (Some(temporary), _) => temporary.path().to_owned(),
            (None, Some(base)) => absolute(base)?,
            (None, None) => absolute(Path::new("."))?,
        };
        check_path(&base)?;
        let directory = base.join(CLUSTER_DIRECTORY);
        let earlier = LastRun::load(&directory)?;
        let mut config = match &services {
            Some(file) => {
                let mut config = runtime::services_json::load(file).map_err(Failure::usage)?;
                add_earlier_brokers(&mut config, file, earlier.as_ref(), notify);
                config
            }
            None => built_in_cluster(options, earlier.as_ref())?,
        };
        let was_secure = earlier.as_ref().is_some_and(LastRun::was_secure);
        let stays_secure =
            was_secure && config.security.mode == SecurityMode::Off && options.secure.is_none();
        if stays_secure {
            notify("This cluster has run with --secure, and stays secure. To change that, add --no-secure.");
        }
        let is_secure = options.secure == Some(true) || stays_secure;
        if is_secure {
            config.security.mode = SecurityMode::Required;
            config.security.authorization = AuthorizationMode::Enforce;
            config.security.super_users = Some(format!("User:{ADMIN}"));
        }
        if options.ephemeral {
            use_default_locations(&mut config, is_secure);
        }
        resolve_paths(&base, &mut config);
        let databases = options
            .postgres
            .as_deref()
            .map(|url| Databases::new(url, &config, options.ephemeral))
            .transpose()
            .map_err(failure_of)?;
        let mut secrets = Vec::new();
        for node in &mut config.metadata_nodes {
            if let Some(databases) = &databases {
                let (name, value) = databases.variable(node.id);
                node.database = DatabaseUrl::parse(&format!("${{{name}}}")).map_err(|error| {
                    Failure::failed(format!("invalid database URL for node {}: {error}", node.id))
                })?;
                secrets.push((name, value));
            }
            // Report a missing variable here rather than in a node's log.
            let value_of = |name: &str| variable(&secrets, name);
            let invalid =
                |error: String| Failure::usage(format!("cannot start metadata node {}: {error}", node.id));
            let database = node.database.expand(value_of).map_err(|error| invalid(error.to_string()))?;
            metadata_node::store::check_encryption(database.expose(), config.security.mode)
                .map_err(|error| invalid(error.to_string()))?;
        }
        config.check().map_err(Failure::usage)?;
        earlier.iter().try_for_each(|earlier| earlier.check_databases(&config))?;
        let log = options.log.clone();
        Ok(Self {
            config,
            services,
            directory,
            temporary,
            databases,
            earlier,
            is_secure,
            secrets,
            log,
            notify,
        })
    }

    /// The directory for logs and state.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The port of the console without `--console-port`.
    pub(super) fn default_console_port(&self, options: &UpOptions) -> u16 {
        if self.services.is_some() { CONSOLE_PORT } else { console_port(options, &self.config) }
    }

    /// Whether all data is removed at the end.
    pub fn is_ephemeral(&self) -> bool {
        self.temporary.is_some()
    }

    /// Rejects a cluster that other machines can reach if `security.mode` is not set. Otherwise,
    /// each process would refuse to start on its own.
    pub(super) async fn check_security(&self) -> Result<(), Failure> {
        let nodes = self.config.metadata_nodes.iter().map(|node| node.host.clone());
        let brokers = self.config.brokers.iter().flat_map(|broker| {
            let listeners = broker.kafka_listeners().into_iter().map(|listener| listener.host);
            std::iter::once(broker.host.clone()).chain(listeners)
        });
        let hosts: BTreeSet<String> = nodes.chain(brokers).collect();
        let checked = runtime::security::check_hosts(&self.config.security, hosts).await;
        checked.map_err(Failure::usage)
    }

    /// Reports all addresses that are in use. A process whose address is taken later refuses to
    /// start.
    pub(super) async fn check_ports(&self) -> Result<(), Failure> {
        let mut unusable = port_check::find_unusable(&self.config, |text| (self.notify)(&text)).await;
        if unusable.is_empty() {
            return Ok(());
        }
        unusable.push(self.explain_ports());
        Err(Failure::new(Exit::Refused, unusable.join("\n     ")))
    }

    /// Explains how to use other ports.
    fn explain_ports(&self) -> String {
        if let Some(file) = &self.services {
            let fields = "`port`, `kafkaPort` and `url`";
            return format!("stop the other process, or change {fields} in {}", file.display());
        }
        match find_port_offset(&self.config) {
            Some(offset) => {
                format!("stop the other process, or use other ports: add `--port-offset {offset}`")
            }
            None => "stop the other process".to_owned(),
        }
    }

    /// Refuses the databases of another quorum, and creates the missing ones of `--postgres`.
    pub(super) async fn prepare_databases(&mut self) -> Result<(), Failure> {
        let quorum_id = quorum_of_brokers(&self.config)?;
        let Some(databases) = &self.databases else { return self.check_quorum(quorum_id).await };
        let has_quorum = databases.have_quorum().await.map_err(failure_of)?;
        match self.earlier.as_ref().filter(|earlier| earlier.has_used_postgres()) {
            Some(earlier) if earlier.has_started && !has_quorum => {
                let location = "in databases that this Postgres server does not have";
                return Err(earlier.refusal(location, "use the same --postgres URL as before"));
            }
            // The quorum would conclude that all brokers have lost their disks.
            None if has_quorum && quorum_id.is_none() => {
                let message = format!(
                    "the databases {} belong to a cluster in another directory; use its --data-dir, set \
                     another `clusterId` in services.json, or drop them if that cluster is gone",
                    databases.names().join(", ")
                );
                return Err(Failure::new(Exit::Refused, message));
            }
            _ => {}
        }
        match quorum_id {
            Some(quorum_id) if !has_quorum => return Err(self.other_quorum(quorum_id)),
            _ => self.check_quorum(quorum_id).await?,
        }
        for name in databases.create_missing().await.map_err(failure_of)? {
            (self.notify)(&format!("Created the database {name}"));
        }
        Ok(())
    }

    /// Refuses databases that the brokers would refuse, before a new quorum is created in them.
    async fn check_quorum(&self, expected: Option<QuorumId>) -> Result<(), Failure> {
        let Some(expected) = expected else { return Ok(()) };
        for node in &self.config.metadata_nodes {
            let database = node.database.expand(|name| variable(&self.secrets, name));
            let database = database.map_err(Failure::usage)?.expose().to_owned();
            match metadata_node::read_quorum_id(database, self.config.cluster_id.clone(), node.id).await {
                Ok(found) if found != Some(expected) => {}
                // A node reports why it cannot use its database, and the brokers check the others.
                _ => return Ok(()),
            }
        }
        Err(self.other_quorum(expected))
    }

    fn other_quorum(&self, expected: QuorumId) -> Failure {
        let message = format!(
            "the brokers in {} belong to quorum {expected}, which is not in the databases of the metadata \
             nodes\n     use the same databases (--postgres) as before, use `dmq metadata recover` if they \
             are lost, or start a new cluster with another --data-dir",
            self.directory.display()
        );
        Failure::new(Exit::Refused, message)
    }

    /// Enables TLS for this process if the cluster is encrypted. With `--secure`, creates
    /// the certificates first.
    pub(super) fn prepare_security(&self) -> Result<(), Failure> {
        let security = &self.config.security;
        if self.is_secure {
            client_files::create_files(&self.config).map_err(Failure::failed)?;
        }
        match security.mode {
            SecurityMode::Off => Ok(()),
            mode => security::install(mode, Path::new(&security.directory)),
        }
    }

    /// Launch options of the cluster. Only the metadata nodes receive the secrets, which are not
    /// written to any file.
    pub(super) fn launch(&self, echo: Option<mpsc::Sender<OutputLine>>) -> LaunchOptions {
        LaunchOptions {
            program: std::env::current_exe().unwrap_or_else(|_| "dmq".into()),
            directory: self.directory.clone(),
            config: self.config.clone(),
            services_file: self.directory.join(SERVICES_FILE),
            secrets: self.secrets.clone(),
            log: self.log.clone(),
            echo,
        }
    }

    /// Removes the data of an ephemeral cluster. After an error, its files are kept.
    pub(super) async fn finish(self, succeeded: bool) {
        let Some(temporary) = self.temporary else { return };
        if let Some(databases) = self.databases
            && let Err(error) = databases.drop_all().await
        {
            (self.notify)(&format!("dmq: {error}"));
        }
        if !succeeded {
            (self.notify)(&format!("The files of this run are kept in {}", temporary.keep().display()));
        }
    }
}

/// Returns the given services file, or the default one if it exists and no flag describes another
/// cluster. `None` stands for the built-in configuration.
fn find_services_file(options: &UpOptions) -> Result<Option<PathBuf>, Failure> {
    let has_size = options.nodes.is_some() || options.brokers.is_some() || options.port_offset.is_some();
    match &options.services {
        Some(_) if has_size => Err(Failure::usage(
            "--nodes, --brokers and --port-offset configure the built-in cluster; \
             they cannot be combined with --services",
        )),
        Some(file) => Ok(Some(file.clone())),
        None if !has_size && Path::new(DEFAULT_FILE).exists() => Ok(Some(PathBuf::from(DEFAULT_FILE))),
        None => Ok(None),
    }
}

/// Returns the value that an environment variable has for the metadata nodes.
fn variable(secrets: &[(String, String)], name: &str) -> Option<String> {
    let own = secrets.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
    own.or_else(|| std::env::var(name).ok())
}

fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path)
        .map_err(|error| Failure::failed(format!("cannot resolve the path {}: {error}", path.display())))
}

/// Checks that the path can be used in `services.json`, including inside a database URL.
fn check_path(path: &Path) -> Result<(), Failure> {
    if path.to_str().is_some_and(|path| !path.contains('?') && !path.contains("${")) {
        return Ok(());
    }
    let expected = "use a directory whose path is UTF-8 text without `?` and `${`";
    Err(Failure::usage(format!("the path {} is not supported; {expected}", path.display())))
}

/// Replaces all locations that the cluster writes to with paths in the base directory. Those in the
/// services file can belong to a permanent cluster.
fn use_default_locations(config: &mut ClusterConfig, creates_certificates: bool) {
    for node in &mut config.metadata_nodes {
        node.database = MetadataNodeEntry::local(node.id.0, node.port).database;
    }
    for broker in &mut config.brokers {
        let default = BrokerEntry::local(broker.id.0, broker.port, None).data_dir;
        broker.data_dir = match broker.data_dirs().len() {
            0 | 1 => default,
            disks => join_paths((1..=disks).map(|disk| format!("{default}/disk-{disk}"))),
        };
    }
    if creates_certificates {
        config.security.directory = SecurityConfig::default().directory;
    }
}

/// Makes relative paths absolute, because the processes have different working directories.
fn resolve_paths(base: &Path, config: &mut ClusterConfig) {
    for node in &mut config.metadata_nodes {
        node.database = node.database.with_sqlite_base(&base.to_string_lossy());
    }
    for broker in &mut config.brokers {
        let absolute = broker.data_dirs().into_iter().map(|dir| base.join(dir).display().to_string());
        broker.data_dir = join_paths(absolute);
    }
    if config.security.mode != SecurityMode::Off {
        config.security.directory = base.join(&config.security.directory).display().to_string();
    }
}

pub(super) fn failure_of(error: DatabasesError) -> Failure {
    match error {
        DatabasesError::Url(_) => Failure::usage(error),
        DatabasesError::Server(_) => Failure::failed(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_can_contain_commas_and_spaces() {
        let base = Path::new("/a, b=c/\u{e4}");
        assert!(check_path(base).is_ok());
        let mut config = ClusterConfig::local(1, 2);
        config.brokers[1].data_dir = "x,/y".to_owned();
        resolve_paths(base, &mut config);
        let config = ClusterConfig::parse(&config.to_json()).unwrap();
        assert_eq!(config.brokers[0].data_dirs(), ["/a, b=c/\u{e4}/data/broker-101"]);
        assert_eq!(config.brokers[1].data_dirs(), ["/a, b=c/\u{e4}/x", "/y"]);
        let database = config.metadata_nodes[0].database.sqlite_path();
        assert_eq!(database, Some("/a, b=c/\u{e4}/data/metadata-1/raft.db"));
        assert!(check_path(Path::new("/a?b")).is_err());
    }

    #[test]
    fn ephemeral_clusters_use_no_location_of_the_services_file() {
        let mut config = ClusterConfig::local(2, 2);
        config.metadata_nodes[0].database = DatabaseUrl::sqlite("/real/raft.db");
        config.metadata_nodes[1].database = DatabaseUrl::parse("postgres://db/real").unwrap();
        config.brokers[0].data_dir = "../real".to_owned();
        config.brokers[1].data_dir = "/real/a,/real/b".to_owned();
        config.security.mode = SecurityMode::Required;
        config.security.directory = "/real/security".to_owned();
        use_default_locations(&mut config, true);
        resolve_paths(Path::new("/base"), &mut config);
        assert!(!config.to_json().contains("real"), "{}", config.to_json());
        let disks = ["/base/data/broker-102/disk-1", "/base/data/broker-102/disk-2"];
        assert_eq!(config.brokers[1].data_dirs(), disks);
    }
}

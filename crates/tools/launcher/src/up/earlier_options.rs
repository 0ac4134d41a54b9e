//! The options of the last run that the data in a directory depends on.
//!
//! Without `--postgres`, the brokers would wait for their quorum forever. Without `--secure`, any
//! client could read the protected records.

use std::path::{Path, PathBuf};

use cli_support::{
    exit::{Exit, Failure},
    services::SERVICES_FILE,
};
use common::QuorumId;
use data_dirs::quorum_file;
use operations::Notify;
use settings::services_json::{AuthorizationMode, ClusterConfig, SecurityMode};

/// An empty file that exists once the cluster has been ready, even without brokers. After a first
/// start that failed, the user can still choose another database.
pub(super) const STARTED_FILE: &str = "started";

/// Binds the cluster in `directory` to its databases.
pub(super) fn record_start(directory: &Path, notify: Notify) {
    let file = directory.join(STARTED_FILE);
    if let Err(error) = std::fs::write(&file, "") {
        notify(&format!(
            "warning: cannot create {}: {error}; repeat all options in the next run",
            file.display()
        ));
    }
}

/// Returns the quorum to which the data of the brokers belongs. `None` if they have not joined one.
pub(super) fn quorum_of_brokers(config: &ClusterConfig) -> Result<Option<QuorumId>, Failure> {
    let dirs = config.brokers.iter().flat_map(|broker| broker.data_dirs()).map(PathBuf::from);
    let dirs: Vec<PathBuf> = dirs.filter(|dir| dir.is_dir()).collect();
    quorum_file::load(&dirs).map_err(|error| Failure::new(Exit::Refused, error.to_string()))
}

/// Whether a broker has a replica. Without a quorum id, that broker would join any quorum.
fn has_replicas(config: &ClusterConfig) -> bool {
    let dirs = config.brokers.iter().flat_map(|broker| broker.data_dirs());
    let mut entries = dirs.flat_map(std::fs::read_dir).flatten().flatten();
    entries.any(|entry| entry.path().join("partition.metadata").exists())
}

/// The configuration with which the brokers in a directory have last run.
pub(super) struct LastRun {
    pub(super) config: ClusterConfig,
    pub(super) directory: PathBuf,
    pub(super) has_started: bool,
}

impl LastRun {
    /// Returns `None` if no cluster has run in `directory`.
    ///
    /// # Errors
    /// Returns an error if the configuration of the last run cannot be read.
    pub(super) fn load(directory: &Path) -> Result<Option<Self>, Failure> {
        let file = directory.join(SERVICES_FILE);
        if !file.exists() {
            return Ok(None);
        }
        let config = runtime::services_json::load(&file).map_err(|error| {
            let advice = "delete this file, and run `dmq up` with the same options as before";
            Failure::new(
                Exit::Refused,
                format!("cannot read the options of the last run: {error}\n     {advice}"),
            )
        })?;
        let has_started = directory.join(STARTED_FILE).exists()
            || quorum_of_brokers(&config)?.is_some()
            || has_replicas(&config);
        Ok(Some(Self { config, directory: directory.to_owned(), has_started }))
    }

    pub(super) fn was_secure(&self) -> bool {
        let security = &self.config.security;
        security.mode == SecurityMode::Required && security.authorization == AuthorizationMode::Enforce
    }

    pub(super) fn has_used_postgres(&self) -> bool {
        self.config.metadata_nodes.iter().any(|node| node.database.sqlite_path().is_none())
    }

    /// Refuses a metadata node that has used the other kind of database.
    pub(super) fn check_databases(&self, config: &ClusterConfig) -> Result<(), Failure> {
        if !self.has_started {
            return Ok(());
        }
        for earlier in &self.config.metadata_nodes {
            let Some(node) = config.metadata_nodes.iter().find(|node| node.id == earlier.id) else {
                continue;
            };
            match (earlier.database.sqlite_path(), node.database.sqlite_path()) {
                (None, Some(_)) => return Err(self.refusal("in Postgres", "add --postgres URL")),
                (Some(_), None) => return Err(self.refusal("in SQLite", "omit --postgres and DMQ_POSTGRES")),
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn refusal(&self, location: &str, advice: &str) -> Failure {
        let message = format!(
            "the cluster in {} keeps its metadata {location}; {advice}, or start a new cluster with \
             another --data-dir",
            self.directory.display()
        );
        Failure::new(Exit::Refused, message)
    }
}

//! The options of the last run that the data in a directory depends on.
//!
//! Without `--postgres`, an empty quorum would take over the brokers. Without `--secure`, any
//! client could read the protected records.

use std::path::{Path, PathBuf};

use settings::services_json::{AuthorizationMode, ClusterConfig, SecurityMode};

use super::SERVICES_FILE;
use crate::{
    exit::{Exit, Failure},
    output::say,
};

/// An empty file that exists once the cluster has been ready. After a first start that failed, the
/// user can still choose another database.
const STARTED_FILE: &str = "started";

/// Binds the cluster in `directory` to its databases.
pub(super) fn record_start(directory: &Path) {
    let file = directory.join(STARTED_FILE);
    if let Err(error) = std::fs::write(&file, "") {
        say!("warning: cannot create {}: {error}; repeat all options in the next run", file.display());
    }
}

/// The configuration with which the brokers in a directory have last run.
pub(super) struct EarlierOptions {
    config: ClusterConfig,
    directory: PathBuf,
    pub(super) has_started: bool,
}

impl EarlierOptions {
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
        Ok(Some(Self {
            config,
            directory: directory.to_owned(),
            has_started: directory.join(STARTED_FILE).exists(),
        }))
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

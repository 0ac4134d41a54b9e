//! Starts the processes of a configuration.

use std::{ffi::OsString, path::PathBuf};

use runtime::telemetry::LogOptions;
use settings::services_json::ClusterConfig;
use tokio::sync::mpsc;

use crate::{
    log_files::{LOGS_DIRECTORY, log_path},
    process::{Member, OutputLine, Process, Role},
};

/// How a configured cluster is started.
#[derive(Debug, Clone)]
pub struct LaunchOptions {
    /// The `dmq` binary.
    pub program: PathBuf,
    /// The directory for logs and for the files through which drills find the cluster.
    pub directory: PathBuf,
    /// The cluster's configuration. Relative paths are resolved against the working directory.
    pub config: ClusterConfig,
    /// The configuration is written to this file, which the processes read.
    pub services_file: PathBuf,
    /// Environment variables for the metadata nodes only: the secrets in their database URLs.
    pub secrets: Vec<(String, String)>,
    /// Log level and format of all processes.
    pub log: LogOptions,
    /// If set, receives a copy of each line that the processes write to their logs. Only then
    /// are the logs rotated while the processes run, even if the receiver is dropped.
    pub echo: Option<mpsc::Sender<OutputLine>>,
}

/// The time for which a broker delays its shutdown while other replicas are missing. It is 0 by
/// default here, because a local cluster exists to try out what happens when brokers stop.
const SHUTDOWN_WAIT_VAR: &str = "DMQ_SHUTDOWN_WAIT_MS";

impl LaunchOptions {
    /// Creates all processes, the metadata nodes first. Does not start them.
    pub(crate) fn processes(&self) -> Vec<Process> {
        let nodes = self.config.metadata_nodes.iter().map(|node| {
            let process = self.process(Role::Metadata, "metadata-node", node.id.0, node.url.clone());
            self.secrets.iter().fold(process, |process, (name, value)| process.env(name, value))
        });
        let brokers = self.config.brokers.iter().map(|broker| {
            let id = u64::try_from(broker.id.0).unwrap_or_default();
            let process = self.process(Role::Broker, "broker", id, broker.url.clone());
            process.env(SHUTDOWN_WAIT_VAR, std::env::var_os(SHUTDOWN_WAIT_VAR).unwrap_or_else(|| "0".into()))
        });
        nodes.chain(brokers).collect()
    }

    fn process(&self, role: Role, command: &str, id: u64, url: String) -> Process {
        let name = format!("{role}-{id}");
        let log = log_path(&self.directory.join(LOGS_DIRECTORY), &name);
        let id_text = id.to_string();
        let format = self.log.format.as_str();
        let args = [
            command,
            "--id",
            &id_text,
            "--log-format",
            format,
            "--log-level",
            &self.log.filter,
            "--services",
        ];
        let args: Vec<OsString> =
            args.iter().map(Into::into).chain([self.services_file.clone().into_os_string()]).collect();
        let process =
            Process::new(Member { name, role, id, url, log, pid: None }, self.program.clone(), args);
        match &self.echo {
            Some(echo) => process.echo(echo.clone()),
            None => process,
        }
    }
}

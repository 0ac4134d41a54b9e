//! [`UpOptions`]: the cluster to run.

use std::path::PathBuf;

use http_server::HostPattern;
use runtime::telemetry::LogOptions;

/// The default port of the web console.
pub const CONSOLE_PORT: u16 = 8080;

/// The cluster to run. Sizes and ports without a value are those of the last run.
#[derive(Default)]
pub struct UpOptions {
    /// `None` for the default file, or else the built-in cluster.
    pub services: Option<PathBuf>,
    pub nodes: Option<u16>,
    pub brokers: Option<u16>,
    pub port_offset: Option<u16>,
    /// Whether to use a temporary directory instead of `data_dir`.
    pub ephemeral: bool,
    /// Whether to encrypt connections and enforce permissions. `None` keeps the last choice.
    pub secure: Option<bool>,
    /// The URL of a server on which each metadata node gets a database.
    pub postgres: Option<String>,
    /// The base of relative paths. `None` for the working directory.
    pub data_dir: Option<PathBuf>,
    /// `None` runs no console.
    pub console: Option<ConsoleAddress>,
    /// Whether the log lines of the processes go only to their files.
    pub quiet: bool,
    pub log: LogOptions,
}

/// Where browsers reach the web console.
pub struct ConsoleAddress {
    pub host: String,
    /// `None` for the default port, or a free one if that is in use.
    pub port: Option<u16>,
    /// Further host names that browsers may use.
    pub allowed_hosts: Vec<HostPattern>,
}

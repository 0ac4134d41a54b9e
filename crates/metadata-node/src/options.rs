//! The command-line options of a metadata node.

use std::path::PathBuf;

use common::{NodeId, endpoint::check_host};
use http_server::HostPattern;

/// The options of a metadata node. They take precedence over environment variables (`DMQ_*`), which
/// take precedence over `services.json`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// ID of this node, as in `services.json`. A node keeps its id if it loses its database.
    #[arg(long, env = "DMQ_NODE_ID")]
    pub id: NodeId,
    /// Cluster configuration file.
    #[arg(long, env = "DMQ_SERVICES", default_value = "services.json")]
    pub services: PathBuf,
    /// Address to listen on. Overrides `services.json`.
    #[arg(long, env = "DMQ_HOST", value_parser = check_host)]
    pub host: Option<String>,
    /// Port to listen on. Overrides `services.json`.
    #[arg(long, env = "DMQ_PORT")]
    pub port: Option<u16>,
    /// Database of this node: `sqlite:path` or `postgres://...`. Overrides `services.json`.
    #[arg(long, env = "DMQ_DATABASE", hide_env_values = true)]
    pub database: Option<String>,
    /// Base directory for relative SQLite paths.
    #[arg(long, env = "DMQ_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Additional host name that HTTP clients may use, for example `dmq.example.com` or
    /// `*.example.com`; can be repeated.
    #[arg(long, env = "DMQ_ALLOWED_HOSTS", value_name = "NAME", value_delimiter = ',')]
    pub allowed_hosts: Vec<HostPattern>,
}

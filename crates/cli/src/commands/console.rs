//! `dmq console`: serves the web console for a cluster.

use std::{path::PathBuf, process::ExitCode, sync::Arc};

use clap::Args;
use console::ConsoleOptions;
use http_server::{HostPattern, KnownHosts};
use launcher::up::{console::serve_console, options::CONSOLE_PORT};
use runtime::{StartError, telemetry::LogOptions};
use settings::services_json::{AuthorizationMode, SecurityConfig};
use transport::Tls;

use crate::{
    connection::{ConfiguredCluster, ConnectionArgs},
    exit::Failure,
    security::anonymous_tls,
};

/// Serve the web console of a cluster.
#[derive(Debug, Args)]
pub(crate) struct ConsoleCommand {
    /// Address to listen on
    #[arg(long, env = "DMQ_CONSOLE_HOST", default_value = "localhost")]
    host: String,
    /// Port to listen on
    #[arg(long, env = "DMQ_CONSOLE_PORT", default_value_t = CONSOLE_PORT)]
    port: u16,
    /// Refuse all changes
    #[arg(long)]
    read_only: bool,
    /// Accept passwords from any address, although they are not encrypted. Only a proxy with HTTPS
    /// or the host of the container must be able to connect
    #[arg(long)]
    accept_remote_logins: bool,
    /// Additional host name that browsers may use, for example `dmq.example.com`; can be repeated
    #[arg(long, env = "DMQ_ALLOWED_HOSTS", value_name = "NAME", value_delimiter = ',')]
    allowed_hosts: Vec<HostPattern>,
    /// Directory with scripts and styles that replace the built-in ones, for development
    #[arg(long, value_name = "DIR", hide = true)]
    assets: Option<PathBuf>,
    #[command(flatten)]
    log: LogOptions,
}

impl ConsoleCommand {
    /// Serves the console until the process receives a signal.
    pub(crate) fn run(self, connection: &ConnectionArgs) -> ExitCode {
        let cluster = ObservedCluster::find(connection);
        match cluster {
            Ok(cluster) => {
                let log = self.log.clone();
                serve_console(&log, Box::pin(self.bind(cluster)))
            }
            Err(failure) => failure.report(),
        }
    }

    async fn bind(self, cluster: ObservedCluster) -> Result<ConsoleOptions, StartError> {
        runtime::security::check_hosts(&cluster.security, [self.host.clone()]).await?;
        Ok(ConsoleOptions {
            listener: runtime::listen::bind(&self.host, self.port).await?,
            hosts: KnownHosts::new([self.host.as_str()], &self.allowed_hosts),
            nodes: cluster.nodes,
            tls: cluster.tls,
            checks_permissions: cluster.security.authorization != AuthorizationMode::Off,
            is_read_only: self.read_only,
            accepts_remote_logins: self.accept_remote_logins,
            drills: None,
            logs: None,
            assets: self.assets,
        })
    }
}

/// The cluster that the console shows.
struct ObservedCluster {
    nodes: Vec<String>,
    tls: Option<Arc<Tls>>,
    security: SecurityConfig,
}

impl ObservedCluster {
    fn find(connection: &ConnectionArgs) -> Result<Self, Failure> {
        let tls = anonymous_tls(connection)?;
        let security = match connection.cluster()? {
            ConfiguredCluster::Services(file) => file.security(),
            // If TLS is in use, the cluster's security mode must have been set explicitly.
            ConfiguredCluster::Context(_) | ConfiguredCluster::Default => {
                SecurityConfig { is_mode_set: tls.is_some(), ..SecurityConfig::default() }
            }
        };
        Ok(Self { nodes: connection.nodes()?, tls, security })
    }
}

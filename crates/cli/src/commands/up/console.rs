//! The web console of `dmq up`. It runs in this process, so it outlives the processes that it
//! shows.

use std::path::Path;

use clap::Args;
use common::{Endpoint, endpoint::check_host};
use console::{ConsoleOptions, DrillInfo, DrillProgram};
use http_server::{HostPattern, KnownHosts};
use local_cluster::{LaunchOptions, log_files::LOGS_DIRECTORY};
use runtime::{Tasks, listen::BindError};
use settings::services_json::{AuthorizationMode, SecurityMode};

use crate::{
    exit::{Exit, Failure},
    security::load_anonymous,
};

/// The address of the console.
#[derive(Debug, Args)]
pub(super) struct ConsoleArgs {
    /// Address on which the web console listens
    #[arg(long, value_name = "HOST", env = "DMQ_CONSOLE_HOST", default_value = "localhost", value_parser = check_host)]
    console_host: String,
    /// Port of the web console [default: 8080 plus the port offset, or a free one if it is in use]
    #[arg(long, value_name = "PORT", env = "DMQ_CONSOLE_PORT")]
    console_port: Option<u16>,
    /// Additional host name that browsers may use for the web console; can be repeated
    #[arg(long, env = "DMQ_ALLOWED_HOSTS", value_name = "NAME", value_delimiter = ',')]
    allowed_hosts: Vec<HostPattern>,
}

/// Returns the program for drills, or `None` if security is enabled, because drills would run with
/// this process's permissions.
fn drills(launch: &LaunchOptions) -> Option<DrillProgram> {
    if launch.config.security.mode != SecurityMode::Off {
        return None;
    }
    let all = drill::catalogue().into_iter().filter(|drill| !drill.needs_temporary_cluster());
    let drills = all
        .map(|drill| DrillInfo { name: drill.name.to_owned(), about: drill.description.to_owned() })
        .collect();
    let data_dir = launch.directory.parent()?.to_owned();
    Some(DrillProgram { program: launch.program.clone(), data_dir, drills })
}

/// A console that is bound to its port but not yet serving requests.
pub(super) struct LocalConsole {
    url: String,
    options: ConsoleOptions,
}

impl LocalConsole {
    /// Starts to listen. Without a given port, uses `default_port`, or any free port if that is in
    /// use.
    pub(super) async fn bind(
        args: &ConsoleArgs,
        default_port: u16,
        launch: &LaunchOptions,
    ) -> Result<Self, Failure> {
        let config = &launch.config;
        let host = args.console_host.as_str();
        let port = args.console_port;
        runtime::security::check_hosts(&config.security, [host.to_owned()]).await.map_err(Failure::usage)?;
        let listener = match runtime::listen::bind(host, port.unwrap_or(default_port)).await {
            Err(BindError::InUse { .. }) if port.is_none() => runtime::listen::bind(host, 0).await,
            result => result,
        };
        let refused =
            |error: BindError| Failure::new(Exit::Refused, format!("cannot start the console: {error}"));
        let listener = listener.map_err(refused)?;
        let address = listener.local_addr().map_err(Failure::failed)?;
        let url =
            Endpoint::new(if address.ip().is_unspecified() { "localhost" } else { host }, address.port())
                .url();
        let tls = match config.security.mode {
            SecurityMode::Off => None,
            mode => Some(load_anonymous(mode, Path::new(&config.security.directory))?),
        };
        let options = ConsoleOptions {
            listener,
            hosts: KnownHosts::new([host], &args.allowed_hosts),
            nodes: config.metadata_nodes.iter().map(|node| node.url.clone()).collect(),
            tls,
            checks_permissions: config.security.authorization != AuthorizationMode::Off,
            is_read_only: false,
            accepts_remote_logins: false,
            logs: (config.security.mode == SecurityMode::Off).then(|| launch.directory.join(LOGS_DIRECTORY)),
            drills: drills(launch),
            assets: None,
        };
        Ok(Self { url, options })
    }

    /// The address for browsers.
    pub(super) fn url(&self) -> String {
        self.url.clone()
    }

    /// Starts accepting connections.
    pub(super) fn serve(self, tasks: &Tasks) {
        console::start(self.options, tasks);
    }
}

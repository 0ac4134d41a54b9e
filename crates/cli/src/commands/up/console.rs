//! The web console of `dmq up`. It runs in this process, so it outlives the processes that it
//! shows.

use std::path::Path;

use clap::ValueEnum as _;
use common::Endpoint;
use console::{ConsoleOptions, DrillInfo, DrillProgram};
use drill::Drill;
use http_server::KnownHosts;
use local_cluster::LaunchOptions;
use runtime::{Tasks, listen::BindError};
use settings::services_json::SecurityMode;

use crate::{
    commands::console::DEFAULT_PORT,
    exit::{Exit, Failure},
    security::load_anonymous,
};

/// Only this machine can connect to the console.
const HOST: &str = "localhost";

/// Returns the program for drills, or `None` if security is enabled, because drills would run with
/// this process's permissions.
fn drills(launch: &LaunchOptions) -> Option<DrillProgram> {
    if launch.config.security.mode != SecurityMode::Off {
        return None;
    }
    let all = Drill::value_variants().iter().filter(|drill| !drill.needs_temporary_cluster());
    let drills = all.map(|drill| DrillInfo { name: drill.name(), about: drill.description() }).collect();
    let data_dir = launch.directory.parent()?.to_owned();
    Some(DrillProgram { program: launch.program.clone(), data_dir, drills })
}

/// A console that is bound to its port but not yet serving requests.
pub(super) struct LocalConsole {
    port: u16,
    options: ConsoleOptions,
}

impl LocalConsole {
    /// Listens on `port`. If it is `None`, uses the default port, or any free port if the default
    /// is in use.
    pub(super) async fn bind(port: Option<u16>, launch: &LaunchOptions) -> Result<Self, Failure> {
        let config = &launch.config;
        let listener = match runtime::listen::bind(HOST, port.unwrap_or(DEFAULT_PORT)).await {
            Err(BindError::InUse { .. }) if port.is_none() => runtime::listen::bind(HOST, 0).await,
            result => result,
        };
        let refused =
            |error: BindError| Failure::new(Exit::Refused, format!("cannot start the console: {error}"));
        let listener = listener.map_err(refused)?;
        let port = listener.local_addr().map_err(Failure::failed)?.port();
        let tls = match config.security.mode {
            SecurityMode::Off => None,
            mode => Some(load_anonymous(mode, Path::new(&config.security.directory))?),
        };
        let options = ConsoleOptions {
            listener,
            hosts: KnownHosts::default(),
            nodes: config.metadata_nodes.iter().map(|node| node.url.clone()).collect(),
            tls,
            is_read_only: false,
            accepts_remote_logins: false,
            logs: (config.security.mode == SecurityMode::Off).then(|| launch.directory.join("logs")),
            drills: drills(launch),
            assets: None,
        };
        Ok(Self { port, options })
    }

    /// The address for browsers.
    pub(super) fn url(&self) -> String {
        Endpoint::new(HOST, self.port).url()
    }

    /// Starts accepting connections.
    pub(super) fn serve(self, tasks: &Tasks) {
        console::start(self.options, tasks);
    }
}

//! The web console of `dmq up`. It runs as a child process, so its failure ends no other process.
//!
//! The supervisor binds the port, and passes it to each console as standard input. The address
//! therefore survives a restart, and browsers wait instead of being refused.

use std::{
    env, fs, io,
    os::fd::{AsFd as _, OwnedFd},
    path::{Path, PathBuf},
    process::{ExitCode, Stdio},
    time::Duration,
};

use cli_support::{
    exit::{Exit, Failure},
    security::{install, load_anonymous},
};
use common::Endpoint;
use console::{ConsoleOptions, DrillInfo, DrillProgram};
use futures_util::future::LocalBoxFuture;
use http_server::{HostPattern, KnownHosts};
use local_cluster::{LaunchOptions, log_files::LOGS_DIRECTORY, sidecar::Sidecar};
use runtime::{
    StartError, Tasks,
    listen::BindError,
    telemetry::{LogFormat, LogOptions},
};
use serde::{Deserialize, Serialize};
use settings::services_json::{AuthorizationMode, ClusterConfig, SecurityMode};
use tokio::{net::TcpListener, process::Command};
use transport::Listener;

use super::{detach::POSTGRES_VAR, options::ConsoleAddress};

/// The program name of a console process.
const PROGRAM_NAME: &str = "dmq-console";

const WORKER_THREADS: usize = 2;

/// How long to wait for open requests at shutdown.
const DRAIN_GRACE: Duration = Duration::from_secs(5);

/// The only argument of a console process, as JSON.
#[derive(Serialize, Deserialize)]
struct ConsoleSpec {
    program: PathBuf,
    directory: PathBuf,
    services_file: PathBuf,
    host: String,
    allowed_hosts: Vec<String>,
    has_json_logs: bool,
}

/// A console that is bound to its port but not yet serving requests.
pub(super) struct LocalConsole {
    url: String,
    listener: OwnedFd,
    spec: ConsoleSpec,
}

impl LocalConsole {
    /// Starts to listen. Without a given port, uses `default_port`, or any free port if that is in
    /// use.
    pub(super) async fn bind(
        requested: &ConsoleAddress,
        default_port: u16,
        launch: &LaunchOptions,
    ) -> Result<Self, Failure> {
        let config = &launch.config;
        let host = requested.host.as_str();
        let port = requested.port;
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
        let Listener::Tcp(listener) = listener else {
            return Err(Failure::failed("the console needs a TCP port"));
        };
        let spec = ConsoleSpec {
            program: launch.program.clone(),
            directory: launch.directory.clone(),
            services_file: launch.services_file.clone(),
            host: host.to_owned(),
            allowed_hosts: requested.allowed_hosts.iter().map(ToString::to_string).collect(),
            has_json_logs: launch.log.format == LogFormat::Json,
        };
        Ok(Self { url, listener: listener.into_std()?.into(), spec })
    }

    /// The address for browsers.
    pub(super) fn url(&self) -> String {
        self.url.clone()
    }

    /// With `shows_warnings`, the console writes to the standard error of this process.
    pub(super) fn into_sidecar(self, shows_warnings: bool) -> Sidecar {
        Sidecar::new("the console", move || {
            let mut command = Command::new(&self.spec.program);
            command.arg0(PROGRAM_NAME).arg(serde_json::to_string(&self.spec)?).env_remove(POSTGRES_VAR);
            command.stdin(self.listener.try_clone()?).stdout(Stdio::null());
            command.stderr(if shows_warnings { Stdio::inherit() } else { Stdio::null() });
            Ok(command)
        })
    }
}

/// Whether `dmq up` has started this process as its console.
pub fn is_console_process() -> bool {
    env::args_os().next().is_some_and(|name| name == PROGRAM_NAME)
}

/// The `main` function of that process.
pub fn run_console_process() -> Result<ExitCode, Failure> {
    let argument = env::args_os().nth(1).unwrap_or_default();
    let spec: ConsoleSpec = serde_json::from_slice(argument.as_encoded_bytes()).map_err(Failure::usage)?;
    // If the machine or the container runs out of memory, Linux then kills this process first.
    // Other systems do not have the file.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    let format = if spec.has_json_logs { LogFormat::Json } else { LogFormat::Text };
    let options = async { console_options(&spec).map_err(|failure| StartError::Failed(failure.message)) };
    Ok(serve_console(&LogOptions { format, filter: "warn".to_owned() }, Box::pin(options)))
}

/// Serves a console until this process receives a signal. `options` runs on the new runtime.
pub fn serve_console(
    log: &LogOptions,
    options: LocalBoxFuture<'_, Result<ConsoleOptions, StartError>>,
) -> ExitCode {
    runtime::executor::run_server(log, WORKER_THREADS, async {
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)
            .map_err(|error| StartError::Failed(format!("cannot watch signals: {error}")))?;
        console::start(options.await?, &tasks);
        tasks.supervise(DRAIN_GRACE).await.map_err(|error| StartError::Failed(error.to_string()))
    })
}

fn console_options(spec: &ConsoleSpec) -> Result<ConsoleOptions, Failure> {
    let config = runtime::services_json::load(&spec.services_file).map_err(Failure::failed)?;
    let port = io::stdin().as_fd().try_clone_to_owned()?;
    let listener = Listener::Tcp(TcpListener::from_std(port.into())?);
    let allowed_hosts: Result<Vec<HostPattern>, _> = spec.allowed_hosts.iter().map(|it| it.parse()).collect();
    let tls = match config.security.mode {
        SecurityMode::Off => None,
        mode => {
            let directory = Path::new(&config.security.directory);
            install(mode, directory)?;
            Some(load_anonymous(mode, directory)?)
        }
    };
    Ok(ConsoleOptions {
        listener,
        hosts: KnownHosts::new([spec.host.as_str()], &allowed_hosts.map_err(Failure::failed)?),
        nodes: config.metadata_nodes.iter().map(|node| node.url.clone()).collect(),
        tls,
        checks_permissions: config.security.authorization != AuthorizationMode::Off,
        is_read_only: false,
        accepts_remote_logins: false,
        logs: (config.security.mode == SecurityMode::Off).then(|| spec.directory.join(LOGS_DIRECTORY)),
        drills: drills(spec, &config),
        assets: None,
    })
}

/// Returns the program for drills, or `None` if security is enabled, because drills would run with
/// this process's permissions.
fn drills(spec: &ConsoleSpec, config: &ClusterConfig) -> Option<DrillProgram> {
    if config.security.mode != SecurityMode::Off {
        return None;
    }
    let all = drill::catalogue().into_iter().filter(|drill| !drill.needs_temporary_cluster());
    let drills = all
        .map(|drill| DrillInfo { name: drill.name.to_owned(), about: drill.description.to_owned() })
        .collect();
    let data_dir = spec.directory.parent()?.to_owned();
    Some(DrillProgram { program: spec.program.clone(), data_dir, drills })
}

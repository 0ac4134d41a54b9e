//! The flags of `dmq up` and the order of its steps.

use std::path::PathBuf;

use clap::Args;
use local_cluster::{ClusterError, ControlServer, LocalCluster, supervisor::Supervisor};
use runtime::{Tasks, telemetry::LogOptions};
use tokio::sync::mpsc;

use super::{
    built_in::PORT_OFFSET_MAX,
    console::{ConsoleArgs, LocalConsole},
    detach::{self, Launcher, LogReporter},
    earlier_options::record_start,
    plan::ClusterPlan,
    render::{LineFormatter, UpView},
    up_cluster::down_command,
};
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
};

/// Maximum number of output lines queued for printing.
pub(crate) const ECHO_LINES: usize = 1024;

/// The hint shown if a cluster is already running.
const ADD_BROKER: &str = "to add a broker to the running cluster, use `dmq broker add`";

/// Start a cluster and run it until Ctrl-C.
#[derive(Debug, Args)]
pub(crate) struct UpCommand {
    /// Number of metadata nodes in the built-in cluster; odd, at most 9 [default: 3, or as in the
    /// previous run in this directory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(super) nodes: Option<u16>,
    /// Number of brokers in the built-in cluster [default: 3, or as in the previous run in this
    /// directory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=50))]
    pub(super) brokers: Option<u16>,
    /// Add N to all default ports, to run the built-in cluster next to another one. Later runs in
    /// the same directory keep the ports
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u16).range(0..=i64::from(PORT_OFFSET_MAX))
    )]
    pub(super) port_offset: Option<u16>,
    /// Store all data in a temporary directory and delete it on exit. Ignores the directories
    /// and databases in services.json
    #[arg(long, conflicts_with = "data_dir")]
    pub(super) ephemeral: bool,
    /// Encrypt all connections and enforce permissions. Creates certificates and client
    /// configuration files in `data/security`. Later runs in the same directory stay secure
    #[arg(long)]
    pub(super) secure: bool,
    /// Start a cluster that has run with `--secure` without encryption and permissions
    #[arg(long, conflicts_with = "secure")]
    pub(super) no_secure: bool,
    /// Use this Postgres server; each metadata node gets its own database, created if missing
    #[arg(long, value_name = "URL", env = detach::POSTGRES_VAR, hide_env_values = true)]
    pub(super) postgres: Option<String>,
    /// Base directory for relative paths in the configuration [default: the working directory]
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,
    #[command(flatten)]
    console: ConsoleArgs,
    /// Do not serve the web console
    #[arg(long)]
    no_console: bool,
    /// Run the cluster in the background, and return when it is ready. `dmq down` stops it
    #[arg(long, short, aliases = ["background", "daemon"])]
    detach: bool,
    /// Print all log lines of the processes, instead of only warnings and errors
    #[arg(long, short, conflicts_with_all = ["quiet", "detach"])]
    verbose: bool,
    /// Do not print the processes' warnings and errors; they are still written to their log files
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    pub(super) log: LogOptions,
}

impl UpCommand {
    /// Runs the cluster until Ctrl-C, or until no process is left.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if let Some(url) = &self.postgres {
            detach::hide_postgres_url(url)
                .map_err(|error| Failure::failed(format!("cannot hide the URL from `ps`: {error}")))?;
        }
        if self.detach && !detach::is_detached() {
            return detach::launch().await;
        }
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let launcher = self.detach.then(|| Launcher::watch(&tasks)).transpose()?;
        let mut plan = ClusterPlan::new(&self, connection)?;
        let control = ControlServer::bind(plan.directory()).map_err(|error| match error.kind() {
            std::io::ErrorKind::AddrInUse => {
                let down = down_command(plan.directory());
                let advice = format!("stop it with `{down}` and run this again; the data is kept");
                self.advise_to_add(Failure::new(Exit::Refused, format!("{error}\n     {advice}")))
            }
            _ => Failure::failed(format!("cannot use the directory {}: {error}", plan.directory().display())),
        })?;
        plan.check_security().await?;
        tokio::select! {
            checked = plan.check_ports() => checked.map_err(|failure| self.advise_to_add(failure))?,
            _ = tasks.shutdown().requested() => return Ok(()),
        }
        plan.prepare_databases().await?;
        plan.prepare_security()?;
        let (echo, lines) = mpsc::channel(ECHO_LINES);
        let launch = plan.launch(Some(echo));
        let console = if self.no_console {
            None
        } else {
            Some(LocalConsole::bind(&self.console, plan.default_console_port(&self), &launch).await?)
        };
        let cluster = LocalCluster::launch(launch).map_err(failure_of)?;
        let formatter = if self.verbose { LineFormatter::new() } else { LineFormatter::warnings_only() };
        let mut running = Supervisor::new(cluster, control, Box::new(formatter));
        let mut lines = (!self.quiet && !self.detach).then_some(lines);
        let result = match running.start(&tasks, &mut lines).await {
            Ok(Some(duration)) => {
                record_start(plan.directory());
                let view = UpView::new(&running.cluster, &plan, duration, console.as_ref());
                let mut printed = connection.output.emit(&view);
                if let (Some(launcher), Ok(())) = (launcher, &printed) {
                    printed = launcher.release(plan.directory()).map_err(Failure::from);
                    running.set_reporter(Box::new(LogReporter));
                }
                if printed.is_ok() {
                    self.serve_console(console, &tasks);
                    running.run(&tasks, &mut lines).await;
                }
                printed
            }
            Ok(None) => Ok(()),
            Err(error) => Err(failure_of(error)),
        };
        running.stop(lines).await;
        let result = result.and_then(|()| running.check_exits().map_err(Failure::failed));
        plan.finish(result.is_ok()).await;
        result
    }

    /// Serves the console. It runs in this process, so this process logs its warnings.
    fn serve_console(&self, console: Option<LocalConsole>, tasks: &Tasks) {
        let Some(console) = console else { return };
        if self.detach || !self.quiet {
            // This fails only if logging is already initialized.
            let _ = runtime::telemetry::init(&LogOptions { filter: "warn".to_owned(), ..self.log.clone() });
        }
        console.serve(tasks);
    }

    /// Adds a hint if `--brokers` was given, since the user may want to enlarge the cluster that is
    /// already running.
    fn advise_to_add(&self, mut failure: Failure) -> Failure {
        if self.brokers.is_some() {
            failure.message = format!("{}\n     {ADD_BROKER}", failure.message);
        }
        failure
    }
}

pub(crate) fn failure_of(error: ClusterError) -> Failure {
    let exit = match &error {
        ClusterError::Config(_) => Exit::Usage,
        ClusterError::Ended { code: Some(2), .. } => Exit::Usage,
        ClusterError::Ended { code: Some(3), .. } => Exit::Refused,
        _ => Exit::Failed,
    };
    Failure::new(exit, error.to_string())
}

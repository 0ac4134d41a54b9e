//! The steps of `dmq up`.

use std::time::Duration;

use cli_support::exit::{Exit, Failure};
use local_cluster::{
    ClusterError, ControlServer, LocalCluster,
    supervisor::{Reporter, Supervisor},
};
use operations::Notify;
use runtime::Tasks;
use tokio::sync::mpsc;

use super::{
    console::LocalConsole, detach::Launcher, earlier_options::record_start, options::UpOptions,
    plan::ClusterPlan, up_cluster::down_command,
};

/// Maximum number of output lines queued for printing.
pub(crate) const ECHO_LINES: usize = 1024;

/// The hint shown if a cluster is already running.
const ADD_BROKER: &str = "to add a broker to the running cluster, use `dmq broker add`";

/// The receivers of the events of a cluster.
pub struct UpOutput<'a> {
    /// Receives the messages about the plan and the files.
    pub notify: Notify,
    /// Receives the events of the processes.
    pub reporter: Box<dyn Reporter>,
    /// Called once. The cluster stops if it fails.
    pub announce: &'a dyn Fn(&ReadyCluster<'_>) -> Result<(), Failure>,
    /// Set if this process is [detached](super::detach). It replaces `reporter` after the start.
    pub detached: Option<Box<dyn Reporter>>,
}

/// A cluster whose processes have just become ready.
pub struct ReadyCluster<'a> {
    pub cluster: &'a LocalCluster,
    pub plan: &'a ClusterPlan,
    pub start_time: Duration,
    pub console_url: Option<String>,
}

/// Runs a cluster until a signal or `dmq down` stops it, or until no process is left.
pub async fn run_cluster(options: &UpOptions, output: UpOutput<'_>) -> Result<(), Failure> {
    let UpOutput { notify, reporter, announce, detached } = output;
    let is_detached = detached.is_some();
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)?;
    let launcher = is_detached.then(|| Launcher::watch(&tasks)).transpose()?;
    let mut plan = ClusterPlan::new(options, notify)?;
    let control = ControlServer::bind(plan.directory()).map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => {
            let down = down_command(plan.directory());
            let advice = format!("stop it with `{down}` and run this again; the data is kept");
            advise_to_add(options, Failure::new(Exit::Refused, format!("{error}\n     {advice}")))
        }
        _ => Failure::failed(format!("cannot use the directory {}: {error}", plan.directory().display())),
    })?;
    plan.check_security().await?;
    tokio::select! {
        checked = plan.check_ports() => checked.map_err(|failure| advise_to_add(options, failure))?,
        _ = tasks.shutdown().requested() => return Ok(()),
    }
    plan.prepare_databases().await?;
    plan.prepare_security()?;
    let (echo, lines) = mpsc::channel(ECHO_LINES);
    let launch = plan.launch(Some(echo));
    let console = match &options.console {
        Some(address) => {
            Some(LocalConsole::bind(address, plan.default_console_port(options), &launch).await?)
        }
        None => None,
    };
    let cluster = LocalCluster::launch(launch).map_err(failure_of)?;
    let mut running = Supervisor::new(cluster, control, reporter);
    let mut lines = (!options.quiet && !is_detached).then_some(lines);
    let result = match running.start(&tasks, &mut lines).await {
        Ok(Some(start_time)) => {
            record_start(plan.directory(), notify);
            let console_url = console.as_ref().map(LocalConsole::url);
            let mut announced =
                announce(&ReadyCluster { cluster: &running.cluster, plan: &plan, start_time, console_url });
            if let Some((launcher, reporter)) = launcher.zip(detached)
                && announced.is_ok()
            {
                announced = launcher.release(plan.directory()).map_err(Failure::from);
                running.set_reporter(reporter);
            }
            if announced.is_ok() {
                if let Some(console) = console {
                    running.set_sidecar(console.into_sidecar(is_detached || !options.quiet));
                }
                running.run(&tasks, &mut lines).await;
            }
            announced
        }
        Ok(None) => Ok(()),
        Err(error) => Err(failure_of(error)),
    };
    running.stop(lines).await;
    let result = result.and_then(|()| running.check_exits().map_err(Failure::failed));
    plan.finish(result.is_ok()).await;
    result
}

/// Adds a hint if `--brokers` was given, since the user may want to enlarge the cluster that is
/// already running.
fn advise_to_add(options: &UpOptions, mut failure: Failure) -> Failure {
    if options.brokers.is_some() {
        failure.message = format!("{}\n     {ADD_BROKER}", failure.message);
    }
    failure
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

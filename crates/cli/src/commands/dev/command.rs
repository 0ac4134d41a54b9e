//! Arguments and execution of `dmq dev`.

use std::{
    ffi::OsString,
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};

use clap::Args;
use runtime::{
    Tasks,
    telemetry::{self, LogOptions},
};

use super::{
    child::{OpenFileLimit, UserCommand, exit_code_of_signal},
    cluster::{Addresses, ClusterPlan, DevCluster, Ports},
    directory::{DevDirectory, remove_abandoned},
    settings::DevSettings,
    signals::Signals,
};
use crate::{
    commands::{cluster::InitialState, topic::parse_setting},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, ignore_closed_pipe, say},
};

/// Worker threads of the runtime that both servers share.
const WORKER_THREADS: usize = 2;

/// Runs a temporary cluster, and a command that uses it.
#[derive(Debug, Args)]
pub(crate) struct DevCommand {
    /// Cluster file with the topics and settings to create, in the format of `dmq cluster apply`
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Broker setting, for example `num.partitions=4`; can be repeated
    #[arg(long, alias = "config", short_alias = 'c', value_name = "NAME=VALUE", value_parser = parse_setting)]
    set: Vec<(String, String)>,
    #[command(flatten)]
    ports: Ports,
    /// Events to log on standard error: a level (`info`), or levels by target
    #[arg(long, env = "DMQ_LOG", default_value = "error", value_name = "FILTER")]
    log_level: String,
    /// Command to run, with its arguments [default: print the addresses and run until Ctrl-C]
    #[arg(trailing_var_arg = true)]
    command: Vec<OsString>,
}

impl DevCommand {
    /// Returns the exit code of the user's command.
    pub(crate) fn run(self, connection: &ConnectionArgs) -> ExitCode {
        // The runtime raises the limit.
        let limit = OpenFileLimit::current();
        let ended = self.plan(connection).and_then(|plan| {
            let command = UserCommand::new(self.command, limit);
            let main = Box::pin(run_in_directory(&plan, command, connection.output));
            runtime::executor::block_on(WORKER_THREADS, main)?
        });
        ended.map_or_else(|failure| failure.report(), ExitCode::from)
    }

    /// Checks the arguments before anything is created.
    fn plan(&self, connection: &ConnectionArgs) -> Result<ClusterPlan, Failure> {
        if connection.has_cluster_option() {
            return Err(Failure::usage(
                "`dmq dev` starts its own cluster; remove --metadata, --services and --context",
            ));
        }
        let log = LogOptions { filter: self.log_level.clone(), ..LogOptions::default() };
        telemetry::init(&log).map_err(Failure::usage)?;
        Ok(ClusterPlan {
            ports: self.ports,
            settings: DevSettings::new(&self.set)?,
            initial_state: self.file.as_deref().map(InitialState::read).transpose()?,
        })
    }
}

async fn run_in_directory(
    plan: &ClusterPlan,
    command: Option<UserCommand>,
    output: Format,
) -> Result<u8, Failure> {
    let tasks = Tasks::new();
    // From here on, no signal but SIGKILL skips the removal of the directory.
    let mut signals = Signals::watch(&tasks)?;
    let parent = std::env::temp_dir();
    let directory = DevDirectory::create(&parent).map_err(|error| {
        let parent = parent.display();
        Failure::failed(format!("cannot create a directory in {parent}: {error}; set TMPDIR to another one"))
    })?;
    let mut cluster = DevCluster::new(&tasks);
    let run = async {
        let addresses = tokio::select! {
            started = cluster.start(plan, directory.path()) => started?,
            received = signals.next() => return Ok(exit_code_of_signal(received.signal as i32)),
        };
        match command {
            Some(command) => command.run(&addresses, &mut signals, cluster.failure()).await,
            None => run_until_signal(&cluster, &addresses, &mut signals, output).await,
        }
    };
    let (ended, ()) = tokio::join!(run, runtime::blocking::run(move || remove_abandoned(&parent)));
    cluster.stop().await;
    let path = directory.path().to_owned();
    if let Err(error) = directory.remove() {
        say!("warning: cannot remove {}: {error}", path.display());
    }
    ended
}

async fn run_until_signal(
    cluster: &DevCluster,
    addresses: &Addresses,
    signals: &mut Signals,
    output: Format,
) -> Result<u8, Failure> {
    ignore_closed_pipe(print_addresses(addresses, output))?;
    if !output.is_structured() {
        say!("The cluster is ready. Ctrl-C stops it and deletes its data.");
    }
    tokio::select! {
        () = signals.next_stop() => Ok(0),
        failure = cluster.failure() => Err(failure),
    }
}

/// JSON takes one line, so that a test fixture can read it while this process runs.
fn print_addresses(addresses: &Addresses, output: Format) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if output.is_structured() {
        output.write_item(addresses, &mut out)?;
    } else {
        for (name, value) in addresses.variables() {
            writeln!(out, "export {name}={value}")?;
        }
    }
    out.flush()
}

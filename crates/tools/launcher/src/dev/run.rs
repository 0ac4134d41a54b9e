//! The steps of `dmq dev`.

use std::ffi::OsString;

use cli_support::exit::Failure;
use runtime::Tasks;

use super::{
    child::{OpenFileLimit, UserCommand, exit_code_of_signal},
    cluster::{Addresses, DevCluster, DevPlan},
    directory::{DevDirectory, remove_abandoned},
    signals::Signals,
};

/// Worker threads of the runtime that both servers share.
const WORKER_THREADS: usize = 2;

/// Receives the addresses of a cluster that runs without a command.
pub type Announce<'a> = &'a dyn Fn(&Addresses) -> Result<(), Failure>;

/// Runs a cluster until `command` ends, and returns its exit code. With an empty command, runs
/// until a signal arrives. Call this on the main thread.
pub fn run_dev(plan: &DevPlan, command: Vec<OsString>, announce: Announce<'_>) -> Result<u8, Failure> {
    // The runtime raises the limit.
    let command = UserCommand::new(command, OpenFileLimit::current(), plan.notify);
    runtime::executor::block_on(WORKER_THREADS, Box::pin(run_in_directory(plan, command, announce)))?
}

async fn run_in_directory(
    plan: &DevPlan,
    command: Option<UserCommand>,
    announce: Announce<'_>,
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
            None => run_until_signal(&cluster, &addresses, &mut signals, announce).await,
        }
    };
    let (ended, ()) = tokio::join!(run, runtime::blocking::run(move || remove_abandoned(&parent)));
    cluster.stop().await;
    let path = directory.path().to_owned();
    if let Err(error) = directory.remove() {
        (plan.notify)(&format!("warning: cannot remove {}: {error}", path.display()));
    }
    ended
}

async fn run_until_signal(
    cluster: &DevCluster,
    addresses: &Addresses,
    signals: &mut Signals,
    announce: Announce<'_>,
) -> Result<u8, Failure> {
    announce(addresses)?;
    tokio::select! {
        () = signals.next_stop() => Ok(0),
        failure = cluster.failure() => Err(failure),
    }
}

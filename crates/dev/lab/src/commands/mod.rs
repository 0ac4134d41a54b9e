//! The command line of `dmq-lab`.

mod age;
mod benchmarks;
mod drills;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli_support::{connection::ConnectionArgs, exit::Failure};

/// The same number as in `dmq`, so that the benchmarks of both programs are comparable.
const WORKER_THREADS: usize = 2;

/// Drills and benchmarks for the development of DistributedMQ.
///
/// Temporary clusters run the program in the variable DMQ, or else the `dmq` next to this one.
#[derive(Debug, Parser)]
#[command(name = "dmq-lab")]
struct CommandLine {
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Inject failures into a cluster and check its guarantees
    #[command(subcommand)]
    Drill(drills::DrillCommand),
    /// Compress a year into two hours, and check that the use of resources levels off
    Age(age::AgeArgs),
    /// Run benchmarks
    #[command(subcommand)]
    Bench(Box<benchmarks::BenchCommand>),
}

/// Runs the command in the arguments of this process.
pub fn run() -> ExitCode {
    let CommandLine { connection, command } = CommandLine::parse();
    let result = runtime::executor::block_on(WORKER_THREADS, async {
        match command {
            Command::Drill(command) => command.run(&connection).await,
            Command::Age(command) => command.run(&connection).await,
            Command::Bench(command) => command.run(&connection).await,
        }
    });
    match result {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(failure)) => failure.report(),
        Err(error) => Failure::failed(format!("cannot start the runtime: {error}")).report(),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_arguments_are_consistent() {
        CommandLine::command().debug_assert();
    }
}

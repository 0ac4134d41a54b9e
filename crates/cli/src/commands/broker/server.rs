//! `dmq broker --id`: runs a broker in this process.

use std::{num::NonZero, path::Path, process::ExitCode, thread};

use broker::Options;
use runtime::{memory, telemetry::LogOptions};

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    security::refuse_directory_of_server,
    services::{CLUSTER_DIRECTORY, SERVICES_FILE, find_default_file},
};

/// Returns the number of worker threads. Two keep one slow task from stopping all others.
fn worker_threads(cores: usize, threads_max: usize) -> usize {
    cores.min(threads_max).clamp(2, 8)
}

/// Runs the broker until it exits. Without `--services`, the broker joins the cluster that `dmq up`
/// runs in the working directory, or the one described in `services.json`.
pub(crate) fn run(mut options: Options, log: &LogOptions, connection: &ConnectionArgs) -> ExitCode {
    if let Err(failure) = refuse_directory_of_server(connection) {
        return failure.report();
    }
    options.services = options.services.or_else(find_default_file);
    // If the file is missing, the error points to the services file left by a stopped `dmq up`.
    let has_run = Path::new(CLUSTER_DIRECTORY).join(SERVICES_FILE).exists();
    if options.services.is_none() && !has_run {
        return Failure::usage(format!(
            "this directory has no services.json\n     \
             `dmq broker add {id}` adds the broker to the cluster of a running `dmq up`\n     \
             `dmq cluster init HOST HOST HOST` writes a services.json for several machines",
            id = options.id
        ))
        .report();
    }
    // This is the CPU limit of the cgroup, if it has one.
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    runtime::executor::run_server(log, worker_threads(cores, memory::threads_max()), broker::run(options))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_follow_the_limits_of_the_cgroup() {
        let limits = [(1, usize::MAX), (6, usize::MAX), (64, usize::MAX), (64, 2)];
        assert_eq!(limits.map(|(cores, threads_max)| worker_threads(cores, threads_max)), [2, 6, 8, 2]);
    }
}

//! `dmq broker --id`: runs a broker in this process.

use std::{path::Path, process::ExitCode};

use broker::Options;
use runtime::telemetry::LogOptions;

use super::up::{CLUSTER_DIRECTORY, SERVICES_FILE};
use crate::{
    connection::ConnectionArgs, exit::Failure, security::refuse_directory_of_server,
    services::find_default_file,
};

/// Worker threads of the broker's runtime.
const WORKER_THREADS: usize = 2;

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
    runtime::executor::run_server(log, WORKER_THREADS, broker::run(options))
}

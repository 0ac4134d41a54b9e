//! Runs a metadata node as this process.
//!
//! The crate that starts a node compiles its cold handlers. [`dev`](crate::dev) starts one too, so
//! both are in this crate, which compiles them once.

use std::process::ExitCode;

use metadata_node::Options;
use runtime::telemetry::LogOptions;

/// Worker threads of the node's runtime. Its databases have their own threads.
const WORKER_THREADS: usize = 2;

/// Runs the node until it exits.
pub fn run_node(options: Options, log: &LogOptions) -> ExitCode {
    runtime::executor::run_server(log, WORKER_THREADS, metadata_node::run(options))
}

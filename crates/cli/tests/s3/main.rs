//! Tiered storage and backups with an S3 server. The other scenarios use a directory instead.
//! Skipped if no server is installed.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests fail by panicking, and clippy only exempts functions with a test attribute"
)]

#[path = "../scenarios/lost_cluster.rs"]
mod lost_cluster;
#[path = "../scenarios/producing.rs"]
#[allow(dead_code, reason = "other scenarios use the rest")]
mod producing;
#[path = "../scenarios/shell.rs"]
#[allow(dead_code, reason = "other scenarios use the rest")]
mod shell;
#[path = "../scenarios/tiered_storage.rs"]
mod tiered_storage;

use std::{path::Path, process::ExitCode};

use testkit::{
    S3Server, S3ServerError,
    skippable::{self, TestResult},
};

/// The binary under test.
fn dmq() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_dmq"))
}

fn main() -> ExitCode {
    skippable::main("tiered_storage_and_backups_on_s3", || {
        let server = match S3Server::start() {
            Ok(server) => server,
            Err(error @ S3ServerError::NotInstalled) => return TestResult::Skipped(error.to_string()),
            Err(error) => panic!("{error}"),
        };
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(tiered_storage::check(&server.url("tiers"), Some(&server)));
        runtime.block_on(lost_cluster::check(&server.url("backups"), &server.variables()));
        TestResult::Passed
    })
}

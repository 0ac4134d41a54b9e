//! `dmq metadata-node`: runs a metadata node in this process.

use std::process::ExitCode;

use clap::Args;
use launcher::node_process::run_node;
use metadata_node::Options;
use runtime::telemetry::LogOptions;

use crate::{connection::ConnectionArgs, security::refuse_directory_of_server};

/// Runs a metadata node.
#[derive(Debug, Args)]
pub(crate) struct MetadataNodeCommand {
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    log: LogOptions,
}

impl MetadataNodeCommand {
    pub(crate) fn run(self, connection: &ConnectionArgs) -> ExitCode {
        if let Err(failure) = refuse_directory_of_server(connection) {
            return failure.report();
        }
        run_node(self.options, &self.log)
    }
}

//! `dmq group copy`: gives a group the committed offsets of another one.

use clap::Args;
use operations::groups::copy::copy_offsets;

use super::render::ResetView;
use crate::{
    commands::shared::execution::{ExecutionArgs, print_execution},
    connection::ConnectionArgs,
    exit::Failure,
    output::say,
};

/// The two groups.
#[derive(Debug, Args)]
pub(crate) struct CopyArgs {
    /// ID of the group that has the offsets
    source: String,
    /// ID of a new group, or of one that has no members
    target: String,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl CopyArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { source, target, execution } = self;
        let dry_run = execution.is_dry_run();
        let copied = copy_offsets(&source, &target, dry_run, connection).await?;
        if dry_run {
            say!("Dry run. Group `{target}` would continue at:");
        }
        connection.output.emit(&ResetView(copied))?;
        if dry_run {
            print_execution();
        }
        Ok(())
    }
}

//! `dmq group copy`: gives a group the committed offsets of another one.

use clap::Args;
use http_api::groups::{ResetGroupRequest, ResetGroupResponse, ResetTo, ResetTopic};
use metadata_client::api;

use super::{brokers::Brokers, render::ResetView};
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
        let brokers = Brokers::find(connection).await?;
        let group = brokers.call(&api::group(&source)).await?;
        if group.summary.group_type == "share" {
            return Err(Failure::failed(format!(
                "`{source}` is a share group; only the offsets of a consumer group can be copied"
            )));
        }
        let dry_run = execution.is_dry_run();
        let mut partitions = Vec::new();
        for position in group.offsets {
            let Some(offset) = position.offset else { continue };
            let topic = ResetTopic { topic: position.topic, partitions: Some(vec![position.partition]) };
            let request =
                ResetGroupRequest { to: ResetTo::Offset(offset), topics: Some(vec![topic]), dry_run };
            let call = api::reset_group(&target, &request).timeout(connection.retry_time());
            let reset = brokers.call(&call).await.map_err(|mut failure| {
                if !dry_run && !partitions.is_empty() {
                    failure.message += "\n     only some offsets were copied; run the command again";
                }
                failure
            })?;
            partitions.extend(reset.partitions);
        }
        if partitions.is_empty() {
            return Err(Failure::failed(format!("group `{source}` has no committed offsets")));
        }
        if dry_run {
            say!("Dry run. Group `{target}` would continue at:");
        }
        connection.output.emit(&ResetView(ResetGroupResponse { group_id: target, dry_run, partitions }))?;
        if dry_run {
            print_execution();
        }
        Ok(())
    }
}

//! Arguments and output of `dmq group delete-offsets`.

use std::io::{self, Write};

use clap::Args;
use http_api::groups::ResetTopic;
use operations::groups::delete_offsets::{DeletedOffset, OffsetDeletion};

use super::topic_argument::parse_topic;
use crate::{
    Dmq,
    commands::shared::execution::{ExecutionArgs, print_execution},
    connection::ConnectionArgs,
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Render, Table, count, say},
};

/// The offsets to delete.
#[derive(Debug, Args)]
pub(crate) struct DeleteOffsetsArgs {
    /// ID of the group
    group: String,
    /// The topic, or some of its partitions: `orders` or `orders:0,2`
    #[arg(long, short, value_name = "TOPIC[:PARTITIONS]", value_parser = parse_topic)]
    topic: ResetTopic,
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl DeleteOffsetsArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { group, topic, bootstrap, execution } = self;
        let cluster = bootstrap.cluster(connection).await?;
        let dry_run = execution.is_dry_run();
        let deletion = OffsetDeletion::plan(&cluster, group, topic, dry_run).await?;
        let group = &deletion.group_id;
        let offsets = count(deletion.partitions.len(), "offset");
        if dry_run {
            say!("Dry run. Group `{group}` would lose {offsets}:");
        } else {
            deletion.execute(&cluster).await?;
            say!("deleted {offsets} of group `{group}`");
        }
        connection.output.emit(&deletion)?;
        if dry_run {
            print_execution();
        }
        Ok(())
    }
}

impl Render<Dmq> for OffsetDeletion {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "PARTITION", "OFFSET"]);
        for DeletedOffset { partition, offset } in &self.partitions {
            table.row([self.topic.clone(), partition.to_string(), offset.to_string()]);
        }
        table.write(out)
    }
}

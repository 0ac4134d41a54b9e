//! Arguments and output of `dmq topic trim`.

use std::io::{self, Write};

use clap::Args;
use operations::topics::trim::{PartitionTrim, PartitionTrims, TrimOptions};
use runtime::clock;

use crate::{
    Dmq,
    commands::shared::{
        execution::{ExecutionArgs, Retarget, print_execution},
        time::{local, parse_time},
    },
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, say},
};

/// The records to delete.
#[derive(Debug, Args)]
pub(crate) struct TrimArgs {
    /// Name of the topic
    name: String,
    /// Delete the records before this offset
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    #[arg(required_unless_present = "before", conflicts_with = "before")]
    before_offset: Option<i64>,
    /// Delete the records before this time: 7d (ago), yesterday, or 2026-12-01T10:00 (local time;
    /// add Z for UTC)
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    before: Option<i64>,
    /// Trim only these partitions [default: all]
    #[arg(long = "partition", short, value_name = "ID[,ID]", value_delimiter = ',')]
    partitions: Vec<i32>,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl TrimArgs {
    /// Shows or executes the plan.
    pub(crate) async fn run(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        let Self { name, before_offset, before, partitions, execution } = self;
        let options = TrimOptions { name, before_offset, before, partitions, with_cluster: retarget };
        if let Some(time_ms) = before.filter(|time_ms| *time_ms > clock::timestamp_ms()) {
            return Err(
                options.beyond_the_end(&format!("--before is {}, which is in the future", local(time_ms)))
            );
        }
        let mut plan = options.plan(connection).await?;
        if execution.is_dry_run() {
            plan.trims.0.retain(PartitionTrim::deletes_records);
        }
        if let Some(time_ms) = before.filter(|_| plan.trims.records() > 0) {
            say!("The records are from before {}.", local(time_ms));
        }
        if execution.is_dry_run() && !plan.trims.0.is_empty() {
            say!("Dry run. At most {} would be deleted permanently:", count(plan.trims.records(), "record"));
            connection.output.emit(&plan.trims)?;
            print_execution();
            return Ok(());
        }
        let (trimmed, errors) = plan.execute().await;
        if !trimmed.0.is_empty() {
            say!("Deleted at most {}:", count(trimmed.records(), "record"));
        } else if errors.is_empty() {
            say!("No matching records.");
        }
        connection.output.emit(&trimmed)?;
        let others = errors.len().saturating_sub(1);
        let Some(mut failure) = errors.into_iter().next() else { return Ok(()) };
        if others > 0 {
            failure.message = format!("{}\n     and {}", failure.message, count(others, "similar error"));
        }
        Err(failure)
    }
}

impl Render<Dmq> for PartitionTrims {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut table = Table::new(["PARTITION", "FIRST OFFSET", "NEW FIRST OFFSET"]);
        for PartitionTrim { partition, start, new_start } in &self.0 {
            table.row([partition.partition.to_string(), start.to_string(), new_start.to_string()]);
        }
        table.write(out)
    }
}

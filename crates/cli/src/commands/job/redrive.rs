//! `dmq job redrive`: sends dead jobs back to the workers.

use clap::Args;
use http_api::queues::RedriveRequest;
use operations::jobs::redrive;
use settings::Quantity;

use super::render::RedrivenJobs;
use crate::{
    commands::shared::execution::{ExecutionArgs, print_execution},
    connection::ConnectionArgs,
    exit::Failure,
    output::say,
};

/// The arguments of `dmq job redrive`.
#[derive(Debug, Args)]
pub(crate) struct RedriveArgs {
    /// Name of the queue
    queue: String,
    /// IDs of the jobs to redrive [default: all]
    ids: Vec<String>,
    /// Redrive only jobs whose last error contains this text
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,
    /// Maximum number of jobs that become ready per second [default: all at once]
    #[arg(long, value_name = "RATE")]
    #[arg(value_parser = Quantity::PerSecond.parser::<u32>(0..=u32::MAX.into()))]
    rate: Option<u32>,
    #[command(flatten)]
    execution: ExecutionArgs,
}

impl RedriveArgs {
    /// Redrives the jobs and prints them.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { queue, ids, error, rate, execution } = self;
        let is_dry_run = execution.is_dry_run();
        let request = RedriveRequest {
            jobs: (!ids.is_empty()).then_some(ids),
            error_contains: error,
            per_second: rate,
            delay_ms: None,
            dry_run: is_dry_run,
        };
        let redriven = redrive(&queue, request, connection).await?;
        let has_plan = is_dry_run && !redriven.jobs.is_empty();
        if redriven.jobs.is_empty() {
            say!("No matching dead jobs.");
        } else if is_dry_run {
            say!("Dry run. These jobs would run again:");
        }
        let skipped: Vec<String> = redriven.skipped.iter().map(|id| format!("`{id}`")).collect();
        connection.output.emit(&RedrivenJobs(redriven))?;
        if has_plan {
            print_execution();
        }
        if skipped.is_empty() {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "no matching dead job for {}\n     `dmq job list {queue} --state dead` lists the dead jobs",
            skipped.join(", ")
        )))
    }
}

//! `dmq job redrive`: sends dead jobs back to the workers.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use http_api::queues::RedriveRequest;
use metadata_client::api::queues;
use runtime::clock;
use settings::Quantity;
use tokio::time::Instant;

use super::{calls::call, render::RedrivenJobs};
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
    /// Redrives the jobs in several requests. The rate limit applies across all requests.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { queue, ids, error, rate, execution } = self;
        let is_dry_run = execution.is_dry_run();
        let mut request = RedriveRequest {
            jobs: (!ids.is_empty()).then_some(ids),
            error_contains: error,
            per_second: rate,
            delay_ms: None,
            dry_run: is_dry_run,
        };
        let started = Instant::now();
        let mut known = BTreeSet::new();
        let mut redriven = call(connection, queues::redrive(&queue, &request)).await?;
        known.extend(redriven.jobs.iter().cloned());
        while !is_dry_run && redriven.more {
            request.delay_ms = rate.map(|rate| next_delay_ms(redriven.jobs.len(), rate, started.elapsed()));
            let next = call(connection, queues::redrive(&queue, &request)).await?;
            // Redriven jobs can fail again in the meantime, so the loop needs a bound.
            let is_repeated = next.jobs.iter().any(|id| !known.insert(id.clone()));
            redriven.jobs.extend(next.jobs);
            redriven.more = next.more;
            if is_repeated {
                break;
            }
        }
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

/// Returns the delay of the next job, given that `sent` jobs have been redriven so far.
fn next_delay_ms(sent: usize, rate: u32, elapsed: Duration) -> i64 {
    let due = Duration::from_secs(u64::try_from(sent).unwrap_or(u64::MAX)) / rate.max(1);
    clock::as_signed_ms(due.saturating_sub(elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_applies_to_all_requests_together() {
        assert_eq!(next_delay_ms(1_000, 10, Duration::from_secs(1)), 99_000);
        assert_eq!(next_delay_ms(1_000, 10_000, Duration::from_secs(1)), 0);
    }
}

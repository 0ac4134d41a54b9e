//! `dmq job take`, `ack` and `fail`: commands for writing a worker as a shell script.

use std::time::Duration;

use clap::Args;
use http_api::queues::{AckJobsRequest, FailJobsRequest, TakeRequest};
use metadata_client::api::queues;
use operations::brokers::call_within;
use runtime::clock;
use uuid::Uuid;

use super::{
    calls::call,
    render::{AckedJobs, FailedJobs, TakenJobs},
};
use crate::{
    commands::shared::time::{parse_age, parse_timeout},
    connection::ConnectionArgs,
    exit::Failure,
    output::say,
};

/// The arguments of `dmq job take`.
#[derive(Debug, Args)]
pub(crate) struct TakeArgs {
    /// Name of the queue
    queue: String,
    /// Maximum number of jobs
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    jobs: usize,
    /// Maximum time to wait for a job, up to 1m [default: do not wait]
    #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
    wait: Option<Duration>,
    /// Lease duration; other workers can take the jobs when the lease expires
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_age)]
    lease: Duration,
}

/// The arguments of `dmq job ack`.
#[derive(Debug, Args)]
pub(crate) struct AckArgs {
    /// Name of the queue
    queue: String,
    /// Lease ID returned by `dmq job take`
    lease: Uuid,
    /// IDs of the finished jobs [default: all jobs of the lease, or none with --release]
    ids: Vec<String>,
    /// Release the lease's remaining jobs, so that other workers can take them immediately
    #[arg(long)]
    release: bool,
}

/// The arguments of `dmq job fail`.
#[derive(Debug, Args)]
pub(crate) struct FailArgs {
    /// Name of the queue
    queue: String,
    /// Lease ID returned by `dmq job take`
    lease: Uuid,
    /// IDs of the failed jobs [default: all jobs of the lease]
    ids: Vec<String>,
    /// Error message
    #[arg(long, value_name = "TEXT", default_value = "")]
    error: String,
    /// Delay before the next attempt [default: the queue's back-off]
    #[arg(long, value_name = "TIME", value_parser = parse_age, conflicts_with = "dead")]
    retry_in: Option<Duration>,
    /// Mark the jobs as dead instead of retrying them
    #[arg(long)]
    dead: bool,
}

impl TakeArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let wait = self.wait.unwrap_or_default();
        let request = TakeRequest {
            max_jobs: self.jobs,
            max_wait_ms: clock::as_ms(wait),
            lease_ms: clock::as_signed_ms(self.lease),
            // The lease id makes the request idempotent: a retry returns the same jobs.
            lease: Some(Uuid::new_v4()),
        };
        let timeout = wait + connection.retry_time();
        let taken = call_within(connection, queues::take(&self.queue, &request), timeout).await?;
        if taken.jobs.is_empty() {
            say!("No job is ready.");
        }
        connection.output.emit(&TakenJobs(taken))
    }
}

impl AckArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let jobs = (self.release || !self.ids.is_empty()).then_some(self.ids);
        let request = AckJobsRequest { lease: self.lease, jobs, release: self.release, lease_ms: None };
        let acked = call(connection, queues::ack(&self.queue, &request)).await?;
        let lost = acked.lost.clone();
        connection.output.emit(&AckedJobs(acked))?;
        if self.release {
            say!("released the remaining jobs of the lease");
        }
        check_held(&self.queue, &lost)
    }
}

impl FailArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut lost = self.ids.clone();
        let request = FailJobsRequest {
            lease: self.lease,
            jobs: (!self.ids.is_empty()).then_some(self.ids),
            error: self.error,
            retry_in_ms: self.retry_in.map(clock::as_signed_ms),
            dead: self.dead,
        };
        let failed = call(connection, queues::fail(&self.queue, &request)).await?;
        if failed.is_empty() && lost.is_empty() {
            return Err(Failure::failed(
                "the lease holds no jobs; it is unknown, has expired or was already used",
            ));
        }
        lost.retain(|id| failed.iter().all(|job| job.id != *id));
        connection.output.emit(&FailedJobs(failed))?;
        check_held(&self.queue, &lost)
    }
}

/// Fails if the user has named jobs that the lease does not hold.
fn check_held(queue: &str, lost: &[String]) -> Result<(), Failure> {
    if lost.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "the lease does not hold these jobs: {}\n     the id is wrong, the result was already reported, or \
         the job's lease has expired; `dmq job describe {queue} ID` shows the state of a job",
        lost.join(", ")
    )))
}

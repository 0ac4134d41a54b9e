//! Arguments of `dmq job work`.

use std::{ffi::OsString, time::Duration};

use clap::Args;
use operations::leases::job_worker::{WorkerOptions, run_worker};

use crate::{
    commands::shared::time::parse_timeout, connection::ConnectionArgs, exit::Failure, output::notify,
};

/// Each command needs four file descriptors and a connection, and the usual limit is 1,024.
const CONCURRENCY_MAX: i64 = 128;

/// The arguments of `dmq job work`.
#[derive(Debug, Args)]
pub(crate) struct WorkArgs {
    /// Name of the queue
    queue: String,
    /// Lease duration; if this process or its network fails, other workers can take the job when
    /// the lease expires
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_timeout)]
    lease: Duration,
    /// Number of jobs to run at the same time; with more than one, each line of a command's
    /// standard error begins with its job ID
    #[arg(long, short = 'j', value_name = "N", default_value_t = 1)]
    #[arg(aliases = ["parallel", "workers", "jobs"], short_alias = 'c')]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=CONCURRENCY_MAX))]
    concurrency: u16,
    /// Create the queue if it does not exist
    #[arg(long)]
    create: bool,
    /// Stop when no job is ready
    #[arg(long)]
    drain: bool,
    /// Stop after this many jobs, including failed attempts
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_jobs: Option<u64>,
    /// Stop after one job; the same as `--max-jobs 1`
    #[arg(long, conflicts_with = "max_jobs")]
    once: bool,
    /// Command to run for each job; it receives the body on standard input
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl WorkArgs {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let Self { queue, lease, concurrency, create, drain, max_jobs, once, command } = self;
        let max_jobs = if once { Some(1) } else { max_jobs };
        let options = WorkerOptions { queue, lease, concurrency, create, drain, max_jobs, command };
        run_worker(options, connection, notify).await
    }
}

//! `dmq-lab bench jobs`.

use std::time::Duration;

use clap::Args;
use cli_support::{connection::ConnectionArgs, drills::TemporaryClusterArgs, exit::Failure};
use lab_bench::jobs::{self, JobsOptions, JobsPart};
use settings::Quantity;

use crate::program::dmq;

/// Measure the job queues of a running or temporary cluster. It creates a queue named `bench-...`
/// and deletes it at the end
#[derive(Debug, Args)]
pub(crate) struct JobsBench {
    /// Parts to measure [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<JobsPart>,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Duration of each part, in seconds
    #[arg(long, default_value_t = 5, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=3600))]
    seconds: u64,
    /// Number of delayed jobs that become due during the measurement
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    delayed: u64,
    /// Kill the broker that owns the queue when half of the delayed jobs are due, and restart it
    #[arg(long, requires = "ephemeral")]
    failover: bool,
}

impl JobsBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let (connection, mut cluster) = self.temporary.start_for(connection, &dmq()?).await?;
        let duration = Duration::from_secs(self.seconds);
        let delayed = self.delayed;
        let failover = self.failover;
        let options = JobsOptions { parts: self.parts, duration, delayed, failover };
        connection.output.emit(&jobs::measure(&connection.client()?, cluster.as_mut(), &options).await?)
    }
}

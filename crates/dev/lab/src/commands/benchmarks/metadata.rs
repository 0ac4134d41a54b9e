//! `dmq-lab bench metadata`.

use std::time::Duration;

use clap::Args;
use cli_support::{connection::ConnectionArgs, drills::TemporaryClusterArgs, exit::Failure};
use lab_bench::metadata::{self, MetadataOptions, MetadataPart};
use settings::Quantity;

use crate::program::dmq;

/// Measure the control plane of a running or temporary cluster. It creates topics named
/// `bench-<time>-...` and deletes them at the end
#[derive(Debug, Args)]
pub(crate) struct MetadataBench {
    /// Parts to measure [default: all that the cluster supports]
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<MetadataPart>,
    /// Number of times a process is killed in each failure test
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    kills: u32,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Duration of each load test, in seconds
    #[arg(long, default_value_t = 5, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=600))]
    seconds: u64,
}

impl MetadataBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let (connection, mut cluster) = self.temporary.start_for(connection, &dmq()?).await?;
        let duration = Duration::from_secs(self.seconds);
        let options = MetadataOptions { parts: self.parts, kills: self.kills, duration };
        let measured = metadata::measure(connection.client()?, cluster.as_mut(), &options).await?;
        connection.output.emit(&measured)
    }
}

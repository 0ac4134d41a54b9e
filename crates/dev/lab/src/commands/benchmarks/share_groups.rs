//! `dmq-lab bench share-groups`.

use std::time::Duration;

use clap::Args;
use cli_support::{
    connection::ConnectionArgs, drills::TemporaryClusterArgs, exit::Failure, kafka::BootstrapArgs,
};
use lab_bench::{
    BenchCluster,
    share_groups::{self, ShareGroupsOptions},
};
use settings::Quantity;

use crate::program::dmq;

/// Measure share groups in a temporary cluster, or in any Kafka-compatible cluster. It creates
/// topics and groups named `bench-...`
#[derive(Debug, Args)]
pub(crate) struct ShareGroupsBench {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Number of consumers
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=1000))]
    consumers: u16,
    /// Number of partitions
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=1000))]
    partitions: u16,
    /// Number of stored records that the consumers read at full speed
    #[arg(long, short = 'n', default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Size of each value, in bytes
    #[arg(long, default_value_t = 1024, value_name = "SIZE")]
    #[arg(value_parser = Quantity::Bytes.parser::<usize>(0..=1 << 30))]
    size: usize,
    /// Records per second while the latency is measured
    #[arg(long, default_value_t = 1000, value_name = "RATE")]
    #[arg(value_parser = Quantity::PerSecond.parser::<u32>(1..=u32::MAX.into()))]
    rate: u32,
    /// Duration of the latency measurement, in seconds
    #[arg(long, default_value_t = 10, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=3600))]
    seconds: u64,
}

impl ShareGroupsBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let cluster = if self.temporary.ephemeral {
            BenchCluster::temporary(self.temporary.start(&dmq()?, |_| ()).await?).await?
        } else {
            BenchCluster::existing(self.bootstrap.addresses(connection).await?, None)
        };
        let options = ShareGroupsOptions {
            consumers: self.consumers.into(),
            partitions: self.partitions.into(),
            records: self.records,
            value_bytes: self.size,
            rate: self.rate,
            duration: Duration::from_secs(self.seconds),
        };
        connection.output.emit(&share_groups::measure(&cluster, &options).await?)
    }
}

//! `dmq-lab bench groups`.

use std::time::Duration;

use clap::Args;
use cli_support::{
    connection::ConnectionArgs, drills::TemporaryClusterArgs, exit::Failure, kafka::BootstrapArgs,
};
use lab_bench::{
    BenchCluster,
    groups::{self, BROKER_SETTINGS, GroupsOptions, GroupsPart},
};
use settings::Quantity;

use crate::program::dmq;

/// Measure consumer groups in a temporary cluster, or in any Kafka-compatible cluster. It creates
/// topics and groups named `bench-...`
#[derive(Debug, Args)]
pub(crate) struct GroupsBench {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Parts to measure [default: all that the cluster supports]
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<GroupsPart>,
    /// Command that is called with `kill ID` and `start ID` to stop and start a broker of an
    /// existing cluster
    #[arg(long, value_name = "COMMAND", conflicts_with = "ephemeral")]
    hook: Option<String>,
    /// Number of members in the rebalanced group
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(2..=1000))]
    members: u16,
    /// Number of partitions that the group consumes
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    partitions: u16,
    /// Number of rebalances
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    times: u32,
    /// Number of times the coordinator is killed
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    kills: u32,
    /// Time limit for each measurement, in seconds; the first round always runs
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=86_400))]
    within: Option<u64>,
    /// Number of offsets that a new coordinator has to load
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    offsets: u64,
    /// Duration of the commit measurement, in seconds
    #[arg(long, default_value_t = 10, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=600))]
    seconds: u64,
}

impl GroupsBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut cluster = if self.temporary.ephemeral {
            let settings = BROKER_SETTINGS.map(str::to_owned).to_vec();
            BenchCluster::temporary(self.temporary.start(&dmq()?, |spec| spec.settings = settings).await?)
                .await?
        } else {
            BenchCluster::existing(self.bootstrap.addresses(connection).await?, self.hook)
        };
        let options = GroupsOptions {
            parts: self.parts,
            members: self.members.into(),
            partitions: self.partitions.into(),
            rebalances: self.times,
            kills: self.kills,
            time_limit: self.within.map(Duration::from_secs),
            offsets: self.offsets,
            commit_duration: Duration::from_secs(self.seconds),
        };
        connection.output.emit(&groups::measure(&mut cluster, &options).await?)
    }
}

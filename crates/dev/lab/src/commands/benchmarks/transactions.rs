//! `dmq-lab bench transactions`.

use std::time::Duration;

use clap::Args;
use cli_support::{
    connection::ConnectionArgs, drills::TemporaryClusterArgs, exit::Failure, kafka::BootstrapArgs,
};
use lab_bench::{
    BenchCluster,
    transactions::{self, TransactionsOptions, TransactionsPart},
};
use settings::Quantity;

use crate::program::dmq;

/// Measure transactions in a temporary cluster, or in any Kafka-compatible cluster. It creates
/// topics and transactional ids named `bench-...`
#[derive(Debug, Args)]
pub(crate) struct TransactionsBench {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Parts to measure [default: all that the cluster supports]
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<TransactionsPart>,
    /// Command that is called with `kill ID` and `start ID` to stop and start a broker of an
    /// existing cluster
    #[arg(long, value_name = "COMMAND", conflicts_with = "ephemeral")]
    hook: Option<String>,
    /// Number of concurrent producers
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..=1000))]
    producers: u16,
    /// Number of times the coordinator is killed
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    kills: u32,
    /// Time limit for the failover measurement, in seconds; the first round always runs
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=86_400))]
    within: Option<u64>,
    /// Duration of each of the other measurements, in seconds
    #[arg(long, default_value_t = 20, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=600))]
    seconds: u64,
}

impl TransactionsBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mut cluster = if self.temporary.ephemeral {
            BenchCluster::temporary(self.temporary.start(&dmq()?, |_| {}).await?).await?
        } else {
            BenchCluster::existing(self.bootstrap.addresses(connection).await?, self.hook)
        };
        let options = TransactionsOptions {
            parts: self.parts,
            producers: self.producers.into(),
            kills: self.kills,
            time_limit: self.within.map(Duration::from_secs),
            duration: Duration::from_secs(self.seconds),
        };
        connection.output.emit(&transactions::measure(&mut cluster, &options).await?)
    }
}

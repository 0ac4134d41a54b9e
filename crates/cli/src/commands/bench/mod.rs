//! `dmq bench`: measure a real cluster. The benchmarks are implemented in the `bench` crate.

mod data;
mod kv;
mod render;

use clap::Subcommand;

use crate::{connection::ConnectionArgs, exit::Failure};

/// All benchmarks.
#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Measure the key-value store: writes, reads, deletions, failover
    Kv(kv::KvBench),
    /// Measure the throughput and latency of producers
    Produce(data::ProduceBench),
    /// Measure the throughput of consumers
    Consume(data::ConsumeBench),
    /// Measure the latency from producer to consumer
    EndToEnd(data::EndToEndBench),
}

impl BenchCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Kv(bench) => bench.run(connection).await,
            Self::Produce(bench) => bench.run(connection).await,
            Self::Consume(bench) => bench.run(connection).await,
            Self::EndToEnd(bench) => bench.run(connection).await,
        }
    }
}

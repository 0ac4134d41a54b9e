//! `dmq-lab bench`: measure a real cluster. The benchmarks are implemented in `lab-bench`.

mod groups;
mod idle;
mod jobs;
mod logins;
mod metadata;
mod share_groups;
mod transactions;

use clap::Subcommand;
use cli_support::{connection::ConnectionArgs, exit::Failure};

/// All benchmarks.
#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Measure the control plane: topic creation, commits, heartbeats, pulls, discovery
    Metadata(metadata::MetadataBench),
    /// Measure consumer groups: rebalances, commits, coordinator failover
    Groups(groups::GroupsBench),
    /// Measure share groups: records per second, latency from producer to acknowledgement
    ShareGroups(share_groups::ShareGroupsBench),
    /// Measure job queues: jobs per second, latency per job, lateness of delayed jobs
    Jobs(jobs::JobsBench),
    /// Measure transactions: commits per second, throughput, coordinator failover
    Transactions(transactions::TransactionsBench),
    /// Measure new connections per second, with TLS and SCRAM logins
    Logins(logins::LoginsBench),
    /// Measure an idle cluster: start time, memory, CPU time
    Idle(idle::IdleBench),
}

impl BenchCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Metadata(bench) => bench.run(connection).await,
            Self::Groups(bench) => bench.run(connection).await,
            Self::ShareGroups(bench) => bench.run(connection).await,
            Self::Jobs(bench) => bench.run(connection).await,
            Self::Transactions(bench) => bench.run(connection).await,
            Self::Logins(bench) => bench.run(connection).await,
            Self::Idle(bench) => bench.run(connection).await,
        }
    }
}

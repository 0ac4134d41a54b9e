//! `dmq-lab bench logins`.

use clap::Args;
use cli_support::{connection::ConnectionArgs, exit::Failure, kafka::BootstrapArgs};
use lab_bench::logins::{LoginsOptions, measure};

/// Measure new connections per second, including TLS and login if configured
#[derive(Debug, Args)]
pub(crate) struct LoginsBench {
    #[command(flatten)]
    bootstrap: BootstrapArgs,
    /// Number of connections
    #[arg(long, short = 'n', default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..))]
    connections: u64,
    /// Number of clients that connect at the same time. Each keeps its last connection open until
    /// the benchmark ends
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    clients: u32,
}

impl LoginsBench {
    /// Runs the benchmark. With `--user`, each connection logs in with SCRAM-SHA-256.
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let addresses = self.bootstrap.addresses(connection).await?;
        let clients = usize::try_from(self.clients).unwrap_or(usize::MAX);
        let options = LoginsOptions { connections: self.connections, clients };
        connection.output.emit(&measure(&addresses, options).await?)
    }
}

//! `dmq bench kv`.

use std::{fs, path::PathBuf, time::Duration};

use bench::kv::{self, KvOptions, KvPart};
use clap::Args;
use cli_support::drills::TemporaryClusterArgs;
use settings::Quantity;

use crate::{connection::ConnectionArgs, exit::Failure};

/// Measure the key-value store of a running or temporary cluster. It creates keys under
/// `bench<number>/` and deletes them at the end
#[derive(Debug, Args)]
pub(crate) struct KvBench {
    /// Parts to measure [default: all that the cluster supports]
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<KvPart>,
    /// Number of times a process is killed in each failure test
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    kills: u32,
    #[command(flatten)]
    temporary: TemporaryClusterArgs,
    /// Duration of each load test, in seconds
    #[arg(long, default_value_t = 5, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u64>(1..=600))]
    seconds: u64,
    /// Also write an SVG chart of the latencies to this file
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

impl KvBench {
    pub(super) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let (connection, mut cluster) =
            self.temporary.start_for(connection, &std::env::current_exe()?).await?;
        let duration = Duration::from_secs(self.seconds);
        let options = KvOptions { parts: self.parts, kills: self.kills, duration };
        let measured = kv::measure(connection.client()?, cluster.as_mut(), &options).await?;
        if let Some(path) = &self.svg {
            let written = fs::write(path, measured.to_svg());
            written.map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
        }
        connection.output.emit(&measured)
    }
}

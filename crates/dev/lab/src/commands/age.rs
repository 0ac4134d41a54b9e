//! `dmq-lab age`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use cli_support::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
};
use drill::report::Verdict;
use runtime::Tasks;
use settings::Quantity;

use crate::{
    age::{self, AgeOptions, Scale},
    program::dmq,
};

/// The length and the load of a run.
#[derive(Debug, Args)]
pub(crate) struct AgeArgs {
    /// Duration in seconds. Growth fails only a run of at least two hours
    #[arg(long, default_value_t = 7200, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u32>(1..=86_400))]
    seconds: u32,
    /// Factor by which all rates are higher and all expiry times shorter than in a real year
    #[arg(long, default_value_t = 4380, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    factor: u32,
    /// Share of the full rates, in percent
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    percent: u32,
    /// Seed of the random faults [default: random]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Keep the metadata in SQLite instead of a temporary Postgres server
    #[arg(long)]
    sqlite: bool,
    /// File for the samples, as tab-separated values
    #[arg(long, value_name = "FILE", default_value = "age.tsv")]
    samples: PathBuf,
}

impl AgeArgs {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let options = AgeOptions {
            duration: Duration::from_secs(self.seconds.into()),
            scale: Scale { factor: self.factor, percent: self.percent },
            seed: self.seed.unwrap_or_else(|| fastrand::u64(..)),
            uses_postgres: !self.sqlite,
            samples: self.samples,
        };
        let program = dmq()?;
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let report = tokio::select! {
            report = Box::pin(age::run(&program, &options)) => report?,
            _ = tasks.shutdown().requested() => {
                return Err(Failure::failed("the run was interrupted and has no verdict"));
            }
        };
        connection.output.emit(&report)?;
        match report.verdict {
            Verdict::Pass => Ok(()),
            Verdict::Fail => Err(Failure::new(Exit::VerdictFail, String::new())),
        }
    }
}

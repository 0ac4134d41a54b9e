//! `dmq-lab drill`: lists and runs drills, and checks histories.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, Subcommand};
use cli_support::{
    connection::ConnectionArgs,
    drills::{DrillList, RunArgs, name_parser},
    exit::{Exit, Failure},
};
use drill::{Drill, records::history::RecordHistory};
use settings::Quantity;

use crate::{LabOptions, catalogue, program::dmq};

/// Lists or runs drills.
#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    /// List drills
    #[command(visible_alias = "ls")]
    List,
    /// Run a drill. Exit code 0: passed; 6: a guarantee was violated or the cluster did not recover
    Run(Box<LabRunArgs>),
    /// Check a history of records. Exit code 6: a guarantee was violated
    Check {
        /// A file in the format that a failed drill writes
        file: PathBuf,
    },
}

/// The drill to run, and the options of individual drills.
#[derive(Debug, Args)]
pub(crate) struct LabRunArgs {
    /// Name of the drill, see `dmq-lab drill list`
    #[arg(value_parser = name_parser(&catalogue(LabOptions::default())))]
    drill: String,
    #[command(flatten)]
    common: RunArgs,
    /// rebalance-storm: number of brokers to kill [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=10_000))]
    kills: Option<u32>,
    /// rebalance-storm: number of members that join, leave, crash or restart [default: 16]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100_000))]
    churns: Option<u32>,
    /// soak, noisy-neighbor: duration in seconds [default: 30]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u32>(1..=1_000_000))]
    seconds: Option<u32>,
    /// soak: seed of the random faults [default: random]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// noisy-neighbor: report the latency under attack, but do not fail because of it. Use it on a
    /// slow or busy machine
    #[arg(long)]
    ignore_latency: bool,
    /// upgrade: the `dmq` binary of the earlier release
    #[arg(long, value_name = "PATH", required_if_eq("drill", "upgrade"))]
    old: Option<PathBuf>,
    /// upgrade: first upgrade and roll back in each order of brokers and metadata nodes
    #[arg(long, requires = "old")]
    downgrade: bool,
}

impl DrillCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::List => connection.output.emit(&DrillList::new(&catalogue(LabOptions::default()))),
            Self::Run(args) => args.run(connection).await,
            Self::Check { file } => check_history(&file),
        }
    }
}

/// Fails with the number of violations of each kind in each partition, and the first of them.
fn check_history(file: &Path) -> Result<(), Failure> {
    let text = fs::read_to_string(file).map_err(|error| error.to_string());
    let history = text.and_then(|text| RecordHistory::parse(&text));
    let history =
        history.map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?;
    let mut lines = Vec::new();
    for (partition, verdict) in history.check() {
        for (kind, violations) in verdict.violations() {
            if let Some(first) = violations.first() {
                lines.push(format!("partition {partition}: {} {kind}: {first}", violations.len()));
            }
        }
    }
    if lines.is_empty() { Ok(()) } else { Err(Failure::new(Exit::VerdictFail, lines.join("\n"))) }
}

impl LabRunArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let drill = Drill::find(catalogue(self.options()?), &self.drill)?;
        let program = match &self.old {
            Some(path) => path.canonicalize().map_err(|error| {
                Failure::usage(format!("cannot access {}, given with --old: {error}", path.display()))
            })?,
            None => dmq()?,
        };
        self.common.run(&drill, &program, connection).await
    }

    fn options(&self) -> Result<LabOptions, Failure> {
        if self.drill != "rebalance-storm" && (self.kills.is_some() || self.churns.is_some()) {
            return Err(Failure::usage(
                "--kills and --churns are only valid for rebalance-storm; use --times",
            ));
        }
        if self.drill != "soak" && self.seed.is_some() {
            return Err(Failure::usage("--seed is only valid for soak"));
        }
        if !matches!(self.drill.as_str(), "soak" | "noisy-neighbor") && self.seconds.is_some() {
            return Err(Failure::usage("--seconds is only valid for soak and noisy-neighbor"));
        }
        if self.drill != "noisy-neighbor" && self.ignore_latency {
            return Err(Failure::usage("--ignore-latency is only valid for noisy-neighbor"));
        }
        if self.drill == "noisy-neighbor" && self.common.times > 1 {
            return Err(Failure::usage("noisy-neighbor fills the pools of its cluster once; use --seconds"));
        }
        if self.drill != "upgrade" && self.old.is_some() {
            return Err(Failure::usage("--old and --downgrade are only valid for upgrade"));
        }
        let count = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
        let mut options = LabOptions::default();
        options.storm.kills = self.kills.map_or(options.storm.kills, count);
        options.storm.churns = self.churns.map_or(options.storm.churns, count);
        if let Some(seconds) = self.seconds {
            options.soak.duration = Duration::from_secs(seconds.into());
            options.neighbor.duration = options.soak.duration;
        }
        options.neighbor.checks_latency = !self.ignore_latency;
        options.upgrade.downgrade = self.downgrade;
        options.soak.seed = self.seed.unwrap_or_else(|| fastrand::u64(..));
        Ok(options)
    }
}

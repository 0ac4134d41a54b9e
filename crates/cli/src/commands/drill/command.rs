//! `dmq drill list` and `dmq drill run`.

use std::{
    io::{self, Write},
    path::PathBuf,
    time::Duration,
};

use clap::{Args, Subcommand, ValueEnum};
use drill::{Drill, DrillCluster, DrillOptions, report::Verdict};
use explain::history::DrillResult;
use runtime::Tasks;
use serde::Serialize;
use settings::Quantity;

use super::cluster_args::ClusterArgs;
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, say},
};

/// Lists or runs drills.
#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    /// List drills
    #[command(visible_alias = "ls")]
    List,
    /// Run a drill. Exit code 0: passed; 6: a guarantee was violated or the cluster did not recover
    Run(RunArgs),
}

/// The drill to run, its duration and the target cluster.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Name of the drill, see `dmq drill list`
    drill: Drill,
    /// Number of repetitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    times: u32,
    /// Time each client pauses between topic or record writes, in milliseconds [default: 5 for
    /// topics, 10 for records]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u32>(1..=1_000))]
    pause_ms: Option<u32>,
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
    /// Include record timings for the console: those around the last fault in the report, and those
    /// of each outage in the progress messages
    #[arg(long, hide = true)]
    record_times: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

impl DrillCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::List => connection.output.emit(&DrillList::new()),
            Self::Run(args) => args.run(connection).await,
        }
    }
}

impl RunArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if self.drill.needs_temporary_cluster() && !self.cluster.temporary.ephemeral {
            return Err(Failure::usage(format!("{} needs --ephemeral", self.drill.name())));
        }
        let options = self.options()?;
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let mut cluster = self.cluster.open(connection, self.drill, self.old.as_deref()).await?;
        let earlier_topics = cluster.drill_topics().await;
        let started_at = runtime::clock::unix_ms();
        let record = async |cluster: &DrillCluster, result| {
            if let Err(error) = cluster.record(self.drill.name(), result, started_at).await {
                say!("cannot record the drill in the history: {error}");
            }
        };
        let report = tokio::select! {
            report = self.drill.run(options, &mut cluster) => Some(report?),
            _ = tasks.shutdown().requested() => None,
        };
        let Some(mut report) = report else {
            // `dmq up` does not resume paused processes.
            cluster.repair().await?;
            if let Ok(earlier) = earlier_topics
                && !self.cluster.temporary.ephemeral
                && let Err(error) = cluster.delete_drill_topics(&earlier).await
            {
                say!("cannot delete the drill's topics: {error}");
            }
            record(&cluster, DrillResult::Interrupted).await;
            return Err(Failure::failed("the drill was interrupted and has no verdict"));
        };
        let is_passed = report.verdict == Verdict::Pass;
        // A failed step can leave a process stopped or paused.
        if !is_passed && let Err(error) = cluster.repair().await {
            say!("cannot start and resume all processes: {error}");
        }
        record(&cluster, if is_passed { DrillResult::Passed } else { DrillResult::Failed }).await;
        report.failover = report.failover.filter(|_| self.record_times);
        connection.output.emit(&report)?;
        if is_passed {
            return Ok(());
        }
        if self.cluster.temporary.ephemeral {
            say!("the files of the cluster are kept in {}", cluster.keep_files().display());
        }
        Err(Failure::new(Exit::VerdictFail, String::new()))
    }

    fn options(&self) -> Result<DrillOptions, Failure> {
        if self.drill != Drill::RebalanceStorm && (self.kills.is_some() || self.churns.is_some()) {
            return Err(Failure::usage(
                "--kills and --churns are only valid for rebalance-storm; use --times",
            ));
        }
        if self.drill != Drill::Soak && self.seed.is_some() {
            return Err(Failure::usage("--seed is only valid for soak"));
        }
        if !matches!(self.drill, Drill::Soak | Drill::NoisyNeighbor) && self.seconds.is_some() {
            return Err(Failure::usage("--seconds is only valid for soak and noisy-neighbor"));
        }
        if self.drill != Drill::NoisyNeighbor && self.ignore_latency {
            return Err(Failure::usage("--ignore-latency is only valid for noisy-neighbor"));
        }
        if self.drill == Drill::NoisyNeighbor && self.times > 1 {
            return Err(Failure::usage("noisy-neighbor fills the pools of its cluster once; use --seconds"));
        }
        if self.drill != Drill::Upgrade && self.old.is_some() {
            return Err(Failure::usage("--old and --downgrade are only valid for upgrade"));
        }
        let count = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
        let mut options = DrillOptions::times(count(self.times));
        options.pause = self.pause_ms.map(|ms| Duration::from_millis(ms.into()));
        options.storm.kills = self.kills.map_or(options.storm.kills, count);
        options.storm.churns = self.churns.map_or(options.storm.churns, count);
        if let Some(seconds) = self.seconds {
            options.soak.duration = Duration::from_secs(seconds.into());
            options.neighbor.duration = options.soak.duration;
        }
        options.neighbor.checks_latency = !self.ignore_latency;
        options.shows_outages = self.record_times;
        options.upgrade.downgrade = self.downgrade;
        options.soak.seed = self.seed.unwrap_or_else(|| fastrand::u64(..));
        Ok(options)
    }
}

/// A drill in the list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DrillInfo {
    name: String,
    about: String,
    #[serde(rename = "needsThrowAway")]
    needs_temporary_cluster: bool,
}

#[derive(Serialize)]
#[serde(transparent)]
struct DrillList(Vec<DrillInfo>);

impl DrillList {
    fn new() -> Self {
        let drills = Drill::value_variants().iter().map(|drill| DrillInfo {
            name: drill.name(),
            about: drill.description(),
            needs_temporary_cluster: drill.needs_temporary_cluster(),
        });
        Self(drills.collect())
    }
}

impl Render for DrillList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["DRILL", "DESCRIPTION"]);
        for drill in &self.0 {
            table.row([drill.name.clone(), drill.about.clone()]);
        }
        table.write(out)
    }
}

//! `dmq drill list` and `dmq drill run`.

use std::{
    io::{self, Write},
    path::Path,
    time::Duration,
};

use clap::{
    Args,
    builder::{PossibleValue, PossibleValuesParser},
};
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

/// The duration of a drill and its cluster.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Number of repetitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub times: u32,
    /// Time each client pauses between topic or record writes, in milliseconds [default: 5 for
    /// topics, 10 for records]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = Quantity::Milliseconds.parser::<u32>(1..=1_000))]
    pause_ms: Option<u32>,
    /// Include record timings for the console: those around the last fault in the report, and those
    /// of each outage in the progress messages
    #[arg(long, hide = true)]
    record_times: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

impl RunArgs {
    /// The number of metadata nodes in a temporary cluster.
    pub fn nodes(&self) -> u16 {
        u16::try_from(self.cluster.temporary.nodes).unwrap_or_default()
    }

    /// Makes a temporary cluster use these Postgres databases, one for each metadata node.
    #[must_use]
    pub fn with_databases(mut self, urls: Vec<String>) -> Self {
        self.cluster.temporary.databases = urls;
        self
    }

    /// Runs the drill and prints its report. A temporary cluster runs `program`.
    pub async fn run(
        self,
        drill: &Drill,
        program: &Path,
        connection: &ConnectionArgs,
    ) -> Result<(), Failure> {
        if drill.needs_temporary_cluster() && !self.cluster.temporary.ephemeral {
            return Err(Failure::usage(format!("{} needs --ephemeral", drill.name)));
        }
        let options = DrillOptions {
            times: usize::try_from(self.times).unwrap_or(usize::MAX),
            pause: self.pause_ms.map(|ms| Duration::from_millis(ms.into())),
            shows_outages: self.record_times,
        };
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let mut cluster = self.cluster.open(connection, drill, program).await?;
        let earlier_topics = cluster.drill_topics().await;
        let started_at = runtime::clock::unix_ms();
        let record = async |cluster: &DrillCluster, result| {
            if let Err(error) = cluster.record(drill.name.to_owned(), result, started_at).await {
                say!("cannot record the drill in the history: {error}");
            }
        };
        let report = tokio::select! {
            report = drill.run(options, &mut cluster) => Some(report?),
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
}

/// Returns a parser that accepts the names of these drills.
pub fn name_parser(catalogue: &[Drill]) -> PossibleValuesParser {
    PossibleValuesParser::new(
        catalogue.iter().map(|drill| PossibleValue::new(drill.name).help(drill.description)),
    )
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

/// The output of `drill list`.
#[derive(Serialize)]
#[serde(transparent)]
pub struct DrillList(Vec<DrillInfo>);

impl DrillList {
    pub fn new(catalogue: &[Drill]) -> Self {
        let drills = catalogue.iter().map(|drill| DrillInfo {
            name: drill.name.to_owned(),
            about: drill.description.to_owned(),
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

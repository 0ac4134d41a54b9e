//! The flags of `dmq broker drain` and `dmq cluster rebalance`, and their output.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Args;
use common::BrokerId;
use explain::text;
use http_api::BrokerInfo;
use kafka_client::Cluster;
use replica_mover::{
    DEFAULT_THROTTLE, MoveOptions, MovePlan, MoveReport, ReplicaMover, THROTTLE_MAX, name_brokers,
};
use runtime::Tasks;
use settings::Quantity;

use super::execution::DryRunArgs;
use crate::{
    Dmq,
    commands::{
        broker::{cordon, find_local_process},
        name_of,
    },
    connection::ConnectionArgs,
    exit::Failure,
    kafka::BootstrapArgs,
    output::{Render, Table, comma_separated, count, say},
};

pub(crate) use replica_mover::Goal;
/// The pause between two lines with the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// How replicas are moved.
#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    #[command(flatten)]
    execution: DryRunArgs,
    /// Maximum rate at which each broker copies new replicas: 20MB/s, or a number of MiB/s; 0 means
    /// unlimited
    #[arg(long, value_name = "RATE", default_value = DEFAULT_THROTTLE)]
    #[arg(value_parser = Quantity::MebibytesPerSecond.parser::<u64>(0..=THROTTLE_MAX))]
    throttle: u64,
}

impl MoveArgs {
    /// Executes the plan with this limit in bytes per second.
    pub(crate) fn with_throttle(throttle: u64) -> Self {
        Self { execution: DryRunArgs::default(), throttle }
    }

    /// Shows the plan and carries it out. After Ctrl-C, the moves in progress continue.
    pub(crate) async fn run(self, goal: Goal<'_>, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let connect = |addresses| Cluster::new(addresses, BootstrapArgs::cluster_options(connection));
        let mover = ReplicaMover { client: &client, connect: &connect, report: &print_report };
        let is_dry_run = self.execution.is_dry_run();
        let plan = if is_dry_run { mover.preview(goal).await? } else { mover.prepare(goal).await? };
        connection.output.emit(&plan)?;
        plan.remarks.iter().for_each(|remark| say!("{remark}"));
        if is_dry_run {
            return Ok(());
        }
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let options = MoveOptions {
            bytes_per_second: self.throttle,
            report_interval: REPORT_INTERVAL,
            stop: tasks.shutdown().clone(),
        };
        mover.carry_out(&plan, &options).await?;
        if let Goal::Drain(ids) = goal {
            print_removal(&mover.check_drained(ids).await?, ids);
        }
        Ok(())
    }
}

fn print_report(report: MoveReport) {
    match report {
        MoveReport::Note(note) => say!("{note}"),
        MoveReport::Progress(progress) => say!("{progress}"),
    }
}

/// Prints how to remove drained brokers.
fn print_removal(brokers: &[BrokerInfo], ids: &[BrokerId]) {
    let (have, them, processes) =
        if ids.len() == 1 { ("has", "it", "its process") } else { ("have", "them", "their processes") };
    let local: Option<Vec<String>> =
        brokers.iter().map(|broker| find_local_process(broker).map(|id| id.to_string())).collect();
    let stop =
        local.map_or_else(|| format!("stop {processes}"), |pids| format!("run `kill {}`", pids.join(" ")));
    say!(
        "{} {have} no replicas. To remove {them}, {stop}, then run `dmq broker remove {}`",
        name_brokers(ids),
        cordon::id_list(ids)
    );
}

impl Render<Dmq> for MovePlan {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.moves.is_empty() {
            return writeln!(out, "No replica has to move.");
        }
        let mut table = Table::new(["TOPIC", "PARTITION", "REPLICAS", "NEW REPLICAS", "TO COPY", "REASON"]);
        for planned in &self.moves {
            table.row([
                planned.topic_name.to_string(),
                planned.partition.to_string(),
                comma_separated(&planned.from),
                comma_separated(&planned.replicas),
                text::size(planned.bytes),
                name_of(&planned.reason),
            ]);
        }
        table.write(out)?;
        writeln!(out, "\n{}, {} to copy", count(self.moves.len(), "partition"), text::size(self.bytes))
    }
}

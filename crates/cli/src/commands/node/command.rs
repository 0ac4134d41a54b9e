//! `dmq node`: commands that address a broker or a metadata node by its id.

use std::io::{self, Write};

use clap::Subcommand;
use explain::StopCheck;
use serde::Serialize;

use super::{logs::NodeLogsArgs, profile::ProfileArgs};
use crate::{
    commands::cluster::status::CollectedCluster,
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::Render,
};

/// Commands for brokers and metadata nodes.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Check whether a process can be stopped without disrupting clients
    ///
    /// The exit code is 0 if it can be stopped, and 1 if not. Scripts can wait for it before they
    /// restart a machine: `until dmq node can-stop 102; do sleep 1; done`.
    CanStop {
        /// ID of the broker or metadata node
        id: u64,
    },
    /// Show the recent log lines of a process, oldest first
    ///
    /// Each process keeps up to 10,000 lines in memory.
    Logs(NodeLogsArgs),
    /// Record a CPU profile of a process on this machine
    ///
    /// Requires `perf`. The process keeps running normally.
    Profile(ProfileArgs),
}

impl NodeCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let id = match self {
            Self::CanStop { id } => id,
            Self::Logs(args) => return args.run(connection).await,
            Self::Profile(args) => return args.run(connection.output).await,
        };
        let cluster = CollectedCluster::collect(connection, false).await?;
        let mut checks = cluster.explain(explain::stop_checks);
        checks.retain(|check| check.id == id);
        if checks.is_empty() {
            let detail = format!("no broker and no metadata node has the id {id}; see `dmq cluster status`");
            return Err(Failure::new(Exit::Failed, detail));
        }
        let can_stop = checks.iter().all(|check| check.can_stop);
        connection.output.emit(&StopChecks(checks))?;
        if can_stop { Ok(()) } else { Err(Failure::new(Exit::Failed, String::new())) }
    }
}

/// The results for all processes with the given id. A broker and a metadata node can share an id.
#[derive(Serialize)]
#[serde(transparent)]
struct StopChecks(Vec<StopCheck>);

impl Render for StopChecks {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for StopCheck { process, can_stop, reason, .. } in &self.0 {
            let answer = if *can_stop { "can be stopped" } else { "must not be stopped now" };
            writeln!(out, "{process} {answer}: {reason}")?;
        }
        Ok(())
    }
}

//! `dmq node`: commands that address a broker or a metadata node by its id.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Subcommand;
use explain::StopCheck;
use serde::Serialize;

use super::profile::ProfileArgs;
use crate::{
    commands::cluster::status::CollectedCluster,
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, say},
};

/// The pause between the checks of `can-stop --wait`.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// Commands for brokers and metadata nodes.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Check whether a process can be stopped without disrupting clients
    ///
    /// The exit code is 0 if it can be stopped, and 1 if not. A broker can be stopped unless one of
    /// its partitions already lacks another replica. The check takes no lock, but on SIGTERM the
    /// controller applies the same rule to one broker at a time.
    CanStop {
        /// ID of the broker or metadata node
        id: u64,
        /// Wait until it can be stopped, without a time limit; --timeout applies to each request
        #[arg(long)]
        wait: bool,
    },
    /// Record a CPU profile of a process on this machine
    ///
    /// Requires `perf`. The process keeps running normally.
    Profile(ProfileArgs),
}

impl NodeCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::CanStop { id, wait } => can_stop(connection, id, wait).await,
            Self::Profile(args) => args.run(connection.output).await,
        }
    }
}

async fn can_stop(connection: &ConnectionArgs, id: u64, wait: bool) -> Result<(), Failure> {
    let mut last_reason = String::new();
    loop {
        let cluster = CollectedCluster::collect(connection, false).await?;
        let mut checks = cluster.explain(explain::stop_checks);
        checks.retain(|check| check.id == id);
        if checks.is_empty() {
            let detail = format!("no broker and no metadata node has the id {id}; see `dmq cluster status`");
            return Err(Failure::new(Exit::Failed, detail));
        }
        let Some(refusal) = checks.iter().find(|check| !check.can_stop) else {
            return connection.output.emit(&StopChecks(checks));
        };
        if !wait {
            connection.output.emit(&StopChecks(checks))?;
            return Err(Failure::new(Exit::Failed, String::new()));
        }
        if refusal.reason != last_reason {
            say!("waiting until {} can be stopped: {}", refusal.process, refusal.reason);
            last_reason.clone_from(&refusal.reason);
        }
        tokio::time::sleep(CHECK_PAUSE).await;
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

//! `dmq node`: commands that address a broker or a metadata node by its id.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Subcommand;
use explain::{StopAnswer, StopCheck};
use http_api::diagnosis::ClusterTotals;
use serde::Serialize;

use super::profile::ProfileArgs;
use crate::{
    commands::cluster::status::diagnose,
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
    /// The answer is yes, no, or "with an outage" if some partitions have too few replicas to ever
    /// spare a broker. The exit code is 0 only for yes. The check takes no lock, but on SIGTERM the
    /// controller lets only one broker stop at a time.
    CanStop {
        /// ID of the broker or metadata node
        id: u64,
        /// Wait until it can be stopped, without a time limit; --timeout applies to each request
        #[arg(long)]
        wait: bool,
        /// Also exit with 0 if the answer is "with an outage"
        #[arg(long)]
        allow_outage: bool,
    },
    /// Record a CPU profile of a process on this machine
    ///
    /// Requires `perf`. The process keeps running normally.
    Profile(ProfileArgs),
}

impl NodeCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::CanStop { id, wait, allow_outage } => match can_stop(connection, id, wait).await? {
                StopAnswer::Yes => Ok(()),
                StopAnswer::WithOutage if allow_outage => Ok(()),
                StopAnswer::WithOutage => Err(Failure::failed("to accept the outage, add --allow-outage")),
                StopAnswer::No => Err(Failure::new(Exit::Failed, String::new())),
            },
            Self::Profile(args) => args.run(connection.output).await,
        }
    }
}

async fn can_stop(connection: &ConnectionArgs, id: u64, wait: bool) -> Result<StopAnswer, Failure> {
    let mut last_reason = String::new();
    loop {
        let (_, diagnosis) = diagnose(connection).await?;
        let mut checks = diagnosis.stops;
        checks.retain(|check| check.id == id);
        let Some(refusal) = checks.iter().max_by_key(|check| check.answer).cloned() else {
            let lacks_id =
                |it: &ClusterTotals| it.brokers.iter().all(|it| u64::try_from(it.broker_id.0) != Ok(id));
            return Err(Failure::failed(if diagnosis.cluster.as_ref().is_some_and(lacks_id) {
                format!("no broker and no metadata node has the id {id}; see `dmq cluster status`")
            } else {
                format!("the answer is unknown. {} {}", diagnosis.answer.text, diagnosis.answer.detail)
            }));
        };
        if !wait || refusal.answer != StopAnswer::No {
            connection.output.emit(&StopChecks(checks))?;
            return Ok(refusal.answer);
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
        for StopCheck { process, answer, reason, .. } in &self.0 {
            let answer = match answer {
                StopAnswer::Yes => "can be stopped",
                StopAnswer::WithOutage => "can be stopped only with an outage",
                StopAnswer::No => "must not be stopped now",
            };
            writeln!(out, "{process} {answer}: {reason}")?;
        }
        Ok(())
    }
}

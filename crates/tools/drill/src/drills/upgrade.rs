//! The upgrade drill. It replaces the binary of each process while clients use the cluster, in the
//! order that `docs/operate/operations.md` describes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use common::Partition;
use http_api::ClusterImage;
use local_cluster::wait_for;
use metadata_client::api;
use tokio::process::Command;

use super::rolling_restart::{add_gaps, nodes_with_leader_last, restart_broker, restart_node};
use crate::{
    cluster::{broker_name, node_name},
    error::DrillError,
    groups::{
        group::{Group, GroupKind},
        rest_group::RestGroup,
    },
    metadata::history::WriteOutcome,
    progress,
    records::history::SendOutcome,
    run::{DEADLINE, DrillRun},
};

/// Groups of Kafka clients: one with the classic protocol, one with KIP-848.
const GROUP_KINDS: [GroupKind; 2] = [GroupKind::Cooperative, GroupKind::Consumer];

/// Number of members in each group.
const MEMBERS: usize = 2;

/// Number of writers that use the REST API.
const REST_WRITERS: u32 = 2;

/// Maximum duration of the command that raises the feature level.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Options of the drill `upgrade`.
#[derive(Debug, Clone, Copy, Default)]
pub struct UpgradeOptions {
    /// Whether to roll back to the old binary once, before the feature level is raised.
    pub downgrade: bool,
}

/// The clients that run during the upgrade, in addition to the workloads of every drill.
struct Clients {
    groups: Vec<Group>,
    rest_group: RestGroup,
}

/// Upgrades all processes to the current executable, raises the feature level, and checks that the
/// cluster works at that level.
pub(crate) async fn upgrade(run: &mut DrillRun<'_>, options: UpgradeOptions) -> Result<(), DrillError> {
    let new = std::env::current_exe()?;
    let old = run.cluster.program()?.to_owned();
    let mut clients = Clients::start(run).await?;
    let begun = Instant::now();
    let level = feature_level(run).await?;
    progress!("upgrade from feature level {level}");
    replace_brokers(run, &mut clients, &new).await?;
    replace_nodes(run, &new).await?;
    if options.downgrade {
        progress!("downgrade");
        replace_nodes(run, &old).await?;
        replace_brokers(run, &mut clients, &old).await?;
        progress!("upgrade again");
        replace_brokers(run, &mut clients, &new).await?;
        replace_nodes(run, &new).await?;
    }
    let kept = feature_level(run).await?;
    run.check("the feature level stays the same until the upgrade is finalized", kept == level, || {
        format!("it was {level} and is {kept}")
    });
    finalize(run, &new).await?;
    // Some features take effect only when a broker registers again.
    replace_brokers(run, &mut clients, &new).await?;
    run.cluster.wait_until_ready().await?;
    let exited = run.cluster.take_exited();
    run.check("no process ends by itself", exited.is_empty(), || format!("{exited:?}"));
    add_gaps(run, begun);
    clients.check(run).await?;
    check_errors(run);
    Ok(())
}

impl Clients {
    async fn start(run: &mut DrillRun<'_>) -> Result<Self, DrillError> {
        let brokers = run.cluster.broker_urls()?;
        if let Some(records) = &mut run.records {
            records.add_rest_writers(REST_WRITERS, &brokers);
        }
        let rest_group = run.start_rest_group(&brokers).await?;
        let groups = run.start_groups(&GROUP_KINDS, MEMBERS, &mut fastrand::Rng::new()).await?;
        Ok(Self { groups, rest_group })
    }

    /// Waits until all groups have consumed all records, and checks their histories.
    async fn check(&self, run: &mut DrillRun<'_>) -> Result<(), DrillError> {
        run.wait_until_groups_are_stable(&self.groups).await;
        for group in &self.groups {
            run.check_group(group).await?;
        }
        run.check_rest_group(&self.rest_group).await
    }
}

/// Restarts each broker with the given binary.
async fn replace_brokers(
    run: &mut DrillRun<'_>,
    clients: &mut Clients,
    program: &Path,
) -> Result<(), DrillError> {
    for broker in run.cluster.brokers()? {
        progress!("{}: {}", broker_name(broker), program.display());
        run.cluster.set_program(&broker_name(broker), program)?;
        wait_until_healthy(run, 1).await?;
        restart_broker(run, broker).await?;
        for group in &mut clients.groups {
            group.record_disruption();
        }
    }
    wait_until_healthy(run, 1).await
}

/// Restarts each metadata node with the given binary, the controller last.
async fn replace_nodes(run: &mut DrillRun<'_>, program: &Path) -> Result<(), DrillError> {
    for node in nodes_with_leader_last(run).await? {
        progress!("{}: {}", node_name(node), program.display());
        run.cluster.set_program(&node_name(node), program)?;
        restart_node(run, node).await?;
    }
    wait_until_healthy(run, 1).await
}

/// Waits until all replicas of every topic are in sync. Ignores partitions with fewer than
/// `replicas_min` replicas, because the workload creates topics with a single replica.
pub(super) async fn wait_until_healthy(run: &DrillRun<'_>, replicas_min: usize) -> Result<(), DrillError> {
    let wait = wait_for("every partition has all of its replicas in sync", DEADLINE, async || {
        let leader = run.observer.wait_for_leader(DEADLINE).await.map_err(|error| error.to_string())?;
        let image: ClusterImage =
            run.observer.call(leader.id, &api::cluster()).await.map_err(|error| error.to_string())?;
        let is_behind = |partition: &&Partition| {
            let replicas = partition.settled_replicas();
            replicas >= replicas_min && partition.isr.len() < replicas
        };
        let behind = image.topics.iter().flat_map(|topic| {
            let behind = topic.partitions.iter().filter(is_behind);
            behind.map(|partition| format!("{}-{}", topic.topic_name, partition.id))
        });
        let behind: Vec<String> = behind.collect();
        if behind.is_empty() { Ok(()) } else { Err(behind.join(", ")) }
    });
    wait.await.map_err(DrillError::failed)
}

async fn feature_level(run: &DrillRun<'_>) -> Result<u16, DrillError> {
    let leader = run.leader().await?;
    Ok(run.observer.call(leader.id, &api::feature_level()).await?.level)
}

/// Finalizes the upgrade with the documented command.
async fn finalize(run: &mut DrillRun<'_>, program: &Path) -> Result<(), DrillError> {
    let mut command = Command::new(program);
    command.args(["cluster", "upgrade", "finalize", "--metadata", &run.observer.urls().join(",")]);
    let output = tokio::time::timeout(COMMAND_TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = output.map_err(|_| DrillError::failed("`dmq cluster upgrade finalize` timed out"))??;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    progress!("{}{}", stderr, stdout);
    let leader = run.leader().await?;
    let features = run.observer.call(leader.id, &api::feature_level()).await?;
    let is_raised = output.status.success() && features.level == features.max_level;
    run.check("`dmq cluster upgrade finalize` raises the feature level", is_raised, || {
        format!("{}: {stderr}{features:?}", output.status)
    });
    Ok(())
}

/// Checks that no client received a non-retriable error.
fn check_errors(run: &mut DrillRun<'_>) {
    let mut errors: Vec<String> = Vec::new();
    if let Some(records) = &run.records {
        let history = records.history();
        errors.extend(history.sent.iter().filter_map(|sent| match &sent.outcome {
            SendOutcome::Acknowledged(_) => None,
            SendOutcome::Refused(error) | SendOutcome::Unknown(error) => {
                Some(format!("writer {}: {error}", sent.id.writer))
            }
        }));
    }
    errors.extend(run.metadata.history().0.iter().filter_map(|write| match &write.outcome {
        WriteOutcome::Refused(error) => Some(format!("{:?} {}: {error}", write.write, write.topic)),
        WriteOutcome::Acknowledged(_) | WriteOutcome::Unknown => None,
    }));
    run.check("clients can retry after every error", errors.is_empty(), || {
        let examples: Vec<&str> = errors.iter().take(5).map(String::as_str).collect();
        format!("{} errors; {}", errors.len(), examples.join("; "))
    });
}

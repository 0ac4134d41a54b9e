//! The upgrade drill. It replaces the binary of each process while clients use the cluster.
//! Kubernetes cannot order the restarts of brokers and metadata nodes, so every order must work.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use common::{BrokerId, BrokerStatus, NodeId, Partition};
use drill::{
    DEADLINE, DrillError, DrillRun, broker_name,
    drills::rolling_restart::{add_gaps, check_exit, nodes_with_leader_last, restart_broker, restart_node},
    metadata::history::WriteOutcome,
    node_name, progress,
    records::history::SendOutcome,
};
use http_api::ClusterImage;
use local_cluster::wait_for;
use metadata_client::api;
use tokio::process::Command;

use crate::{
    groups::{
        group::{Group, GroupKind},
        rest_group::RestGroup,
    },
    steps::groups::{
        check_group, check_rest_group, start_groups, start_rest_group, wait_until_groups_are_stable,
    },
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
pub(crate) struct UpgradeOptions {
    /// Whether to upgrade and roll back in each order first, before the feature level is raised.
    pub(crate) downgrade: bool,
}

/// The order in which the processes get another binary.
#[derive(Debug, Clone, Copy)]
enum RestartOrder {
    /// The brokers, then the metadata nodes with the controller last.
    BrokersFirst,
    /// The metadata nodes with the controller last, then the brokers.
    MetadataFirst,
    /// A broker and a metadata node at the same time, starting with the controller.
    Interleaved,
}

/// The processes that are down at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RestartStep {
    Broker(BrokerId),
    Node(NodeId),
    Both(BrokerId, NodeId),
}

impl RestartOrder {
    const ALL: [Self; 3] = [Self::BrokersFirst, Self::MetadataFirst, Self::Interleaved];

    fn describe(self) -> &'static str {
        match self {
            Self::BrokersFirst => "brokers first",
            Self::MetadataFirst => "metadata nodes first",
            Self::Interleaved => "brokers and metadata nodes at the same time",
        }
    }

    /// Returns steps that restart each process once. The last of `nodes` is the controller.
    fn steps(self, brokers: &[BrokerId], nodes: &[NodeId]) -> Vec<RestartStep> {
        let broker_steps = brokers.iter().copied().map(RestartStep::Broker);
        let node_steps = nodes.iter().copied().map(RestartStep::Node);
        match self {
            Self::BrokersFirst => broker_steps.chain(node_steps).collect(),
            Self::MetadataFirst => node_steps.chain(broker_steps).collect(),
            Self::Interleaved => {
                let pairs = brokers.iter().zip(nodes.iter().rev());
                let pairs = pairs.map(|(broker, node)| RestartStep::Both(*broker, *node));
                pairs
                    .chain(broker_steps.skip(nodes.len()))
                    .chain(node_steps.rev().skip(brokers.len()))
                    .collect()
            }
        }
    }
}

/// The clients that run during the upgrade, in addition to the workloads of every drill.
struct Clients {
    groups: Vec<Group>,
    rest_group: RestGroup,
}

/// Upgrades all processes to the program under test, raises the feature level, and checks that the
/// cluster works at that level.
pub(crate) async fn upgrade(run: &mut DrillRun<'_>, options: UpgradeOptions) -> Result<(), DrillError> {
    let new = crate::program::dmq()?;
    let old = run.cluster.program()?.to_owned();
    let mut clients = Clients::start(run).await?;
    let begun = Instant::now();
    let level = feature_level(run).await?;
    progress!("the feature level is {level}");
    if options.downgrade {
        for order in RestartOrder::ALL {
            for (action, program) in [("upgrade", &new), ("roll back", &old)] {
                progress!("{action}: {}", order.describe());
                replace_all(run, &mut clients, order, program).await?;
            }
        }
    }
    // This order passes through the most combinations of old and new processes.
    progress!("upgrade: {}", RestartOrder::Interleaved.describe());
    replace_all(run, &mut clients, RestartOrder::Interleaved, &new).await?;
    let kept = feature_level(run).await?;
    run.check("the feature level stays the same until the upgrade is finalized", kept == level, || {
        format!("it was {level} and is {kept}")
    });
    finalize(run, &new).await?;
    // Some features take effect only when a broker registers again.
    let brokers = run.cluster.brokers()?.into_iter().map(RestartStep::Broker).collect();
    replace(run, &mut clients, brokers, &new).await?;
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
        let rest_group = start_rest_group(run, &brokers).await?;
        let groups = start_groups(run, &GROUP_KINDS, MEMBERS, &mut fastrand::Rng::new()).await?;
        Ok(Self { groups, rest_group })
    }

    /// Waits until all groups have consumed all records, and checks their histories.
    async fn check(&self, run: &mut DrillRun<'_>) -> Result<(), DrillError> {
        wait_until_groups_are_stable(run, &self.groups).await;
        for group in &self.groups {
            check_group(run, group).await?;
        }
        check_rest_group(run, &self.rest_group).await
    }
}

/// Restarts all processes with the given binary.
async fn replace_all(
    run: &mut DrillRun<'_>,
    clients: &mut Clients,
    order: RestartOrder,
    program: &Path,
) -> Result<(), DrillError> {
    let steps = order.steps(&run.cluster.brokers()?, &nodes_with_leader_last(run).await?);
    replace(run, clients, steps, program).await
}

/// Restarts the processes of each step with the given binary.
async fn replace(
    run: &mut DrillRun<'_>,
    clients: &mut Clients,
    steps: Vec<RestartStep>,
    program: &Path,
) -> Result<(), DrillError> {
    for step in steps {
        let names = match step {
            RestartStep::Broker(broker) => vec![broker_name(broker)],
            RestartStep::Node(node) => vec![node_name(node)],
            RestartStep::Both(broker, node) => vec![broker_name(broker), node_name(node)],
        };
        progress!("{}: {}", names.join(" and "), program.display());
        for name in &names {
            run.cluster.set_program(name, program)?;
        }
        wait_until_healthy(run, 1).await?;
        match step {
            RestartStep::Broker(broker) => restart_broker(run, broker).await?,
            RestartStep::Node(node) => restart_node(run, node).await?,
            RestartStep::Both(broker, node) => restart_together(run, broker, node).await?,
        }
        if !matches!(step, RestartStep::Node(_)) {
            clients.groups.iter_mut().for_each(Group::record_disruption);
        }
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
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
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

/// Stops a broker and a metadata node, and starts both again. Waits like [`restart_broker`].
async fn restart_together(run: &mut DrillRun<'_>, broker: BrokerId, node: NodeId) -> Result<(), DrillError> {
    run.expect_offline(broker);
    let names = [broker_name(broker), node_name(node)];
    for name in &names {
        let status = run.cluster.terminate(name).await?;
        check_exit(run, status);
    }
    for name in &names {
        run.cluster.start(name).await?;
    }
    run.cluster.wait_until_ready().await?;
    run.wait_for_status(broker, BrokerStatus::Online).await?;
    run.wait_until_in_sync().await
}

#[cfg(test)]
mod tests {
    use super::{
        RestartStep::{Both, Broker, Node},
        *,
    };

    #[test]
    fn each_order_restarts_every_process_once() {
        let [a, b] = [101, 102].map(BrokerId);
        let [follower, controller] = [1, 2].map(NodeId);
        let brokers = [a, b];
        let nodes = [follower, controller];
        assert_eq!(
            RestartOrder::ALL.map(|order| order.steps(&brokers, &nodes)),
            [
                vec![Broker(a), Broker(b), Node(follower), Node(controller)],
                vec![Node(follower), Node(controller), Broker(a), Broker(b)],
                vec![Both(a, controller), Both(b, follower)],
            ]
        );
        assert_eq!(RestartOrder::Interleaved.steps(&[a], &nodes), [Both(a, controller), Node(follower)]);
        assert_eq!(
            RestartOrder::Interleaved.steps(&brokers, &[controller]),
            [Both(a, controller), Broker(b)]
        );
    }
}

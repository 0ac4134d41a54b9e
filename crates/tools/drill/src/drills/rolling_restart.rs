//! The rolling restart drill: each process is stopped and started in turn.

use std::time::{Duration, Instant};

use common::{BrokerId, BrokerStatus, NodeId};

use crate::{
    cluster::{broker_name, node_name},
    error::DrillError,
    run::DrillRun,
};

/// Restarts the metadata nodes with the leader last, then the brokers.
pub(crate) async fn restart(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let begun = Instant::now();
    for node in nodes_with_leader_last(run).await? {
        restart_node(run, node).await?;
    }
    for broker in run.cluster.brokers()? {
        restart_broker(run, broker).await?;
    }
    run.cluster.wait_until_ready().await?;
    run.add_timing("the whole round takes", begun.elapsed());
    add_gaps(run, begun);
    Ok(())
}

/// Records the longest periods since `begun` without an acknowledged metadata write and without an
/// acknowledged record.
pub fn add_gaps(run: &mut DrillRun<'_>, begun: Instant) {
    let gap = run.metadata.history().longest_gap(begun).unwrap_or(Duration::ZERO);
    run.add_timing("longest time without an acknowledged write", gap);
    let gap = run.records.as_ref().and_then(|records| records.history().longest_gap(begun.into()));
    if let Some(gap) = gap {
        run.add_timing("longest time that a partition was without an acknowledged record", gap);
    }
}

/// All metadata nodes, with the current leader last.
pub async fn nodes_with_leader_last(run: &DrillRun<'_>) -> Result<Vec<NodeId>, DrillError> {
    let leader = run.leader().await?;
    let mut nodes: Vec<_> = run.observer.nodes().collect();
    nodes.sort_by_key(|node| *node == leader.id);
    Ok(nodes)
}

/// Restarts a metadata node and waits until all nodes agree on a leader.
pub async fn restart_node(run: &mut DrillRun<'_>, node: NodeId) -> Result<(), DrillError> {
    let name = node_name(node);
    let status = run.cluster.terminate(&name).await?;
    check_exit(run, status);
    run.cluster.start(&name).await?;
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

/// Restarts a broker and waits until all replicas are in sync again. Until then, the next broker
/// may be the only other replica with the latest records.
pub async fn restart_broker(run: &mut DrillRun<'_>, broker: BrokerId) -> Result<(), DrillError> {
    run.expect_offline(broker);
    let name = broker_name(broker);
    let status = run.cluster.terminate(&name).await?;
    check_exit(run, status);
    run.cluster.start(&name).await?;
    run.wait_for_status(broker, BrokerStatus::Online).await?;
    run.wait_until_in_sync().await
}

/// Checks the exit status of a stopped process, if it is known.
pub fn check_exit(run: &mut DrillRun<'_>, status: Option<String>) {
    if let Some(status) = status {
        run.check("every process ends with exit code 0", status == "exit code 0", || status);
    }
}

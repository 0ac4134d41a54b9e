//! Drills that kill, pause, stop, restart or disconnect the controller.

use std::time::Instant;

use common::NodeId;
use local_cluster::{Leadership, wait_for};
use metadata_client::api;

use crate::{
    cluster::node_name,
    error::DrillError,
    run::{DEADLINE, DrillRun},
};

pub(super) fn check_successor(run: &mut DrillRun<'_>, old: &Leadership, new: &Leadership) {
    let is_successor = new.id != old.id && new.term > old.term;
    run.check("another node leads, in a higher term", is_successor, || format!("{old:?}, then {new:?}"));
}

/// Restarts the former controller and waits until it follows the new one.
async fn restart_former(run: &mut DrillRun<'_>, node: NodeId) -> Result<(), DrillError> {
    run.cluster.start(&node_name(node)).await?;
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

/// Kills the controller.
pub(crate) async fn kill(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let fault = Instant::now();
    run.cluster.kill(&node_name(old.id)).await?;
    run.measure_outage("outage", fault, Some(&old)).await?;
    let new = run.leader_without(&[old.id]).await?;
    check_successor(run, &old, &new);
    restart_former(run, old.id).await
}

/// Stops the controller with SIGTERM. It must transfer leadership before it exits.
pub(crate) async fn stop(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let fault = Instant::now();
    let status = run.cluster.terminate(&node_name(old.id)).await?;
    run.add_timing("controller ends after", fault.elapsed());
    run.measure_outage("outage", fault, Some(&old)).await?;
    if let Some(status) = status {
        run.check("it ends with exit code 0", status == "exit code 0", || status);
    }
    let new = run.leader_without(&[old.id]).await?;
    check_successor(run, &old, &new);
    restart_former(run, old.id).await
}

/// Pauses the controller until another node takes over. When the old controller resumes, it does
/// not yet know that it was deposed.
pub(crate) async fn pause(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let fault = Instant::now();
    run.cluster.pause(&node_name(old.id))?;
    run.measure_outage("outage", fault, Some(&old)).await?;
    let new = run.leader_without(&[old.id]).await?;
    check_successor(run, &old, &new);
    run.cluster.resume(&node_name(old.id))?;
    run.wait_until_refused(old.id, &new).await?;
    run.leader().await.map(drop)
}

/// Kills the controller under load and restarts it immediately.
///
/// It must not lead again without an election: followers may have committed entries that it had not
/// flushed.
pub(crate) async fn restart(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let fault = Instant::now();
    run.cluster.kill(&node_name(old.id)).await?;
    run.cluster.start(&node_name(old.id)).await?;
    run.measure_outage("outage", fault, None).await?;
    run.cluster.wait_until_ready().await?;
    let new = run.leader().await?;
    run.check("a new term begins", new.term > old.term, || format!("{old:?}, then {new:?}"));
    // The node may have won the new election.
    if new.id != old.id {
        run.wait_until_refused(old.id, &new).await?;
    }
    Ok(())
}

/// Disconnects the controller from the other nodes. Clients and brokers still reach it.
pub(crate) async fn disconnect(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let fault = Instant::now();
    run.cluster.disconnect_node(old.id)?;
    // The old controller must not acknowledge this write, however long it takes.
    let reply = run.try_write(old.id).await;
    let is_accepted = reply.as_ref().is_ok_and(|reply| reply.status.is_success());
    run.check("the disconnected controller acknowledges nothing", !is_accepted, || format!("{reply:?}"));
    run.check("the disconnected controller responds in time", reply.is_ok(), || format!("{reply:?}"));
    run.add_timing("it refuses after", fault.elapsed());
    run.measure_outage("outage", fault, Some(&old)).await?;
    let new = run.leader_without(&[old.id]).await?;
    check_successor(run, &old, &new);
    let observer = run.observer.clone();
    let steps_down = wait_for("the disconnected controller steps down", DEADLINE, async || {
        let status = observer.call(old.id, &api::raft_status()).await.map_err(|error| error.to_string())?;
        if status.is_leader { Err(format!("{status:?}")) } else { Ok(()) }
    });
    steps_down.await.map_err(DrillError::failed)?;
    run.add_timing("it steps down after", fault.elapsed());
    run.cluster.heal();
    let healed = Instant::now();
    let current = run.leader().await?;
    run.add_timing("all agree after healing", healed.elapsed());
    let detail = || format!("{new:?}, then {current:?}");
    run.check("it does not depose its successor", current.term == new.term, detail);
    run.wait_until_refused(old.id, &current).await
}

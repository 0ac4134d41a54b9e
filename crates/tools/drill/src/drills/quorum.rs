//! Drills that kill several metadata nodes, or pause a follower.

use std::time::{Duration, Instant};

use common::NodeId;
use http_api::routes;
use local_cluster::{Leadership, wait_for};
use metadata_client::{HttpRequest, HttpResponse, api};

use super::controller::check_successor;
use crate::{
    cluster::node_name,
    error::DrillError,
    run::{DEADLINE, DrillRun},
};

/// Number of metadata writes while a follower is paused.
const WRITES_DURING_PAUSE: usize = 200;

/// Selects a majority of the nodes, which includes the leader only if `with_leader` is set.
fn majority(run: &DrillRun<'_>, leader: NodeId, with_leader: bool) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = run.observer.nodes().collect();
    let needed = nodes.len() / 2 + 1;
    nodes.sort_by_key(|node| (*node == leader) != with_leader);
    nodes.truncate(needed);
    nodes
}

/// Selects as many nodes as the quorum can tolerate losing, beginning with the leader.
fn minority(run: &DrillRun<'_>, leader: NodeId) -> Result<Vec<NodeId>, DrillError> {
    let mut nodes: Vec<NodeId> = run.observer.nodes().collect();
    let tolerated = nodes.len().saturating_sub(1) / 2;
    if tolerated == 0 {
        return Err(DrillError::usage("at least three metadata nodes are required to tolerate a failure"));
    }
    nodes.sort_by_key(|node| *node != leader);
    nodes.truncate(tolerated);
    Ok(nodes)
}

async fn kill_all(run: &mut DrillRun<'_>, nodes: &[NodeId]) -> Result<(), DrillError> {
    for node in nodes {
        run.cluster.kill(&node_name(*node)).await?;
    }
    Ok(())
}

/// Starts the nodes. Returns the time just before the first one was started.
async fn start_all(run: &mut DrillRun<'_>, nodes: &[NodeId]) -> Result<Instant, DrillError> {
    let begun = Instant::now();
    for node in nodes {
        run.cluster.start(&node_name(*node)).await?;
    }
    Ok(begun)
}

/// Waits until these nodes respond. Returns the time at which the last of them first responded.
async fn wait_until_listening(run: &DrillRun<'_>, nodes: &[NodeId]) -> Result<Instant, DrillError> {
    for node in nodes {
        let responds = wait_for("the restarted node responds", DEADLINE, async || {
            let status = run.observer.call(*node, &api::raft_status()).await;
            status.map(drop).map_err(|error| error.to_string())
        });
        responds.await.map_err(DrillError::failed)?;
    }
    Ok(Instant::now())
}

/// Kills a majority, but not the leader. Writes must fail promptly with a clear error, and reads
/// must continue.
pub(crate) async fn lose(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let leader = run.leader().await?;
    let down = majority(run, leader.id, false);
    kill_all(run, &down).await?;
    check_survivor(run, &leader).await?;
    let restarted = start_all(run, &down).await?;
    run.measure_outage("writes go on after the restart", restarted, None).await?;
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

async fn check_survivor(run: &mut DrillRun<'_>, leader: &Leadership) -> Result<(), DrillError> {
    let begun = Instant::now();
    // The leader may accept the first write before it notices the loss, but it must not acknowledge
    // it.
    let first = run.try_write(leader.id).await;
    run.add_timing("first write fails after", begun.elapsed());
    check_failed_write(run, &first);
    let observer = run.observer.clone();
    let steps_down = wait_for("the leader without a quorum steps down", DEADLINE, async || {
        let status =
            observer.call(leader.id, &api::raft_status()).await.map_err(|error| error.to_string())?;
        if status.is_leader { Err(format!("{status:?}")) } else { Ok(()) }
    });
    steps_down.await.map_err(DrillError::failed)?;
    run.add_timing("leader steps down after", begun.elapsed());
    let begun = Instant::now();
    let second = run.try_write(leader.id).await;
    run.add_timing("later writes fail after", begun.elapsed());
    check_failed_write(run, &second);
    let read = observer.call(leader.id, &api::topics()).await;
    run.check("reads continue without a quorum", read.is_ok(), || format!("{read:?}"));
    let url = format!("{}{}?consistency=linearizable", leader.url, routes::LIST_TOPICS.path);
    let reply = observer.http().send(HttpRequest::get(url).timeout(run.cluster.timeouts().refusal)).await;
    let is_refused = reply.as_ref().is_ok_and(|reply| reply.status.as_u16() == 503);
    run.check("linearizable reads are refused with 503", is_refused, || format!("{reply:?}"));
    let ready =
        observer.http().send(HttpRequest::get(format!("{}{}", leader.url, routes::READYZ.path))).await;
    let is_unready = ready.as_ref().is_ok_and(|reply| reply.status.as_u16() == 503);
    run.check("readyz returns 503", is_unready, || format!("{ready:?}"));
    Ok(())
}

fn check_failed_write(run: &mut DrillRun<'_>, reply: &Result<HttpResponse, String>) {
    let has_reason = reply.as_ref().is_ok_and(|reply| {
        matches!(reply.status.as_u16(), 503 | 504) && reply.json::<http_api::Problem>().is_ok()
    });
    let check = "writes without a quorum fail with 503 or 504 and a reason";
    run.check(check, has_reason, || format!("{reply:?}"));
}

/// Kills a majority that contains the leader, then restarts it.
pub(crate) async fn restore(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let leader = run.leader().await?;
    let down = majority(run, leader.id, true);
    kill_all(run, &down).await?;
    let survivors: Vec<NodeId> = run.observer.nodes().filter(|node| !down.contains(node)).collect();
    for node in survivors {
        let reply = run.try_write(node).await;
        check_failed_write(run, &reply);
    }
    let restarted = start_all(run, &down).await?;
    let listening = wait_until_listening(run, &down).await?;
    run.measure_outage("writes go on after the restart", restarted, None).await?;
    // On a busy machine, a process can take seconds to start.
    let outage = run.metadata.history().longest_gap(listening).unwrap_or(Duration::ZERO);
    let limit = run.cluster.timeouts().recovery;
    run.check("writes resume in time", outage < limit, || format!("{outage:?}; the limit is {limit:?}"));
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

/// Kills as many nodes as the quorum can tolerate losing, including the leader. The others must
/// keep working.
pub(crate) async fn kill_minority(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let old = run.leader().await?;
    let down = minority(run, old.id)?;
    let fault = Instant::now();
    kill_all(run, &down).await?;
    run.measure_outage("outage", fault, Some(&old)).await?;
    let new = run.leader_without(&down).await?;
    check_successor(run, &old, &new);
    start_all(run, &down).await?;
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

/// Kills all nodes and restarts them.
pub(crate) async fn restart_all(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let nodes: Vec<NodeId> = run.observer.nodes().collect();
    kill_all(run, &nodes).await?;
    let restarted = start_all(run, &nodes).await?;
    run.measure_outage("writes go on after the restart", restarted, None).await?;
    run.cluster.wait_until_ready().await?;
    run.leader().await.map(drop)
}

/// Pauses a follower. The others must not wait for it, and it must catch up.
pub(crate) async fn pause_follower(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let leader = run.leader().await?;
    let Some(follower) = run.observer.nodes().find(|node| *node != leader.id) else {
        return Err(DrillError::usage("a single metadata node has no followers"));
    };
    let paused = Instant::now();
    run.cluster.pause(&node_name(follower))?;
    let continues = run.metadata.wait_for_writes(WRITES_DURING_PAUSE, DEADLINE).await;
    let longest = run.metadata.history().longest_gap(paused).unwrap_or_default();
    run.check("writes do not wait for a follower", continues, || format!("{longest:?} without a write"));
    run.add_timing("longest time without a write", longest);
    let current = run.observer.call(leader.id, &api::raft_status()).await?;
    let resumed = Instant::now();
    run.cluster.resume(&node_name(follower))?;
    let observer = run.observer.clone();
    let catches_up = wait_for("the follower has all writes", DEADLINE, async || {
        let status = observer.call(follower, &api::raft_status()).await.map_err(|error| error.to_string())?;
        if status.last_applied >= current.commit_index { Ok(()) } else { Err(format!("{status:?}")) }
    });
    catches_up.await.map_err(DrillError::failed)?;
    run.add_timing("the follower has all writes after", resumed.elapsed());
    let last = run.leader().await?;
    run.check("the follower does not depose the leader", last == leader, || format!("{leader:?}, {last:?}"));
    Ok(())
}

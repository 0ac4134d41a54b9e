//! Scenario 1: one leader per term, and all nodes agree on it.

use std::collections::BTreeMap;

use common::{NodeId, Term};
use http_api::{query::RaftEventsQuery, raft::RaftEventKind};
use metadata_client::{CallError, api};
use testkit::{Cluster, Leadership, Observer, Storage, cluster, within_one_term};

use crate::{dmq, on_both_databases};

/// Number of times that the leader is killed. Each starts a new term.
const ELECTIONS: usize = 3;

on_both_databases!(one_leader_per_term);

async fn one_leader_per_term(storage: Storage) {
    let mut cluster = Cluster::start(dmq(), storage, |spec| spec.brokers = 0).await;
    let mut leaders: BTreeMap<Term, NodeId> = BTreeMap::new();
    let mut last = Term(0);
    for _ in 0..ELECTIONS {
        let leader = agreed_leader(cluster.observer()).await;
        assert!(leader.term > last, "term {} after term {last}", leader.term);
        last = leader.term;
        assert_eq!(*leaders.entry(leader.term).or_insert(leader.id), leader.id, "two leaders in one term");
        cluster.kill(&cluster::node_name(leader.id)).await;
        let running = cluster.observer().without(&[leader.id]);
        let (next, ()) = within_one_term(&running, async |next| check_events(&running, next).await).await;
        assert_eq!(*leaders.entry(next.term).or_insert(next.id), next.id, "two leaders in one term");
        cluster.restart(&cluster::node_name(leader.id)).await;
        cluster.wait_until_ready().await;
    }
}

/// Checks that the statuses of all nodes, and the controllers that they name, agree on the leader.
async fn agreed_leader(nodes: &Observer) -> Leadership {
    let (leader, responses) = within_one_term(nodes, async |_| {
        let mut responses = Vec::new();
        for (node, status) in nodes.raft_statuses().await {
            let controller = nodes.call(node, &api::controller()).await?;
            responses.push((node, status?, controller));
        }
        Ok::<_, CallError>(responses)
    })
    .await;
    for (node, status, controller) in responses {
        assert_eq!(status.leader_id, Some(leader.id), "node {node}");
        assert_eq!(status.current_term, leader.term, "node {node}");
        assert_eq!(status.is_leader, node == leader.id, "node {node}");
        assert_eq!(controller.controller_id, leader.id, "node {node}");
        assert_eq!(controller.controller_url, leader.url, "node {node}");
        assert_eq!(controller.controller_term, leader.term, "node {node}");
    }
    leader
}

/// Checks that a leader has recorded the steps of its election.
async fn check_events(nodes: &Observer, leader: &Leadership) -> Result<(), String> {
    let events = nodes.call(leader.id, &api::raft_events(&RaftEventsQuery::default())).await;
    let events = events.map_err(|error| error.to_string())?.into_iter();
    let kinds: Vec<_> = events.filter(|event| event.term == leader.term).map(|event| event.kind).collect();
    let steps = [RaftEventKind::VoteRequested, RaftEventKind::Elected, RaftEventKind::TermCommitted];
    if steps.iter().all(|step| kinds.contains(step)) { Ok(()) } else { Err(format!("only {kinds:?}")) }
}

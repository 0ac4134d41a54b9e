//! Replacing a lost database under the same node id, on a paused clock.

use std::time::Duration;

use common::{ClusterId, NodeId};
use testkit::with_network;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::harness::{Quorum, within};
use crate::{
    raft::{
        Admission, AdmissionError, Consensus, MembershipError, RpcRefusal,
        identity::{MisdirectedRequest, NodeIdentity},
        wire::{VoteRequest, WireVote},
    },
    store::{RaftId, memory::MemoryDatabase},
};

/// Starts a quorum, and waits until all nodes know each other's databases.
async fn recorded_quorum(mut quorum: Quorum) -> Quorum {
    let size = quorum.founders.len();
    for id in (1..).take(size) {
        quorum.start(id).await;
    }
    quorum.write_many(10).await;
    let is_recorded = |node: &Consensus| {
        let membership = node.inner.applied.read(|applied| applied.membership.clone());
        membership.nodes().filter(|(_, member)| member.starts.is_some()).count() == size
    };
    let all = || quorum.nodes.values().all(|node| is_recorded(&node.consensus)).then_some(());
    quorum.eventually("all databases recorded", all).await;
    quorum
}

/// Restarts a node with an empty database, and returns its previous one.
async fn lose_database(quorum: &mut Quorum, id: u64) -> MemoryDatabase {
    quorum.stop(id).await;
    let previous = std::mem::take(quorum.database(id));
    quorum.start(id).await;
    quorum.eventually("the loss", || quorum.node(id).status().problem).await;
    previous
}

async fn leader(quorum: &Quorum) -> Consensus {
    let mut nodes =
        || quorum.nodes.values().map(|node| &node.consensus).find(|node| node.leader().is_self).cloned();
    quorum.eventually("a leader", &mut nodes).await
}

/// Restarts a node once it asks for that, as its process does.
async fn restart_when_accepted(quorum: &mut Quorum, id: u64) {
    let admitted = within("the new id", &mut quorum.nodes.get_mut(&id).unwrap().admitted).await;
    assert_eq!(admitted.unwrap(), Ok(Admission::Restart));
    quorum.stop(id).await;
    quorum.start(id).await;
}

/// Repeats the request until it succeeds, as a client does.
async fn request_replacement(nodes: Vec<Consensus>, id: u64) {
    for node in nodes.iter().cycle() {
        if node.replace_member(NodeId(id)).await.is_ok() {
            return;
        }
        sleep(Duration::from_millis(50)).await;
    }
}

fn others(quorum: &Quorum, id: u64) -> Vec<Consensus> {
    quorum.nodes.iter().filter(|(other, _)| **other != id).map(|(_, node)| node.consensus.clone()).collect()
}

async fn replace(quorum: &mut Quorum, id: u64) {
    let request = within("the replacement", request_replacement(others(quorum, id), id));
    tokio::join!(request, restart_when_accepted(quorum, id));
}

/// Fails unless the members of all nodes become exactly these voters, given as generations.
async fn assert_voters(quorum: &Quorum, generations: &[u16]) {
    let ids = (1..).map(NodeId);
    let mut expected: Vec<_> =
        ids.zip(generations).map(|(id, generation)| RaftId::new(id, *generation)).collect();
    expected.sort();
    quorum.write(Uuid::new_v4()).await.result.unwrap();
    quorum.converged().await;
    for node in quorum.nodes.values() {
        let membership = node.consensus.inner.membership();
        assert_eq!(membership.voter_ids().collect::<Vec<_>>(), expected);
        assert_eq!(membership.nodes().count(), expected.len());
        let status = node.consensus.status();
        let shown = status.members.iter().map(|member| (member.node_id.0, member.voter));
        assert!(shown.eq((1..).take(expected.len()).map(|id| (id, true))), "{status:?}");
        assert_eq!((status.problem, status.lost_databases), (None, Vec::new()));
    }
}

#[test]
fn node_keeps_its_id_through_two_replacements_and_restarts() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        for generation in [1, 2] {
            lose_database(&mut quorum, 2).await;
            let old = leader(&quorum).await;
            quorum
                .eventually("the report", || (old.status().lost_databases == [NodeId(2)]).then_some(()))
                .await;
            drop(old);
            sleep(Duration::from_secs(30)).await;
            let waiting = quorum.node(2).status();
            assert!(waiting.problem.unwrap().contains("`dmq raft members replace 2`"));
            assert_eq!((waiting.last_log_index, waiting.current_term.0), (0, 0));
            assert!(!quorum.node(2).is_recovered(), "it would serve empty metadata");

            replace(&mut quorum, 2).await;
            assert_voters(&quorum, &[0, generation, 0]).await;
            leader(&quorum).await.replace_member(NodeId(2)).await.unwrap();
            quorum.stop(2).await;
            quorum.start(2).await;
            assert_voters(&quorum, &[0, generation, 0]).await;

            leader(&quorum).await.transfer_leader(Some(NodeId(2))).await.unwrap();
            assert_eq!(quorum.leader().await, 2);
            quorum.node(1).linearizable().await.unwrap();
            // A write now needs the new database.
            quorum.stop(3).await;
            quorum.write(Uuid::new_v4()).await.result.unwrap();
            quorum.start(3).await;
            quorum.converged().await;
        }
    });
}

#[test]
fn replacement_receives_a_snapshot() {
    with_network(async |_| {
        let mut quorum = Quorum::new(3);
        (quorum.timings.snapshot_entries, quorum.timings.kept_entries) = (50, 5);
        let mut quorum = recorded_quorum(quorum).await;
        lose_database(&mut quorum, 3).await;
        let node = leader(&quorum).await;
        while node.status().purged_index == 0 {
            node.propose(super::harness::proposal(Uuid::new_v4())).await.unwrap();
        }
        drop(node);
        replace(&mut quorum, 3).await;
        assert_voters(&quorum, &[0, 0, 1]).await;
        assert!(quorum.node(3).status().snapshot_index > 0 && quorum.node(3).is_recovered());
    });
}

/// The request is abandoned at each step, and the leader restarts.
#[test]
fn interrupted_replacement_can_be_repeated() {
    for interrupted_ms in [1, 2, 3, 4, 6, 8, 10, 15, 20, 30, 50, 100, 500] {
        with_network(async |network| {
            network.set_latency(Duration::from_millis(1));
            let mut quorum = recorded_quorum(Quorum::new(3)).await;
            lose_database(&mut quorum, 2).await;
            let node = leader(&quorum).await;
            let request = node.replace_member(NodeId(2));
            timeout(Duration::from_millis(interrupted_ms), request).await.unwrap_err();
            let old = node.node_id().0;
            drop(node);
            quorum.stop(old).await;
            quorum.start(old).await;
            replace(&mut quorum, 2).await;
            assert_voters(&quorum, &[0, 1, 0]).await;
        });
    }
}

#[test]
fn database_that_is_lost_during_its_replacement_is_replaced_too() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        lose_database(&mut quorum, 2).await;
        let node = leader(&quorum).await;
        timeout(Duration::from_secs(5), node.replace_member(NodeId(2))).await.unwrap_err();
        assert!(node.status().members.iter().any(|member| member.node_id == NodeId(2) && !member.voter));
        lose_database(&mut quorum, 2).await;
        replace(&mut quorum, 2).await;
        assert_voters(&quorum, &[0, 2, 0]).await;
    });
}

#[test]
fn previous_database_is_accepted_only_before_the_replacement() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        let previous = lose_database(&mut quorum, 2).await;
        quorum.stop(2).await;
        *quorum.database(2) = previous;
        quorum.start(2).await;
        assert_voters(&quorum, &[0, 0, 0]).await;

        let previous = lose_database(&mut quorum, 2).await;
        replace(&mut quorum, 2).await;
        quorum.stop(2).await;
        *quorum.database(2) = previous;
        quorum.start(2).await;
        let refused = within("a refusal", &mut quorum.nodes.get_mut(&2).unwrap().admitted).await.unwrap();
        assert!(matches!(refused, Err(AdmissionError::Replaced { .. })), "{refused:?}");

        // If it starts first, no node can warn it. It still must not complete a majority.
        for id in 1..=3 {
            quorum.stop(id).await;
        }
        quorum.start(2).await;
        within("the admission", &mut quorum.nodes.get_mut(&2).unwrap().admitted).await.unwrap().unwrap();
        quorum.start(1).await;
        for _ in 0..300 {
            sleep(Duration::from_millis(100)).await;
            assert!(quorum.nodes.values().all(|node| !node.consensus.leader().is_self));
        }
    });
}

/// Such a request comes from a node that has missed the replacement.
#[test]
fn replacement_does_not_vote_for_its_predecessor() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        lose_database(&mut quorum, 2).await;
        replace(&mut quorum, 2).await;
        let candidate = NodeIdentity::new(ClusterId("test".into()), RaftId(3), quorum.node(3).storage_id());
        let vote = WireVote { term: 100, node: RaftId(3), committed: false };
        let request = VoteRequest { vote, last_log_id: None, leadership_transfer: true };
        let refused = quorum.node(2).request_vote(&candidate.header_to(RaftId(2)), request).await;
        assert!(
            matches!(refused, Err(RpcRefusal::Misdirected(MisdirectedRequest::Node { .. }))),
            "{refused:?}"
        );
    });
}

#[test]
fn node_that_missed_a_replacement_follows_the_new_database() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(5)).await;
        quorum.stop(5).await;
        lose_database(&mut quorum, 2).await;
        replace(&mut quorum, 2).await;
        leader(&quorum).await.transfer_leader(Some(NodeId(2))).await.unwrap();
        quorum.start(5).await;
        assert_voters(&quorum, &[0, 1, 0, 0, 0]).await;
        assert_eq!(quorum.leader().await, 2);
    });
}

#[test]
fn replacement_needs_an_empty_node_and_a_majority() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        for id in (1..=3).map(NodeId) {
            let refused = leader(&quorum).await.replace_member(id).await;
            assert!(matches!(refused, Err(MembershipError::NothingToReplace(_))), "{refused:?}");
        }
        quorum.stop(2).await;
        quorum.leader().await;
        let refused = leader(&quorum).await.replace_member(NodeId(2)).await;
        assert!(matches!(refused, Err(MembershipError::Unreachable { .. })), "{refused:?}");

        quorum.start(2).await;
        lose_database(&mut quorum, 2).await;
        let remaining = leader(&quorum).await.node_id().0;
        let stopped = 4 - remaining;
        quorum.stop(stopped).await;
        let request = request_replacement(others(&quorum, 2), 2);
        timeout(Duration::from_secs(30), request).await.unwrap_err();
        assert!(!quorum.nodes[&2].admitted.is_finished());
        assert_eq!(quorum.node(remaining).inner.raft_id_of(NodeId(2)), RaftId(2), "nothing was proposed");

        quorum.start(stopped).await;
        replace(&mut quorum, 2).await;
        assert_voters(&quorum, &[0, 1, 0]).await;
    });
}

#[test]
fn nodes_that_lose_their_databases_one_by_one_form_no_new_cluster() {
    with_network(async |_| {
        let mut quorum = recorded_quorum(Quorum::new(3)).await;
        lose_database(&mut quorum, 1).await;
        lose_database(&mut quorum, 2).await;
        quorum.stop(3).await;
        *quorum.database(3) = MemoryDatabase::default();
        quorum.start(3).await;
        sleep(Duration::from_secs(30)).await;
        assert!(quorum.nodes.values().all(|node| !node.admitted.is_finished()));
    });
}

//! Nodes that return with an older copy of their database.

use super::harness::{Quorum, within};
use crate::raft::AdmissionError;

/// Starts a node that must be refused, and returns the evidence.
async fn refused(quorum: &mut Quorum, id: u64) -> String {
    quorum.start(id).await;
    let node = quorum.nodes.get_mut(&id).unwrap();
    match within("a refusal", &mut node.admitted).await.unwrap() {
        Err(AdmissionError::OlderCopy { evidence, .. }) => evidence,
        other => panic!("{other:?}"),
    }
}

/// A snapshot of a running virtual machine: the process was never restarted, so only the leader has
/// evidence.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_that_lacks_acknowledged_entries_is_refused() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(10).await;
    quorum.converged().await;
    let leader = quorum.leader().await;
    let restored = (1..=3).find(|id| *id != leader).unwrap();
    let copy = quorum.database(restored).copy();
    quorum.write_many(10).await;
    quorum.converged().await;
    quorum.stop(restored).await;
    *quorum.database(restored) = copy;
    let evidence = refused(&mut quorum, restored).await;
    assert!(evidence.contains("acknowledged entry"), "{evidence}");
    quorum.stop(restored).await;
    quorum.write_many(1).await;

    // Now no other node can provide the evidence.
    for id in (1..=3).filter(|id| *id != restored) {
        quorum.stop(id).await;
    }
    assert_eq!(refused(&mut quorum, restored).await, evidence);
}

/// A failover to an asynchronous standby.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_database_goes_back_stops_voting_and_the_others_continue() {
    let mut quorum = Quorum::started(3).await;
    let restored = quorum.leader().await;
    let copy = quorum.database(restored).copy();
    quorum.write_many(10).await;
    quorum.node(restored).inner.store.flush().await.unwrap();
    quorum.database(restored).restore(&copy);
    let is_lost = || quorum.node(restored).status().lost_databases.pop();
    assert_eq!(quorum.eventually("the refusal", is_lost).await.0, restored);

    let node = quorum.nodes.remove(&restored).unwrap();
    quorum.write_many(10).await;
    assert!(node.consensus.is_running() && node.consensus.status().last_log_index < quorum.converged().await);
    quorum.nodes.insert(restored, node);
    assert_ne!(quorum.leader().await, restored, "the node names its successor");
    assert_eq!(quorum.node(restored).status().role, crate::raft::Role::Follower);
    let read = quorum.node(restored).linearizable().await.unwrap_err().to_string();
    assert!(read.contains("has lost commits"), "{read}");
    quorum.stop(restored).await;
    assert!(refused(&mut quorum, restored).await.contains("this node had reached entry"));
}

/// The other nodes have also restarted, so only the log has evidence.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_from_before_the_last_start_is_refused() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(10).await;
    quorum.converged().await;
    quorum.stop(1).await;
    let copy = quorum.database(1).copy();
    quorum.start(1).await;
    quorum.write_many(10).await;
    let is_recorded = |quorum: &Quorum, starts| {
        let recorded = |id| {
            let applied = &quorum.node(id).inner.applied;
            applied.read(|applied| applied.membership.get_node(&crate::store::RaftId(1))?.starts)
        };
        [2, 3].map(recorded).iter().all(|recorded| *recorded >= Some(starts)).then_some(())
    };
    quorum.eventually("the second start recorded", || is_recorded(&quorum, 2)).await;
    for id in 1..=3 {
        quorum.stop(id).await;
    }
    for id in [2, 3] {
        quorum.start(id).await;
    }
    quorum.leader().await;
    quorum.eventually("the second start applied again", || is_recorded(&quorum, 2)).await;
    *quorum.database(1) = copy;
    let evidence = refused(&mut quorum, 1).await;
    assert!(evidence.contains("start 2"), "{evidence}");
}

/// A node that was killed, or that is far behind, still has its newest database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newest_database_is_always_accepted() {
    let mut quorum = Quorum::started(3).await;
    for round in 0..6 {
        let id = round % 3 + 1;
        quorum.write_many(20).await;
        quorum.stop(id).await;
        quorum.write_many(20).await;
        quorum.start(id).await;
        let node = quorum.nodes.get_mut(&id).unwrap();
        within("the admission", &mut node.admitted).await.unwrap().unwrap();
        quorum.converged().await;
    }
}

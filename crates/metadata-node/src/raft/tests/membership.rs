//! Adding and removing nodes, transferring leadership, and refusing nodes that must not
//! participate.

use std::collections::BTreeSet;

use common::NodeId;
use openraft::ChangeMembers;
use uuid::Uuid;

use super::harness::{Quorum, fresh_addresses, within};
use crate::{
    raft::{AdmissionError, MembershipError},
    store::{RaftId, memory::MemoryDatabase},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_cannot_return_under_its_id() {
    let mut quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    quorum.write_many(10).await;
    let url = fresh_addresses(1).into_values().next().unwrap();
    quorum.start_at(4, &url).await;
    let status =
        within("the change", quorum.node(leader).add_member(NodeId(4), url.clone(), true)).await.unwrap();
    assert!(status.members.iter().any(|member| member.node_id == NodeId(4) && member.voter));
    quorum.write_many(10).await;
    quorum.converged().await;

    let gone = (1..=3).find(|id| *id != leader).unwrap();
    within("the change", quorum.node(leader).remove_member(NodeId(gone))).await.unwrap();
    quorum.stop(gone).await;
    quorum.write_many(10).await;
    quorum.converged().await;
    let again = quorum.node(leader).add_member(NodeId(gone), url, true).await;
    assert!(matches!(again, Err(MembershipError::IdUsed(id)) if id.0 == gone), "{again:?}");

    // The node is also refused if its database is empty.
    *quorum.database(gone) = MemoryDatabase::default();
    quorum.start(gone).await;
    let node = quorum.nodes.get_mut(&gone).unwrap();
    let refused = within("a refusal", &mut node.admitted).await.unwrap();
    assert!(matches!(refused, Err(AdmissionError::Removed { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_change_waits_for_another_one() {
    let quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    quorum.write_many(10).await;
    let node = quorum.node(leader);
    let gone = (1..=3).find(|id| *id != leader).unwrap();
    // The leader does this while it records the databases of the members.
    let other_change = node.inner.membership_lock.lock().await;
    let mut removal = std::pin::pin!(node.remove_member(NodeId(gone)));
    assert!(futures_util::poll!(&mut removal).is_pending());
    drop(other_change);
    within("the change", removal).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_changes_can_be_repeated() {
    let mut quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    let url = fresh_addresses(1).into_values().next().unwrap();
    quorum.start_at(4, &url).await;
    let node = quorum.node(leader);
    for is_voter in [false, false, true, true] {
        let status = within("the change", node.add_member(NodeId(4), url.clone(), is_voter)).await.unwrap();
        assert!(status.members.iter().any(|member| member.node_id == NodeId(4) && member.voter == is_voter));
    }
    let demoted = node.add_member(NodeId(4), url, false).await;
    assert!(matches!(demoted, Err(MembershipError::AlreadyMember(NodeId(4)))), "{demoted:?}");
    for _ in 0..2 {
        within("the change", node.remove_member(NodeId(4))).await.unwrap();
    }
}

// With a second thread, Raft could answer the request during its first poll.
#[tokio::test]
async fn interrupted_removal_leaves_no_joint_membership() {
    for size in 2..=5 {
        interrupt_removal(size).await;
    }
}

async fn interrupt_removal(size: usize) {
    let quorum = Quorum::started(size as u64).await;
    let leader = quorum.leader().await;
    let node = quorum.node(leader);
    let members = || node.inner.applied.read(|applied| applied.membership.clone());
    // Recording a database is a membership change too.
    let is_recorded = || members().nodes().filter(|(_, member)| member.starts.is_some()).count() == size;
    quorum.eventually("all databases recorded", || is_recorded().then_some(())).await;
    let gone = RaftId((1..=3).find(|id| *id != leader).unwrap());
    {
        let _one_by_one = node.inner.membership_lock.lock().await;
        let change = ChangeMembers::RemoveVoters(BTreeSet::from([gone]));
        // The request proposes one entry, and is not polled again.
        let mut request = std::pin::pin!(node.inner.raft.change_membership(change, false));
        assert!(futures_util::poll!(&mut request).is_pending());
    }
    quorum.eventually("the removal", || members().get_node(&gone).is_none().then_some(())).await;
    assert_eq!(members().get_joint_config().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_leader_transfers_leadership() {
    let mut quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    within("the change", quorum.node(leader).remove_member(NodeId(leader))).await.unwrap();
    quorum.stop(leader).await;
    assert_ne!(quorum.leader().await, leader);
    quorum.write(Uuid::new_v4()).await.result.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_to_voters_only() {
    let quorum = Quorum::started(3).await;
    for _ in 0..5 {
        let leader = quorum.leader().await;
        quorum.write_many(20).await;
        let hint = within("the transfer", quorum.node(leader).transfer_leader(None)).await.unwrap();
        assert!(!hint.is(NodeId(leader)));
        quorum.write(Uuid::new_v4()).await.result.unwrap();
    }
    let leader = quorum.leader().await;
    let unknown = quorum.node(leader).transfer_leader(Some(NodeId(9))).await;
    assert!(matches!(unknown, Err(MembershipError::UnknownMember(NodeId(9)))));
    let other = (1..=3).find(|id| *id != leader).unwrap();
    let refused = quorum.node(other).transfer_leader(None).await;
    assert!(matches!(refused, Err(MembershipError::NotController(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_lost_its_disk_does_not_participate() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(10).await;
    let leader = quorum.leader().await;
    let recorded = |quorum: &Quorum| {
        let all = |id| {
            quorum.node(id).inner.applied.read(|applied| {
                applied.membership.nodes().count() == 3
                    && applied.membership.nodes().all(|(_, member)| member.storage_id.is_some())
            })
        };
        (1..=3).all(all).then_some(())
    };
    quorum.eventually("all databases recorded", || recorded(&quorum)).await;
    let wiped = (1..=3).find(|id| *id != leader).unwrap();
    quorum.stop(wiped).await;
    *quorum.database(wiped) = MemoryDatabase::default();
    quorum.start(wiped).await;
    quorum.eventually("the loss", || quorum.node(wiped).status().problem).await;
    quorum.node(leader).propose(super::harness::proposal(Uuid::new_v4())).await.unwrap();
    assert_eq!(quorum.node(wiped).status().last_log_index, 0, "it acknowledged nothing");
    let added =
        quorum.node(leader).add_member(NodeId(wiped), quorum.founders[&NodeId(wiped)].clone(), true).await;
    assert!(matches!(added, Err(MembershipError::Unusable { .. })), "{added:?}");
    let intact = NodeId((1..=3).find(|id| ![leader, wiped].contains(id)).unwrap());
    let refused = quorum.node(leader).remove_member(intact).await.unwrap_err();
    assert!(refused.to_string().contains("would leave no majority"), "{refused}");
    quorum.stop(wiped).await;
    let refused = quorum.node(leader).remove_member(intact).await.unwrap_err();
    assert!(refused.to_string().contains("would leave no majority"), "{refused}");
    quorum.write(Uuid::new_v4()).await.result.unwrap();
}

/// The nodes restart with the same databases on other ports.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_works_after_a_move_to_other_addresses() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(10).await;
    quorum.converged().await;
    for id in 1..=3 {
        quorum.stop(id).await;
    }
    quorum.founders = fresh_addresses(3);
    for id in 1..=3 {
        quorum.start(id).await;
    }
    let leader = quorum.leader().await;
    quorum.write(Uuid::new_v4()).await.result.unwrap();
    let recorded = || {
        let members = quorum.node(leader).status().members;
        members.iter().all(|member| quorum.founders[&member.node_id] == member.url).then_some(())
    };
    quorum.eventually("the new addresses recorded", recorded).await;
    quorum.converged().await;
}

//! A new quorum after most nodes have lost their databases.

use common::{ClusterId, NodeId, Revision};
use metadata_core::kv::{JsonText, Key, KvBatch, KvCommand, KvOperation, KvProposal};
use tokio::sync::oneshot;
use uuid::Uuid;

use super::harness::{Quorum, fresh_addresses};
use crate::raft::{
    KvWrite, RpcRefusal,
    identity::NodeIdentity,
    recovery::{self, RecoveryError},
    types::RaftId,
    wire::MemberStatus,
};

fn put(key: &str, value: &str) -> KvProposal {
    let key = Key::new(key).unwrap();
    let value = JsonText::new(value).unwrap();
    let put = KvOperation::Put { key, value, session: None, ttl_ms: None };
    let batch = KvBatch { operations: vec![put], ..KvBatch::default() };
    let kv = KvCommand::Batch(batch);
    KvProposal {
        time_ms: 0,
        author: "test".to_owned(),
        principal: None,
        sender: None,
        request_id: None,
        is_final: false,
        kv,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_database_is_enough_for_a_new_quorum() {
    let cluster_id = ClusterId("test".into());
    let mut quorum = Quorum::with_files(3);
    for id in 1..=3 {
        quorum.start(id).await;
    }
    quorum.write_many(20).await;
    let leader = quorum.leader().await;
    let (sender, result) = oneshot::channel();
    let write = KvWrite { proposal: put("app/db", "1"), result: sender };
    quorum.node(leader).propose_kv(vec![write]).await;
    result.await.unwrap().unwrap();
    quorum.converged().await;
    for id in 1..=3 {
        quorum.stop(id).await;
    }
    let [old, new] = [2, 4].map(|id| format!("sqlite:{}", quorum.file(id).display()));
    let stored = recovery::read(old, cluster_id.clone(), NodeId(2)).await.unwrap();
    assert_eq!((stored.state.broker_count(), stored.last_node), (20, Some(NodeId(3))));

    let urls: Vec<String> = fresh_addresses(2).into_values().collect();
    let seen = stored.state.version();
    let state = stored.state.recover(seen, 5_000, &[]).unwrap().state;
    let create = || {
        let state = state.clone();
        let keys = stored.keys.clone();
        recovery::create(new.clone(), NodeId(4), urls[0].clone(), state, keys, stored.term)
    };
    create().await.unwrap();
    assert!(matches!(create().await, Err(RecoveryError::NotEmpty(NodeId(4)))));

    quorum.founders = [(NodeId(4), urls[0].clone()), (NodeId(5), urls[1].clone())].into();
    quorum.start(4).await;
    let written = quorum.write(Uuid::new_v4()).await;
    assert!(written.version > seen, "brokers ignore lower versions");
    quorum.start(5).await;
    quorum.node(4).add_member(NodeId(5), urls[1].clone(), true).await.unwrap();
    quorum.converged().await;
    assert_eq!(quorum.node(5).read(metadata_core::State::broker_count), 21);
    assert!(quorum.node(5).read_keys(|kv, _| kv.get("app/db").is_some()), "keys are recovered");
    let Revision(watched) = stored.keys.revision();
    for (id, since) in [4, 5].into_iter().flat_map(|id| [0, 1_000_000].map(|lost| (id, watched + lost))) {
        let recent = quorum
            .node(id)
            .read_keys(|kv, history| history.since(Revision(since), kv.revision(), "", usize::MAX));
        assert_eq!(recent, None, "a client that has seen revision {since} reads all keys again");
    }

    let replaced = NodeIdentity::new(cluster_id.clone(), RaftId(2).successor(), Uuid::nil());
    let refused = quorum.node(4).read_index(&replaced.header_to(RaftId(4))).await;
    assert!(matches!(refused, Err(RpcRefusal::Removed(_))), "{refused:?}");

    let previous = NodeIdentity::new(cluster_id, RaftId(2), Uuid::nil()).header_to(RaftId(4));
    let hello = quorum.node(4).hello(&previous).unwrap();
    assert!(matches!(hello.committed, MemberStatus::Removed), "the previous quorum cannot join");
}

//! Nodes that crash while they write. Their databases lose what was not committed.

use std::{sync::Arc, time::Duration};

use common::{ClusterId, NodeId};
use futures_util::future::join_all;
use metadata_core::State;
use uuid::Uuid;

use super::harness::{Quorum, broker_id, proposal, within};
use crate::{
    raft::Consensus,
    store::{EntryKind, LogPosition, LogRow, StoreConfig, WriteOp},
};

/// Writes until the first error. Returns the ids of the acknowledged requests.
async fn write_until_refused(node: &Consensus) -> Vec<Uuid> {
    let mut acknowledged = Vec::new();
    loop {
        let id = Uuid::new_v4();
        match node.propose(proposal(id)).await {
            Ok(_) => acknowledged.push(id),
            Err(_) => return acknowledged,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashed_leaders_lose_no_acknowledged_write() {
    let mut quorum = Quorum::started(3).await;
    for id in 1..=3 {
        // A transaction is in progress most of the time.
        quorum.database(id).set_commit_time(Duration::from_millis(2));
    }
    let mut acknowledged = Vec::new();
    for _ in 0..5 {
        let leader = quorum.leader().await;
        let database = quorum.database(leader).clone();
        let node = quorum.node(leader);
        let written = node.read(State::broker_count);
        let crash = async {
            let is_writing = || node.read(State::broker_count) >= written + 20 || !node.leader().is_self;
            quorum.eventually("some writes", || is_writing().then_some(())).await;
            database.crash();
        };
        let writes = join_all((0..8).map(|_| write_until_refused(node)));
        let (writes, ()) = within("the crash", async { tokio::join!(writes, crash) }).await;
        acknowledged.extend(writes.into_iter().flatten());
        quorum.stop(leader).await;
        quorum.start(leader).await;
        quorum.converged().await;
        for id in 1..=3 {
            let is_lost = |state: &State, id: &&Uuid| state.broker(broker_id(**id)).is_none();
            let lost =
                quorum.node(id).read(|state| acknowledged.iter().filter(|id| is_lost(state, id)).count());
            assert_eq!(lost, 0, "node {id} has lost acknowledged writes");
        }
    }
    assert!(acknowledged.len() >= 50, "only {} writes were acknowledged", acknowledged.len());
}

/// Appends entries to the log of a stopped leader, as if it had not replicated them. Returns the
/// last index.
async fn append_unreplicated(quorum: &mut Quorum, id: u64, count: u64) -> u64 {
    let config = StoreConfig::new("memory", ClusterId("test".into()), NodeId(id));
    let (store, writer, opened) = quorum.database(id).open(config, Arc::new(())).await.unwrap();
    let last = opened.last_log.unwrap();
    let row = |n: u64| LogRow {
        position: LogPosition { term: last.term, index: last.index + n },
        kind: EntryKind::Blank,
        payload: None,
    };
    let rows: Vec<LogRow> = (1..=count).map(row).collect();
    let append = async {
        store.execute(|done| WriteOp::Append(rows, done)).await.unwrap();
        store.close().await.unwrap();
    };
    let (written, ()) = tokio::join!(Box::pin(writer.run()), append);
    written.unwrap();
    last.index + count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_truncated_log_recovers_in_an_idle_cluster() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(5).await;
    quorum.converged().await;
    let old = quorum.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != old).collect();
    for id in others.iter().copied().chain([old]) {
        quorum.stop(id).await;
    }
    let old_end = append_unreplicated(&mut quorum, old, 200).await;
    for id in others {
        quorum.start(id).await;
    }
    quorum.leader().await;
    quorum.start(old).await;
    quorum.eventually("recovery", || quorum.node(old).is_recovered().then_some(())).await;
    assert_eq!(quorum.node(old).read(State::broker_count), 5);
    assert!(quorum.node(old).status().last_applied < old_end, "the new log is shorter than the old one");
}

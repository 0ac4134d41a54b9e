//! A restarted leader must not continue to lead in its old term. Followers persist and commit
//! entries that the leader itself has not flushed. After a crash, the leader may lack these entries
//! and would reuse their log ids for others: the logs would diverge, and acknowledged writes would
//! be lost.

use super::support::{Quorum, Workload};

/// Enough for several kills during commits. `DMQ_LEADER_KILLS` sets a higher number.
const KILLS: u32 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_is_killed_and_restarted_under_load_loses_nothing() {
    let kills = std::env::var("DMQ_LEADER_KILLS").ok().and_then(|count| count.parse().ok()).unwrap_or(KILLS);
    let mut quorum = Quorum::start(3).await.with_broker().await;
    let workload = Workload::start(&quorum, 32);
    for _ in 0..kills {
        workload.progress(200).await;
        let leader = quorum.leader().await;
        quorum.kill(leader.id.0).await;
        quorum.start_node(leader.id.0).await;
        let next = quorum.leader().await;
        assert!(
            next.term > leader.term,
            "node {} still leads in term {} without an election",
            next.id,
            next.term
        );
    }
    workload.progress(100).await;
    workload.stop().await;
    quorum.check(&workload).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_that_is_killed_under_load_loses_nothing() {
    let mut quorum = Quorum::start(3).await.with_broker().await;
    let workload = Workload::start(&quorum, 32);
    for _ in 0..2 {
        workload.progress(200).await;
        for id in 1..=3 {
            quorum.kill(id).await;
        }
        for id in 1..=3 {
            quorum.start_node(id).await;
        }
    }
    workload.progress(100).await;
    workload.stop().await;
    quorum.check(&workload).await;
}

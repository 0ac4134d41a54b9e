//! Snapshots, and nodes that are too far behind to catch up from the log.

use super::harness::Quorum;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_is_far_behind_receives_a_snapshot() {
    let mut quorum = Quorum::new(3);
    quorum.timings.snapshot_entries = 200;
    quorum.timings.kept_entries = 20;
    for id in 1..=3 {
        quorum.start(id).await;
    }
    let leader = quorum.leader().await;
    let away = (1..=3).find(|id| *id != leader).unwrap();
    quorum.stop(away).await;
    quorum.write_many(1000).await;
    // The node would need a second snapshot if the leader purged more entries after the first one.
    let purged = || {
        let status = quorum.node(leader).status();
        let is_last_snapshot = status.snapshot_index + 200 > status.last_log_index;
        (is_last_snapshot && status.purged_index > 300).then_some(())
    };
    quorum.eventually("the log to be purged", purged).await;
    quorum.start(away).await;
    quorum.converged().await;
    assert_eq!(quorum.node(away).raft_metrics().snapshots_installed.get(), 1);
    assert_eq!(quorum.node(away).read(metadata_core::State::broker_count), 1000);
    quorum.node(away).read(|state| state.check_invariants()).unwrap();

    // The installed snapshot is durable, so the restarted node does not request it again.
    quorum.stop(away).await;
    quorum.start(away).await;
    assert!(quorum.node(away).read(metadata_core::State::broker_count) >= 200);
    quorum.converged().await;
    assert_eq!(quorum.node(away).raft_metrics().snapshots_installed.get(), 0);
}

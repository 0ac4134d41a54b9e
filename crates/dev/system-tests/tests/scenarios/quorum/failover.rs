//! The end of the leader's process. `dmq drill run kill-controller` measures the outage.

use super::support::{Quorum, create_topic};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_leader_is_replaced_before_its_lease_ends() {
    let mut quorum = Quorum::start(3).await.with_broker().await;
    for round in 0..5 {
        quorum.converged().await;
        let leader = quorum.leader().await;
        quorum.process(leader.id.0).signal(nix::sys::signal::Signal::SIGKILL).unwrap();
        create_topic(&quorum.client, &format!("f-{round}")).await.unwrap();
        quorum.process(leader.id.0).wait_for_exit().await.unwrap();
        quorum.start_node(leader.id.0).await;
    }
    let early = (1..=3).any(|id| quorum.logged(id).contains("raft.early_election"));
    assert!(early, "no node has detected the end of the leader's process");
}

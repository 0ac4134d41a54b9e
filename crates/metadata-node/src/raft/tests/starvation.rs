//! Quorums that are much slower than their election timeout of 200 to 300 ms, on a paused clock.

use std::time::Duration;

use testkit::{LinkFault, Network, with_network};
use tokio::time::{Instant, advance, sleep, timeout};
use uuid::Uuid;

use super::harness::{Quorum, proposal};

/// A round trip takes 800 ms.
const SLOW_LATENCY: Duration = Duration::from_millis(400);

/// The time that a quorum gets to adapt to a delay.
const ADAPTATION: Duration = Duration::from_secs(15);

/// The lease, the longest election timeout and the round trips of an election.
const FAILOVER_MAX: Duration = Duration::from_millis(650);

/// Fails unless all nodes know the same leader at all times for a minute, and all writes succeed.
/// The second half has no writes, so the quorum must also stay slow on heartbeats alone.
async fn assert_stable(quorum: &Quorum) {
    let leader = quorum.leader().await;
    let term = quorum.node(leader).leader().term;
    let watch = async {
        for _ in 0..6_000 {
            for (id, node) in &quorum.nodes {
                let hint = node.consensus.leader();
                let known = hint.leader.as_ref().map(|leader| leader.id.0);
                assert_eq!((known, hint.term), (Some(leader), term), "the leader at node {id}");
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    let work = async {
        let end = Instant::now() + Duration::from_secs(30);
        while Instant::now() < end {
            quorum.node(leader).propose(proposal(Uuid::new_v4())).await.unwrap();
            quorum.node(leader).linearizable().await.unwrap();
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::join!(watch, work);
}

#[track_caller]
fn assert_timeout(quorum: &Quorum, expected_ms: u64) {
    for (id, node) in &quorum.nodes {
        assert_eq!(node.consensus.election_timeout(), Duration::from_millis(expected_ms), "node {id}");
    }
}

fn separate(quorum: &Quorum, network: &Network, one: u64, other: u64) {
    network.set_fault(one, quorum.port(other), LinkFault::Silence);
    network.set_fault(other, quorum.port(one), LinkFault::Silence);
}

/// Waits until a node other than `old` is the established leader.
async fn successor(quorum: &Quorum, old: u64) {
    let leads = |id: &u64| *id != old && quorum.node(*id).leader().is_self;
    quorum.eventually("another leader", || quorum.nodes.keys().copied().find(leads)).await;
}

/// Cuts off one leader after the other. Returns the median time until another node leads, because
/// a few elections split the vote.
async fn median_failover(quorum: &Quorum, network: &Network) -> Duration {
    let mut times = Vec::new();
    for _ in 0..11 {
        quorum.write(Uuid::new_v4()).await;
        let old = quorum.leader().await;
        for other in quorum.nodes.keys() {
            separate(quorum, network, old, *other);
        }
        let cut = Instant::now();
        let failover = async {
            successor(quorum, old).await;
            times.push(cut.elapsed());
        };
        let (refused, ()) = tokio::join!(quorum.node(old).propose(proposal(Uuid::new_v4())), failover);
        refused.unwrap_err();
        assert_eq!(cut.elapsed(), Duration::from_secs(2), "the time until the write fails");
        network.heal();
    }
    times.sort();
    times[times.len() / 2]
}

#[test]
fn quorum_with_a_slow_network_has_a_stable_leader() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        quorum.leader().await;
        network.set_latency(SLOW_LATENCY);
        sleep(ADAPTATION).await;
        assert_stable(&quorum).await;
    });
}

#[test]
fn quorum_is_formed_on_a_slow_network() {
    with_network(async |network| {
        network.set_latency(SLOW_LATENCY);
        let quorum = Quorum::started(3).await;
        sleep(2 * ADAPTATION).await;
        assert_stable(&quorum).await;
    });
}

#[test]
fn quorum_with_slow_databases_keeps_its_leader() {
    with_network(async |_| {
        let mut quorum = Quorum::started(3).await;
        let leader = quorum.leader().await;
        let before = quorum.node(leader).leader();
        for id in 1..=3 {
            quorum.database(id).set_commit_time(Duration::from_millis(700));
        }
        quorum.write_many(3).await;
        quorum.write_many(3).await;
        assert_eq!(quorum.node(quorum.leader().await).leader(), before);
        assert_stable(&quorum).await;
    });
}

#[test]
fn quorum_with_slow_databases_replaces_a_crashed_leader() {
    with_network(async |network| {
        let mut quorum = Quorum::started(3).await;
        let leader = quorum.leader().await;
        quorum.converged().await;
        for id in (1..=3).filter(|id| *id != leader) {
            quorum.database(id).set_commit_time(Duration::from_millis(700));
        }
        network.close_port(quorum.port(leader));
        quorum.stop(leader).await;
        quorum.write(Uuid::new_v4()).await;
        assert_stable(&quorum).await;
    });
}

#[test]
fn quorum_that_runs_a_twentieth_of_the_time_keeps_its_leader() {
    with_network(async |_| {
        let quorum = Quorum::started(3).await;
        let before = quorum.node(quorum.leader().await).leader();
        let stalls = async {
            loop {
                advance(Duration::from_millis(950)).await;
                sleep(Duration::from_millis(50)).await;
            }
        };
        let check = async {
            sleep(Duration::from_secs(3)).await;
            assert_eq!(quorum.node(quorum.leader().await).leader(), before);
            assert_stable(&quorum).await;
        };
        tokio::select! { () = stalls => {}, () = check => {} }
    });
}

#[test]
fn long_stall_of_all_nodes_causes_no_election() {
    with_network(async |_| {
        let quorum = Quorum::started(3).await;
        let leader = quorum.leader().await;
        let before = quorum.node(leader).leader();
        advance(Duration::from_secs(60)).await;
        assert!(!quorum.node(leader).leader().is_self, "another node could have been elected");
        quorum.write(Uuid::new_v4()).await;
        assert_eq!(quorum.node(quorum.leader().await).leader(), before);
    });
}

#[test]
fn failover_stays_fast_if_a_healthy_quorum_loses_its_leader_repeatedly() {
    for size in [3, 5] {
        with_network(async |network| {
            let quorum = Quorum::started(size).await;
            let failover = median_failover(&quorum, &network).await;
            assert!(failover <= FAILOVER_MAX, "{failover:?} with {size} nodes");
        });
    }
}

#[test]
fn failover_is_fast_again_after_the_delays_have_ended() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        quorum.leader().await;
        network.set_latency(SLOW_LATENCY);
        sleep(ADAPTATION).await;
        quorum.write(Uuid::new_v4()).await;
        network.set_latency(Network::LATENCY);
        sleep(Duration::from_secs(12)).await;
        let failover = median_failover(&quorum, &network).await;
        assert!(failover <= FAILOVER_MAX, "{failover:?}");
    });
}

#[test]
fn election_timer_follows_a_factor_that_falls() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        for _ in 0..5 {
            network.set_latency(SLOW_LATENCY);
            sleep(ADAPTATION).await;
            let old = quorum.leader().await;
            network.set_latency(Network::LATENCY);
            let is_fast = || (1..=3).all(|id| quorum.node(id).inner.timers.factor() == 1);
            quorum.eventually("the configured timeouts", || is_fast().then_some(())).await;
            for other in 1..=3 {
                separate(&quorum, &network, old, other);
            }
            // This leaves time for split votes.
            timeout(2 * FAILOVER_MAX, successor(&quorum, old)).await.unwrap();
            network.heal();
        }
    });
}

#[test]
fn restarted_quorum_does_not_wait_for_the_lease_of_its_last_leader() {
    for (size, median_max_ms) in [(1, 50), (3, 350)] {
        with_network(async |_| {
            let mut quorum = Quorum::started(size).await;
            let mut times = Vec::new();
            for _ in 0..11 {
                quorum.write(Uuid::new_v4()).await;
                quorum.converged().await;
                for id in 1..=size {
                    quorum.node(id).shutdown().await;
                }
                for id in 1..=size {
                    quorum.stop(id).await;
                }
                for id in 1..=size {
                    quorum.start(id).await;
                }
                let started = Instant::now();
                quorum.leader().await;
                times.push(started.elapsed());
            }
            times.sort();
            assert!(times[5] <= Duration::from_millis(median_max_ms), "{times:?} with {size} nodes");
        });
    }
}

#[test]
fn all_nodes_report_the_timeout_that_a_majority_needs() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        quorum.leader().await;
        for (latency_ms, timeout_ms) in [(40, 300), (60, 600), (400, 4_800), (130, 1_200), (1, 300)] {
            network.set_latency(Duration::from_millis(latency_ms));
            sleep(2 * ADAPTATION).await;
            assert_timeout(&quorum, timeout_ms);
        }
    });
}

#[test]
fn slow_minority_does_not_raise_the_timeout() {
    with_network(async |_| {
        let mut quorum = Quorum::started(5).await;
        let leader = quorum.leader().await;
        let before = quorum.node(leader).leader();
        for id in (1..=5).filter(|id| *id != leader).take(2) {
            quorum.database(id).set_commit_time(Duration::from_millis(700));
        }
        for pause_ms in 0..150 {
            quorum.write(Uuid::new_v4()).await;
            sleep(Duration::from_millis(pause_ms)).await;
            assert_timeout(&quorum, 300);
        }
        assert_eq!(quorum.node(leader).leader(), before);
    });
}

#[test]
fn outage_of_a_majority_does_not_raise_the_timeout() {
    with_network(async |_| {
        let mut quorum = Quorum::started(3).await;
        for _ in 0..5 {
            let leader = quorum.leader().await;
            quorum.converged().await;
            let followers = (1..=3).filter(|id| *id != leader);
            for id in followers.clone() {
                quorum.stop(id).await;
            }
            sleep(Duration::from_millis(3_300)).await;
            for id in followers {
                quorum.start(id).await;
            }
            quorum.write(Uuid::new_v4()).await;
            assert_timeout(&quorum, 300);
        }
    });
}

#[test]
fn responses_that_a_partition_has_held_back_do_not_raise_the_timeout() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        for partition_ms in (5_000..7_000).step_by(300) {
            quorum.converged().await;
            for (one, other) in [(1, 2), (1, 3), (2, 3)] {
                separate(&quorum, &network, one, other);
            }
            sleep(Duration::from_millis(partition_ms)).await;
            network.heal();
            quorum.write(Uuid::new_v4()).await;
            assert_timeout(&quorum, 300);
        }
    });
}

#[test]
fn crashed_leader_of_a_slow_quorum_is_replaced_before_its_lease_ends() {
    with_network(async |network| {
        let mut quorum = Quorum::started(3).await;
        quorum.leader().await;
        network.set_latency(SLOW_LATENCY / 2);
        sleep(ADAPTATION).await;
        let old = quorum.leader().await;
        network.close_port(quorum.port(old));
        quorum.stop(old).await;
        // With round trips of 400 ms, the lease and the election timeout last at least 4 s.
        timeout(Duration::from_millis(3_500), successor(&quorum, old)).await.unwrap();
    });
}

/// The follower refuses to vote as long as it receives heartbeats (openraft #2080).
#[test]
fn leader_without_a_majority_releases_its_last_follower() {
    with_network(async |network| {
        let mut quorum = Quorum::started(5).await;
        let old = quorum.leader().await;
        quorum.converged().await;
        let others: Vec<u64> = (1..=5).filter(|id| *id != old).collect();
        quorum.stop(others[0]).await;
        separate(&quorum, &network, old, others[1]);
        separate(&quorum, &network, old, others[2]);
        let read = async {
            // Each read would also send a heartbeat.
            loop {
                let _ = timeout(Duration::from_millis(50), quorum.node(old).local_read_index()).await;
                sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! { () = read => {}, () = successor(&quorum, old) => {} }
    });
}

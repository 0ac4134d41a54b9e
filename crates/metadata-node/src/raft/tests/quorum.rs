//! Elections, writes, reads and failover.

use std::time::Duration;

use common::{ClusterId, TopicId, TopicName};
use metadata_core::{Command, Proposal, State};
use testkit::{Fault, FaultProxy};
use testkit::{LinkFault, with_network};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::harness::{Quorum, proposal, within};
use crate::raft::{ProposeError, ReadError, config::Timings, identity::NodeIdentity};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorums_of_1_3_5_and_7_elect_one_leader_and_agree() {
    for size in [1, 3, 5, 7] {
        let quorum = Quorum::started(size).await;
        quorum.leader().await;
        for _ in 0..10 {
            quorum.write(Uuid::new_v4()).await.result.unwrap();
        }
        quorum.converged().await;
        // On a busy machine, a leader can step down at any time.
        let has_one_leader = || {
            let leaders = quorum.nodes.values().filter(|node| node.consensus.leader().is_self);
            (leaders.count() == 1).then_some(())
        };
        quorum.eventually("one node leads", has_one_leader).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_names_the_leader_and_serves_linearizable_reads() {
    let quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let refused = quorum.node(follower).propose(proposal(Uuid::new_v4())).await;
    match refused {
        Err(ProposeError::NotController(hint)) => {
            let named = hint.leader.unwrap();
            assert_eq!(named.id.0, leader);
            assert_eq!(*named.url, quorum.founders[&named.id]);
        }
        other => panic!("{other:?}"),
    }
    for _ in 0..20 {
        let written = quorum.write(Uuid::new_v4()).await.version;
        quorum.node(follower).linearizable().await.unwrap();
        assert!(quorum.node(follower).read(metadata_core::State::version) >= written);
        quorum.node(leader).linearizable().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_request_id_is_applied_once() {
    let quorum = Quorum::started(3).await;
    let id = Uuid::new_v4();
    let first = quorum.write(id).await;
    let second = quorum.write(id).await;
    assert_eq!(first.result, second.result);
    assert_eq!(quorum.node(quorum.leader().await).read(metadata_core::State::broker_count), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_has_all_acknowledged_writes_and_a_higher_term() {
    let mut quorum = Quorum::started(3).await;
    let mut acknowledged = 0;
    for _ in 0..3 {
        let leader = quorum.leader().await;
        let term = quorum.node(leader).leader().term;
        quorum.write_many(20).await;
        acknowledged += 20;
        quorum.stop(leader).await;
        let next = quorum.leader().await;
        assert_ne!(next, leader);
        assert!(quorum.node(next).leader().term > term);
        let known = quorum.node(next).read(metadata_core::State::broker_count);
        assert_eq!(known, acknowledged);
        quorum.start(leader).await;
        quorum.converged().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_only_plain_reads_succeed() {
    let mut quorum = Quorum::started(3).await;
    let leader = quorum.leader().await;
    quorum.write_many(5).await;
    quorum.converged().await;
    for id in (1..=3).filter(|id| *id != leader) {
        quorum.stop(id).await;
    }
    let write = within("an answer", quorum.node(leader).propose(proposal(Uuid::new_v4()))).await;
    assert!(
        matches!(write, Err(ProposeError::NotController(_) | ProposeError::OutcomeUnknown { .. })),
        "{write:?}"
    );
    let read = within("an answer", quorum.node(leader).linearizable()).await;
    assert!(matches!(read, Err(ReadError::NotCurrent { .. })), "{read:?}");
    assert_eq!(quorum.node(leader).read(metadata_core::State::broker_count), 5);
    quorum.eventually("the leader to notice", || (!quorum.node(leader).leader().is_self).then_some(())).await;

    quorum.start((1..=3).find(|id| *id != leader).unwrap()).await;
    quorum.write(Uuid::new_v4()).await.result.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_quorum_serves_reads_only_after_recovery() {
    let mut quorum = Quorum::started(3).await;
    quorum.write_many(100).await;
    let before = quorum.converged().await;
    for id in 1..=3 {
        quorum.stop(id).await;
    }
    quorum.start(1).await;
    assert!(!quorum.node(1).is_recovered(), "one of three nodes cannot know the committed index");
    quorum.start(2).await;
    quorum.start(3).await;
    quorum.leader().await;
    let recovered = || (1..=3).all(|id| quorum.node(id).is_recovered()).then_some(());
    quorum.eventually("recovery", recovered).await;
    for id in 1..=3 {
        assert_eq!(quorum.node(id).read(metadata_core::State::broker_count), 100);
        assert!(quorum.node(id).status().last_applied >= before);
    }
}

/// The test has one thread, so the Raft core runs only if the start of the node waits for it.
#[tokio::test]
async fn restarted_node_never_reports_an_empty_log() {
    let mut quorum = Quorum::started(1).await;
    quorum.write_many(5).await;
    quorum.stop(1).await;
    quorum.start(1).await;
    let header = NodeIdentity::new(ClusterId("test".into()), crate::store::RaftId(2), Uuid::nil())
        .header_to(crate::store::RaftId(1));
    let hello = quorum.node(1).hello(&header).unwrap();
    assert!(hello.initialized && !hello.forming, "another node could form a new cluster");
    let status = quorum.node(1).status();
    assert!(status.last_log_index >= 5 && status.members.len() == 1, "{status:?}");
}

/// A leader whose port refuses connections is replaced long before its lease ends.
#[test]
fn leader_that_is_gone_is_replaced_before_its_lease_ends() {
    with_network(async |network| {
        let mut quorum = Quorum::started(3).await;
        let leader = quorum.leader().await;
        quorum.write_many(10).await;
        quorum.converged().await;
        let stopped = Instant::now();
        network.close_port(quorum.port(leader));
        quorum.stop(leader).await;
        quorum.write(Uuid::new_v4()).await.result.unwrap();
        // The lease alone would take 300 ms.
        assert!(stopped.elapsed() <= Duration::from_millis(50), "{:?}", stopped.elapsed());
        let early: u64 =
            quorum.nodes.values().map(|node| node.consensus.raft_metrics().early_elections.get()).sum();
        assert!(early >= 1);
    });
}

/// Without its Raft core, a node must not continue to respond to HTTP requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_ends_when_its_raft_core_stops() {
    let quorum = Quorum::started(1).await;
    quorum.leader().await;
    let node = &quorum.nodes[&1];
    node.consensus.inner.raft.shutdown().await.unwrap();
    let reason = within("the end", node.tasks.shutdown().requested()).await;
    assert!(reason.is_failure(), "{reason}");
    assert!(reason.to_string().contains("the Raft core has stopped"), "{reason}");
    assert!(!node.consensus.is_running());
    let refused = node.consensus.propose(proposal(Uuid::new_v4())).await;
    assert!(
        matches!(refused, Err(ProposeError::ShuttingDown | ProposeError::OutcomeUnknown { .. })),
        "{refused:?}"
    );
}

/// Starts all founders. Returns the proxy in front of each one, in the order of their ids.
async fn start_behind_proxies(quorum: &mut Quorum) -> Vec<FaultProxy> {
    let direct_urls: Vec<String> = quorum.founders.values().cloned().collect();
    let mut proxies = Vec::new();
    for (url, front) in direct_urls.iter().zip(quorum.founders.values_mut()) {
        let target = url.strip_prefix("http://").unwrap().parse().unwrap();
        let proxy = FaultProxy::start(target).await.unwrap();
        *front = format!("http://{}", proxy.address());
        proxies.push(proxy);
    }
    for (id, url) in (1..).zip(&direct_urls) {
        quorum.start_at(id, url).await;
    }
    proxies
}

#[test]
fn linearizable_read_survives_a_failed_request_to_the_leader() {
    with_network(async |network| {
        let quorum = Quorum::started(3).await;
        let leader = quorum.leader().await;
        let follower = leader % 3 + 1;
        network.set_fault(follower, quorum.port(leader), LinkFault::Reset);
        let mut read = Box::pin(quorum.node(follower).linearizable());
        assert!(timeout(Duration::from_millis(200), &mut read).await.is_err(), "the leader is unreachable");
        network.heal();
        within("the read", read).await.unwrap();
    });
}

/// A broken connection proves nothing: the leader still responds, so it is not replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broken_watch_does_not_cause_an_election() {
    let mut quorum = Quorum::new(3);
    quorum.timings = Timings::new(500, (3000, 4000));
    let proxies = start_behind_proxies(&mut quorum).await;
    let leader = quorum.leader().await;
    quorum.converged().await;
    let term = quorum.node(leader).leader().term;
    for _ in 0..5 {
        // The proxy treats the watches as clients. It does not affect the RPCs between nodes.
        for proxy in &proxies {
            proxy.set_clients(Fault::Reset);
        }
        quorum.write_many(20).await;
        for proxy in &proxies {
            proxy.set_clients(Fault::None);
        }
        quorum.write_many(20).await;
    }
    assert_eq!(quorum.node(quorum.leader().await).leader().term, term);
    for node in quorum.nodes.values() {
        assert_eq!(node.consensus.raft_metrics().early_elections.get(), 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_of_many_partitions_reaches_the_state_and_the_deltas() {
    let quorum = Quorum::started(1).await;
    quorum.write(Uuid::new_v4()).await.result.unwrap();
    let node = quorum.node(1);
    let propose = |command| node.propose(Proposal { command, ..proposal(Uuid::new_v4()) });
    let create = Command::CreateTopic {
        topic_name: TopicName::new("wide").unwrap(),
        topic_id: TopicId(Uuid::new_v4()),
        num_partitions: 2_000,
        replication_factor: 1,
        configs: [].into(),
        assignments: None,
        placement_seed: 0,
        internal: false,
    };
    let created = propose(create).await.unwrap().version;
    let brokers = node.read(|state| state.brokers().map(|it| (it.broker_id, it.broker_epoch)).collect());
    propose(Command::FenceBrokers { brokers }).await.unwrap().result.unwrap();
    assert_eq!(node.read(State::offline_partitions), 2_000);
    assert_eq!(node.deltas_since(created).unwrap().len(), 2);
}

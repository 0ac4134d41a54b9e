//! Planned restarts of brokers: the controller grants their shutdowns, and they become ready when
//! they are in sync.

use std::time::Duration;

use broker::Settings;
use common::BrokerId;
use futures_util::future::{join_all, select_all};
use http_api::{
    Check,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use metadata_client::api;
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, scenario_with_nodes, sleep_ms};

use crate::support::{
    BrokerFixture,
    metadata::{PUSH_MS, create_topic, delete_topic, set_demotion, wait_until_offline},
};

const BROKERS: [u16; 3] = [101, 102, 103];

const WAIT_MS: u64 = 40_000;

/// The time for a shutdown that does not wait: a heartbeat interval, and the handover.
const STOP_MS: u64 = 1_000;

/// Starts three brokers, with a replica of `orders` on each.
async fn start(cluster: &SimCluster) {
    for id in BROKERS {
        let shutdown_wait = Duration::from_millis(WAIT_MS);
        let set = ["share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"];
        cluster
            .launch_broker(Settings { shutdown_wait, brokers: 3, ..cluster.broker_settings(id, &set) })
            .await;
    }
    for id in BROKERS {
        cluster.wait_until_ready(id).await;
    }
    create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
    sleep_ms(PUSH_MS).await;
}

async fn isr(cluster: &SimCluster) -> Vec<BrokerId> {
    cluster.call(api::topic("orders")).await.partitions.remove(0).isr
}

async fn check(cluster: &SimCluster, broker: u16, name: &str) -> Check {
    let checks = BrokerFixture::of(cluster, broker).readiness().await.checks;
    checks.into_iter().find(|check| check.name == name).unwrap()
}

async fn is_ready(cluster: &SimCluster, broker: u16) -> bool {
    BrokerFixture::of(cluster, broker).get("/readyz").await.status == 200
}

async fn write(cluster: &SimCluster, broker: u16) {
    let broker = BrokerFixture::of(cluster, broker);
    let records = json!({"records": [{"value": "x"}]});
    let written: Value = broker.post("/api/v1/topics/orders/records", &records).await.json().unwrap();
    assert!(written[0]["offset"].is_i64(), "{written}");
}

/// Stops brokers 101 and 102 in the same millisecond. Returns the one that has ended, and the one
/// that still waits.
async fn stop_two(cluster: &SimCluster) -> (u16, u16) {
    let stopping = Stopwatch::start();
    let ((), first, _) = select_all([101, 102].map(|id| Box::pin(cluster.stop(id)))).await;
    stopping.assert_ms(0..=STOP_MS);
    if first == 0 { (101, 102) } else { (102, 101) }
}

/// Starts `stopped` again, which lets `waiting` end.
async fn take_turns(cluster: &SimCluster, stopped: u16, waiting: u16) {
    cluster.start(stopped).await;
    let started = Stopwatch::start();
    eventually("the second broker leaves", async || {
        let isr = isr(cluster).await;
        assert!(isr.len() >= 2, "{isr:?}");
        !isr.contains(&BrokerId(waiting.into()))
    })
    .await;
    cluster.stop(waiting).await;
    started.assert_ms(0..=3_000);
}

#[test]
fn the_second_of_two_stopping_brokers_serves_until_the_first_is_in_sync_again() {
    scenario(async |cluster| {
        start(cluster).await;
        let (stopped, waiting) = stop_two(cluster).await;
        wait_until_offline(cluster, stopped.into()).await;
        let log_end = async || cluster.call(api::raft_status()).await.last_log_index;
        let before = log_end().await;
        sleep_ms(10_000).await;
        assert_eq!(log_end().await, before, "a waiting broker causes no Raft entries");
        assert!(is_ready(cluster, waiting).await);
        let shutdown = check(cluster, waiting, "shutdown").await;
        let reason = format!("for example orders:0; wait until broker {stopped} is in sync");
        assert!(shutdown.degraded && shutdown.detail.ends_with(&reason), "{shutdown:?}");
        write(cluster, waiting).await;
        take_turns(cluster, stopped, waiting).await;
    });
}

#[test]
fn a_waiting_broker_does_not_end_long_polls() {
    scenario(async |cluster| {
        start(cluster).await;
        let request = json!({"topics": ["orders"], "maxWaitMs": 3_000});
        let poll = async |id| BrokerFixture::of(cluster, id).post("/api/v1/groups/g/poll", &request).await;
        assert_eq!(poll(103).await.status, 200);
        let (_, waiting) = stop_two(cluster).await;
        sleep_ms(STOP_MS).await;
        let polling = Stopwatch::start();
        assert_eq!(poll(waiting).await.status, 200);
        polling.assert_ms(3_000..=4_000);
    });
}

#[test]
fn the_wait_ends_at_its_deadline_and_the_last_broker_does_not_wait() {
    scenario(async |cluster| {
        start(cluster).await;
        for (broker, wait_ms) in [(101, 0), (102, WAIT_MS), (103, 0)] {
            let stopping = Stopwatch::start();
            cluster.stop(broker).await;
            stopping.assert_ms(wait_ms..=wait_ms + STOP_MS);
        }
    });
}

#[test]
fn a_broker_keeps_waiting_when_the_controller_changes() {
    scenario_with_nodes(3, async |cluster| {
        start(cluster).await;
        let (stopped, waiting) = stop_two(cluster).await;
        let controller = cluster.call(api::controller()).await.controller_id;
        cluster.crash(u16::try_from(controller.0).unwrap()).await;
        sleep_ms(15_000).await;
        assert!(is_ready(cluster, waiting).await);
        take_turns(cluster, stopped, waiting).await;
    });
}

#[test]
fn brokers_do_not_wait_when_all_of_them_stop() {
    scenario(async |cluster| {
        start(cluster).await;
        let stopping = Stopwatch::start();
        join_all(BROKERS.map(|id| cluster.stop(id))).await;
        stopping.assert_ms(0..=STOP_MS);
    });
}

#[test]
fn a_short_absence_of_the_third_broker_does_not_end_the_wait() {
    scenario(async |cluster| {
        start(cluster).await;
        let (stopped, waiting) = stop_two(cluster).await;
        cluster.isolate(103).await;
        wait_until_offline(cluster, 103).await;
        sleep_ms(3_000).await;
        assert_eq!(isr(cluster).await, [BrokerId(waiting.into())]);
        assert!(is_ready(cluster, waiting).await);
        cluster.heal().await;
        eventually("broker 103 is in sync", async || isr(cluster).await.len() == 2).await;
        take_turns(cluster, stopped, waiting).await;
    });
}

#[test]
fn brokers_that_wait_for_a_failed_one_do_not_reach_their_deadlines_together() {
    scenario(async |cluster| {
        start(cluster).await;
        cluster.launch_broker(cluster.broker_settings(104, &[])).await;
        cluster.wait_until_ready(104).await;
        create_topic(cluster, "other", 1, &[101, 102, 104]).await;
        cluster.crash(104).await;
        wait_until_offline(cluster, 104).await;
        let stopping = Stopwatch::start();
        select_all([101, 102].map(|id| Box::pin(cluster.stop(id)))).await;
        stopping.assert_ms(WAIT_MS / 3 * 2..=WAIT_MS / 3 * 2 + STOP_MS);
        sleep_ms(3_000).await;
        assert_eq!(isr(cluster).await, [BrokerId(102), BrokerId(103)]);
        cluster.start(101).await;
        cluster.stop(102).await;
        stopping.assert_ms(WAIT_MS..=WAIT_MS + STOP_MS);
        assert_eq!(isr(cluster).await.len(), 2);
    });
}

#[test]
fn a_failed_broker_delays_the_stop_of_all_others_for_five_session_timeouts() {
    scenario(async |cluster| {
        start(cluster).await;
        cluster.crash(103).await;
        let crashed = Stopwatch::start();
        wait_until_offline(cluster, 103).await;
        join_all([101, 102].map(|id| cluster.stop(id))).await;
        // The last heartbeat was up to 500 ms before the crash.
        crashed.assert_ms(14_500..=15_000 + STOP_MS);
    });
}

#[test]
fn the_wait_ends_after_two_session_timeouts_without_a_controller() {
    scenario(async |cluster| {
        start(cluster).await;
        cluster.crash(1).await;
        let crashed = Stopwatch::start();
        cluster.stop(101).await;
        // The last heartbeat was up to 500 ms before the crash.
        crashed.assert_ms(5_500..=6_000 + STOP_MS);
        let stopping = Stopwatch::start();
        cluster.stop(102).await;
        stopping.assert_ms(0..=STOP_MS);
    });
}

/// Restarts broker 103 so that it cannot reach broker 101, and waits until it reports that.
async fn restart_without_leader(cluster: &SimCluster) {
    // Otherwise, the partition would get a leader that broker 103 can reach.
    set_demotion(cluster, "off").await;
    cluster.crash(103).await;
    cluster.partition(101, 103).await;
    cluster.start(103).await;
    sleep_ms(5_000).await;
    let in_sync = check(cluster, 103, Check::IN_SYNC).await;
    assert!(!in_sync.ok && in_sync.detail.ends_with("orders:0"), "{in_sync:?}");
    assert!(!is_ready(cluster, 103).await);
}

#[test]
fn a_broker_becomes_ready_when_it_is_in_sync_and_stays_ready() {
    scenario(async |cluster| {
        start(cluster).await;
        write(cluster, 101).await;
        // Another broker that is down does not matter.
        cluster.stop(102).await;
        restart_without_leader(cluster).await;
        cluster.heal().await;
        cluster.wait_until_ready(103).await;
        assert_eq!(isr(cluster).await, [101, 103].map(BrokerId));

        cluster.isolate(103).await;
        wait_until_offline(cluster, 103).await;
        sleep_ms(5_000).await;
        assert!(is_ready(cluster, 103).await && check(cluster, 103, "heartbeat").await.degraded);
    });
}

#[test]
fn a_deleted_topic_does_not_delay_readiness() {
    scenario(async |cluster| {
        start(cluster).await;
        restart_without_leader(cluster).await;
        delete_topic(cluster, "orders").await;
        cluster.wait_until_ready(103).await;
    });
}

#[test]
fn a_replica_that_a_move_adds_does_not_delay_readiness() {
    scenario(async |cluster| {
        start(cluster).await;
        delete_topic(cluster, "orders").await;
        create_topic(cluster, "moving", 1, &[101]).await;
        cluster.partition(101, 103).await;
        let target = json!({"topicName": "moving", "partition": 0, "replicas": [101, 103]});
        let reassignments = vec![serde_json::from_value::<ReassignmentRequest>(target).unwrap()];
        cluster.call(api::reassign_partitions(&ReassignRequest { reassignments, dry_run: false })).await;
        cluster.restart(103).await;
        assert_eq!(cluster.call(api::topic("moving")).await.partitions[0].isr, [BrokerId(101)]);
    });
}

#[test]
fn the_first_broker_of_a_cold_start_becomes_ready_without_leaders() {
    scenario(async |cluster| {
        start(cluster).await;
        for id in BROKERS {
            cluster.crash(id).await;
            wait_until_offline(cluster, id.into()).await;
        }
        cluster.start(101).await;
        cluster.wait_until_ready(101).await;
        assert_eq!(cluster.call(api::topic("orders")).await.partitions[0].leader, None);
    });
}

//! Metadata nodes whose databases are away, hang or fail over. A node that exits fails a scenario.

use std::time::Duration;

use http_api::{ErrorCode, RaftStatus};
use metadata_client::{CallError, HttpClient, MetadataClient, MetadataClientOptions, api};
use metadata_node::simulation::MemoryFault;
use sim::{SimCluster, Stopwatch, eventually, scenario_with_nodes, sleep_ms};

use crate::support::metadata::create_topic;

const NODES: [u16; 3] = [1, 2, 3];

async fn status(cluster: &SimCluster, node: u16) -> Result<RaftStatus, CallError> {
    api::raft_status().send(&HttpClient::default(), &cluster.url(node)).await
}

async fn wait_for_nodes(cluster: &SimCluster) {
    for node in NODES {
        cluster.wait_until_ready(node).await;
    }
}

/// Tries a write for half a second. Returns its revision if it was acknowledged.
async fn try_write(cluster: &SimCluster) -> Option<u64> {
    let limit = Duration::from_millis(500);
    let options = MetadataClientOptions { retry_timeout: limit, attempt_timeout: limit };
    let urls = NODES.map(|node| cluster.url(node)).to_vec();
    let client = MetadataClient::new(HttpClient::default(), urls, options);
    client.call(&api::kv::add("counter", 1)).await.ok().map(|written| written.revision.0)
}

async fn write(cluster: &SimCluster) -> u64 {
    cluster.call(api::kv::add("counter", 1)).await.revision.0
}

/// Checks that all nodes report each outage, and that it changes nothing in the metadata.
fn survive_outages(fault: MemoryFault, durations_ms: &'static [u64]) {
    scenario_with_nodes(3, async move |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        for &for_ms in durations_ms {
            let before = cluster.call(api::latest_cluster()).await;
            cluster.set_database_fault(&NODES, Some(fault)).await;
            let outage = Stopwatch::start();
            assert_eq!(try_write(cluster).await, None);
            if for_ms > 5_000 {
                outage.sleep_until_ms(4_500).await;
                for node in NODES {
                    assert!(status(cluster, node).await.unwrap().problem.is_some(), "node {node}");
                }
            }
            outage.sleep_until_ms(for_ms).await;
            cluster.set_database_fault(&NODES, None).await;
            let returned = Stopwatch::start();
            create_topic(cluster, &format!("after-{for_ms}"), 1, &[101]).await;
            returned.assert_ms(0..=5_000);

            wait_for_nodes(cluster).await;
            sleep_ms(4_000).await;
            let after = cluster.call(api::latest_cluster()).await;
            assert_eq!(after.brokers[0].broker_epoch, before.brokers[0].broker_epoch);
            // Fencing the broker would have changed the leader epochs.
            assert!(before.topics.iter().all(|topic| after.topics.contains(topic)), "{after:?}");
        }
    });
}

#[test]
fn changes_continue_after_the_databases_were_away_for_up_to_ten_minutes() {
    survive_outages(MemoryFault::Disconnected, &[1_000, 7_000, 600_000]);
}

#[test]
fn changes_continue_after_all_databases_hung() {
    survive_outages(MemoryFault::Hung, &[1_000, 3_500, 30_000]);
}

#[test]
fn changes_continue_after_all_databases_were_read_only() {
    survive_outages(MemoryFault::ReadOnly, &[1_000, 12_000]);
}

#[test]
fn changes_continue_after_the_standby_was_away() {
    survive_outages(MemoryFault::StandbyAway, &[1_000, 12_000]);
}

#[test]
fn one_hung_database_delays_changes_by_at_most_three_seconds() {
    scenario_with_nodes(3, async |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        create_topic(cluster, "orders", 1, &[101]).await;
        let topics = cluster.call(api::latest_topics()).await;
        for (is_leader, idle_ms) in [(true, 0), (true, 900), (false, 0), (false, 900)] {
            let leader = u16::try_from(cluster.call(api::controller()).await.controller_id.0).unwrap();
            let node = if is_leader { leader } else { leader % 3 + 1 };
            cluster.set_database_fault(&[node], Some(MemoryFault::Hung)).await;
            let hung = Stopwatch::start();
            sleep_ms(idle_ms).await;
            while hung.elapsed_ms() < 6_000 {
                let request = Stopwatch::start();
                write(cluster).await;
                request.assert_ms(0..=if is_leader { 3_000 } else { 100 });
                sleep_ms(100).await;
            }
            let status = status(cluster, node).await.unwrap();
            assert!(status.problem.is_some() && !status.is_leader, "{status:?}");
            cluster.set_database_fault(&[node], None).await;
            wait_for_nodes(cluster).await;
            sleep_ms(1_000).await;
            assert_eq!(cluster.call(api::latest_topics()).await, topics, "the broker was fenced");
        }
    });
}

#[test]
fn a_failover_to_a_standby_that_was_away_loses_no_acknowledged_change() {
    scenario_with_nodes(3, async |cluster| {
        for (nodes, restarts) in [(&NODES[..], false), (&NODES[..], true), (&NODES[..1], false)] {
            let mut acknowledged = write(cluster).await;
            cluster.set_database_fault(nodes, Some(MemoryFault::StandbyAway)).await;
            for attempt in 0..10 {
                if let Some(revision) = try_write(cluster).await {
                    assert_eq!(nodes.len(), 1, "no majority has a durable copy");
                    acknowledged = revision;
                }
                // A new process finds the visible commits of its predecessor.
                for &node in nodes.iter().filter(|_| restarts && attempt == 3) {
                    cluster.crash(node).await;
                    cluster.start(node).await;
                }
            }
            cluster.fail_over_databases(nodes).await;
            assert!(write(cluster).await > acknowledged);
            wait_for_nodes(cluster).await;
        }
    });
}

#[test]
fn a_node_that_starts_without_its_database_waits_and_can_be_stopped() {
    scenario_with_nodes(3, async |cluster| {
        cluster.set_database_fault(&[1], Some(MemoryFault::Disconnected)).await;
        for _ in 0..2 {
            sleep_ms(2_000).await;
            cluster.stop(1).await;
            cluster.start(1).await;
            eventually("the node reports that it waits", async || {
                status(cluster, 1)
                    .await
                    .is_err_and(|error| error.code() == Some(ErrorCode::StorageUnavailable))
            })
            .await;
        }
        cluster.set_database_fault(&[1], None).await;
        let returned = Stopwatch::start();
        cluster.wait_until_ready(1).await;
        returned.assert_ms(0..=5_000);
    });
}

//! Scenario 2: a starting broker finds the controller in less than 200 ms, also while one or two
//! nodes are down.

use std::time::{Duration, Instant};

use common::{BrokerId, BrokerStatus, NodeId};
use metadata_client::{ControllerDiscovery, HttpClient, api};
use testkit::{Cluster, Leadership, Storage, cluster, eventually};

use crate::dmq;

/// Maximum time to find the controller. Waiting for a node would take a second in each attempt.
/// Other load on the machine delays some attempts, but not all.
const DISCOVERY_MAX: Duration = Duration::from_millis(200);
const ATTEMPTS: usize = 20;

const BROKER: BrokerId = BrokerId(101);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starting_broker_finds_the_controller() {
    // Two of five nodes may fail.
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 5;
        spec.brokers = 1;
    })
    .await;
    let leader = cluster.leader().await;
    assert_found_quickly(&cluster, &leader).await;
    let others: Vec<NodeId> = cluster.observer().nodes().filter(|node| *node != leader.id).collect();
    // One node is killed and refuses connections. Another one is paused and does not respond.
    cluster.kill(&cluster::node_name(others[0])).await;
    assert_found_quickly(&cluster, &leader).await;
    cluster.pause(&cluster::node_name(others[1]));
    assert_found_quickly(&cluster, &leader).await;
    cluster.kill(&cluster::broker_name(BROKER)).await;
    wait_for_online(&cluster, &leader, false).await;
    cluster.restart(&cluster::broker_name(BROKER)).await;
    wait_for_online(&cluster, &leader, true).await;
    cluster.resume(&cluster::node_name(others[1]));
}

/// Searches for the controller with new connections, like a starting broker.
async fn assert_found_quickly(cluster: &Cluster, leader: &Leadership) {
    let mut fastest = Duration::MAX;
    for _ in 0..ATTEMPTS {
        let discovery = ControllerDiscovery::new(HttpClient::default(), cluster.observer().urls());
        let begun = Instant::now();
        let found = discovery.find().await.unwrap();
        fastest = fastest.min(begun.elapsed());
        assert_eq!((found.id, &found.url, found.term), (leader.id, &leader.url, leader.term));
        if fastest < DISCOVERY_MAX {
            return;
        }
    }
    panic!("discovery took {fastest:?}");
}

async fn wait_for_online(cluster: &Cluster, leader: &Leadership, expected: bool) {
    eventually(&format!("the broker is online: {expected}"), cluster::DEADLINE, async || {
        let broker =
            cluster.observer().call(leader.id, &api::broker(BROKER)).await.map_err(|e| e.to_string())?;
        match (broker.status == BrokerStatus::Online) == expected {
            true => Ok(()),
            false => Err(format!("{:?}", broker.status)),
        }
    })
    .await;
}

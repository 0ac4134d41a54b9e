//! Scenario 2: a starting broker finds the controller, also while one or two nodes are down. The
//! tests of `metadata-client` show that such nodes delay it by at most 50 ms.

use common::{BrokerId, BrokerStatus, MetadataVersion, NodeId, Term};
use http_api::{MetadataPush, UpdateType, routes};
use metadata_client::{ControllerDiscovery, HttpClient, HttpRequest, api};
use testkit::{Cluster, Leadership, Observer, Storage, cluster, eventually, within_one_term};

use crate::dmq;

const BROKER: BrokerId = BrokerId(101);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starting_broker_finds_the_controller() {
    // Two of five nodes may fail.
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 5;
        spec.brokers = 1;
    })
    .await;
    let leader = assert_found(&cluster, cluster.observer()).await;
    let others: Vec<NodeId> = cluster.observer().nodes().filter(|node| *node != leader.id).collect();
    // One node is killed and refuses connections. Another one is paused and does not respond.
    cluster.kill(&cluster::node_name(others[0])).await;
    assert_found(&cluster, &cluster.observer().without(&others[..1])).await;
    cluster.pause(&cluster::node_name(others[1]));
    let leader = assert_found(&cluster, &cluster.observer().without(&others[..2])).await;
    cluster.kill(&cluster::broker_name(BROKER)).await;
    wait_for_online(&cluster, &leader, false).await;
    cluster.restart(&cluster::broker_name(BROKER)).await;
    wait_for_online(&cluster, &leader, true).await;
    cluster.resume(&cluster::node_name(others[1]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_logs_controller_changed_but_not_a_flood() {
    const PUSHES: usize = 100;
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.brokers = 1;
    })
    .await;
    let http = cluster.client().http();
    let url = &cluster.config().brokers[0].url;
    let push = MetadataPush {
        update_type: UpdateType::ControllerChanged,
        version: MetadataVersion(0),
        controller_id: NodeId(66),
        controller_url: url.clone(),
        controller_term: Term(0),
        timestamp: 0,
    };
    for _ in 0..PUSHES {
        let request = HttpRequest::post_json(format!("{url}{}", routes::PUSH_METADATA.path), &push);
        assert!(http.send(request).await.unwrap().status.is_success());
    }
    let request = HttpRequest::get(format!("{url}{}?event=link.controller_changed", routes::GET_LOGS.path));
    let lines: Vec<serde_json::Value> = http.send(request).await.unwrap().json().unwrap();
    let logged = lines.iter().filter(|line| line["fields"]["controller_id"] == "66").count();
    assert!((1..PUSHES / 2).contains(&logged), "{lines:?}");
}

/// Searches for the controller with new connections, like a starting broker.
async fn assert_found(cluster: &Cluster, running: &Observer) -> Leadership {
    let (leader, found) = within_one_term(running, async |_| {
        ControllerDiscovery::new(HttpClient::default(), cluster.observer().urls()).find().await
    })
    .await;
    assert_eq!((found.id, &found.url, found.term), (leader.id, &leader.url, leader.term));
    leader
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

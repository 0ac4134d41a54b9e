//! Scenario 3: heartbeats arrive at the configured interval, and each response contains the latest
//! metadata version.

use common::BrokerId;
use http::Method;
use http_api::{HeartbeatResponse, paths};
use kafka_client::{Address, Connection, ConnectionOptions};
use kafka_wire::messages::{
    DescribeQuorumRequest,
    describe_quorum::{RequestPartitionData, RequestTopicData},
};
use metadata_client::{HttpRequest, api};
use testkit::{BrokerTimings, Cluster, Storage, cluster, eventually};

use crate::{dmq, topic};

const HEARTBEAT_MS: u64 = 200;

const BROKER: BrokerId = BrokerId(101);

/// Number of observed heartbeats.
const HEARTBEATS: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_have_a_regular_interval_and_return_the_version() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.brokers = 1;
        spec.broker = Some(BrokerTimings {
            heartbeat_ms: HEARTBEAT_MS,
            session_timeout_ms: 3000,
            metadata_refresh_ms: 120_000,
        });
    })
    .await;
    let leader = cluster.leader().await;
    let observer = cluster.observer();
    let mut times: Vec<u64> = Vec::new();
    eventually("enough heartbeats arrive", cluster::DEADLINE, async || {
        let broker =
            observer.call(leader.id, &api::broker(BROKER)).await.map_err(|error| error.to_string())?;
        if let Some(time) = broker.last_heartbeat
            && times.last() != Some(&time)
        {
            times.push(time);
        }
        if times.len() > HEARTBEATS { Ok(()) } else { Err(format!("{} so far", times.len())) }
    })
    .await;
    let mut intervals: Vec<u64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    intervals.sort_unstable();
    // A busy machine delays or loses some heartbeats, which lengthens intervals.
    let (quarter, median) = (intervals[intervals.len() / 4], intervals[intervals.len() / 2]);
    assert!(quarter <= HEARTBEAT_MS * 15 / 10, "intervals {intervals:?} ms");
    assert!(median >= HEARTBEAT_MS * 7 / 10, "intervals {intervals:?} ms");

    // An empty body is a heartbeat of the current epoch.
    let heartbeat = async || {
        let url = format!("{}{}", leader.url, paths::heartbeat(BROKER));
        let reply = observer.http().send(HttpRequest::new(Method::POST, url)).await.unwrap();
        assert_eq!(reply.status, 200);
        reply.json::<HeartbeatResponse>().unwrap()
    };
    let before = heartbeat().await;
    assert!(before.success);
    assert_eq!((before.controller_id, before.controller_term), (leader.id, leader.term));
    cluster.client().call(&api::create_topic(&topic("orders", 1, 1))).await.unwrap();
    let after = heartbeat().await;
    assert!(after.metadata_version > before.metadata_version, "{before:?}, then {after:?}");
    let version = observer.call(leader.id, &api::cluster()).await.unwrap().version;
    assert_eq!(after.metadata_version, version);
    kafka_clients_see_the_quorum(&cluster).await;
}

/// Checks that voters and brokers have caught up, and that the time of their last fetch is
/// consistent with that.
async fn kafka_clients_see_the_quorum(cluster: &Cluster) {
    let leader = cluster.leader().await;
    let broker = cluster.observer().call(leader.id, &api::broker(BROKER)).await.unwrap();
    let address = Address::new(broker.host.clone(), broker.kafka_port.unwrap());
    let connection = Connection::open(&address, &ConnectionOptions::default()).await.unwrap();
    let partitions = vec![RequestPartitionData { partition_index: 0 }];
    let topics = vec![RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let request = DescribeQuorumRequest { topics };
    eventually("all nodes and brokers have caught up", cluster::DEADLINE, async || {
        let mut response = connection.call(&request).await.map_err(|error| error.to_string())?;
        let quorum = response.topics.remove(0).partitions.remove(0);
        let all = || quorum.current_voters.iter().chain(&quorum.observers);
        let are_current = all().all(|it| {
            it.log_end_offset >= quorum.high_watermark
                && (0..=it.last_fetch_timestamp).contains(&it.last_caught_up_timestamp)
        });
        let ids: Vec<_> = quorum.observers.iter().map(|it| it.replica_id).collect();
        let are_complete = quorum.current_voters.len() == response.nodes.len() && ids == [BROKER.0];
        if are_current && are_complete { Ok(()) } else { Err(format!("{quorum:?}")) }
    })
    .await;
}

//! Scenario 3: heartbeats follow the configured interval, and each response contains the latest
//! metadata version. The tests of `broker` check the exact times.

use std::{collections::BTreeSet, time::Duration};

use common::{BrokerId, BrokerStatus};
use http::Method;
use http_api::{HeartbeatResponse, routes};
use kafka_client::{Address, Connection, ConnectionOptions};
use kafka_wire::messages::{
    DescribeQuorumRequest,
    describe_quorum::{RequestPartitionData, RequestTopicData},
};
use metadata_client::{HttpRequest, api};
use testkit::{BrokerTimings, Cluster, Storage, cluster, eventually, within_one_term};

use crate::{dmq, topic};

const HEARTBEAT_MS: u64 = 200;

const BROKER: BrokerId = BrokerId(101);

/// Number of observed heartbeats.
const HEARTBEATS: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_follow_the_configured_interval_and_return_the_version() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.brokers = 1;
        spec.broker = Some(BrokerTimings {
            heartbeat_ms: HEARTBEAT_MS,
            session_timeout_ms: 3000,
            metadata_refresh_ms: 120_000,
        });
    })
    .await;
    let mut times = BTreeSet::new();
    within_one_term(cluster.observer(), async |leader| {
        let broker = cluster.observer().call(leader.id, &api::broker(BROKER)).await;
        times.extend(broker.map_err(|error| error.to_string())?.last_heartbeat);
        if times.len() > HEARTBEATS { Ok(()) } else { Err(format!("{} heartbeats so far", times.len())) }
    })
    .await;
    responses_contain_the_version(&cluster).await;
    kafka_clients_see_the_quorum(&cluster).await;
    rare_heartbeats_end_the_session(&mut cluster).await;
}

async fn responses_contain_the_version(cluster: &Cluster) {
    let observer = cluster.observer();
    let observe = async || {
        let (leader, (response, version)) = within_one_term(observer, async |leader| {
            let version = async || {
                let read = observer.call(leader.id, &api::cluster()).await;
                read.map(|cluster| cluster.version).map_err(|error| error.to_string())
            };
            let before = version().await?;
            // An empty body is a heartbeat of the current epoch.
            let url = format!("{}{}", leader.url, routes::HEARTBEAT.path_with(&[&BROKER]));
            let reply = observer.http().send(HttpRequest::new(Method::POST, url)).await;
            let reply = reply.map_err(|error| error.to_string())?;
            if reply.status != 200 || version().await? != before {
                return Err(format!("{reply:?} at version {before}"));
            }
            Ok((reply.json::<HeartbeatResponse>().unwrap(), before))
        })
        .await;
        assert!(!response.success, "the heartbeat is not signed");
        assert_eq!((response.controller_id, response.controller_term), (leader.id, leader.term));
        assert_eq!(response.metadata_version, version);
        version
    };
    let before = observe().await;
    cluster.client().call(&api::create_topic(&topic("orders", 1, 1))).await.unwrap();
    assert!(observe().await > before);
}

/// Restarts only the broker with an interval that exceeds the session timeout of the controllers.
/// It would stay ONLINE with the default interval.
async fn rare_heartbeats_end_the_session(cluster: &mut Cluster) {
    let registration = async |cluster: &Cluster| cluster.client().call(&api::broker(BROKER)).await.unwrap();
    let first = registration(cluster).await.incarnation_id;
    let mut config = cluster.config().clone();
    config.broker.heartbeat = Duration::from_secs(60);
    config.broker.session_timeout = 3 * config.broker.heartbeat;
    std::fs::write(cluster.local().services_file(), config.to_json()).unwrap();
    cluster.terminate(&cluster::broker_name(BROKER)).await;
    cluster.restart(&cluster::broker_name(BROKER)).await;
    eventually("the session of the new process ends", cluster::DEADLINE, async || {
        let broker = registration(cluster).await;
        let has_ended = broker.incarnation_id != first && broker.status == BrokerStatus::Offline;
        if has_ended { Ok(()) } else { Err(format!("{broker:?}")) }
    })
    .await;
    assert!(cluster.local().take_exited().is_empty(), "the broker still runs");
}

/// Checks that voters and brokers have caught up, and that the time of their last fetch is
/// consistent with that.
async fn kafka_clients_see_the_quorum(cluster: &Cluster) {
    let broker = cluster.client().call(&api::broker(BROKER)).await.unwrap();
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

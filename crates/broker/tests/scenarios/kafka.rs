//! The Kafka protocol as clients see it: order of responses, long polls, limits and invalid
//! requests.

use std::{
    io::{Read, Write},
    net::TcpStream,
    time::Instant,
};

use bytes::Bytes;
use common::{BrokerId, ListenerName, MetadataVersion};
use http_api::{Readiness, UpdateType};
use kafka_wire::{
    ErrorCode,
    messages::{
        ApiVersionsResponse, DescribeClusterRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
        ProduceRequest,
        api_versions::ApiVersion,
        fetch::{FetchPartition, FetchTopic, ReplicaState},
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        metadata::MetadataRequestTopic,
    },
};
use metadata_core::{Command, Event, command::LISTENERS_LEVEL};
use settings::services_json::ListenerEntry;
use tempfile::TempDir;

use crate::support::{
    BrokerFixture, Quorum, eventually,
    kafka::{
        Client, RESPONSE_TIMEOUT, batch, fetch_as_follower, fetch_partition, fetch_request, produce_batch,
        produce_request, record_values, start,
    },
    send_push,
};

async fn quorum_and_dir() -> (Quorum, TempDir) {
    (Quorum::start(1).await, tempfile::tempdir().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_can_be_read_after_a_restart() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    assert_eq!(produce_batch(&mut client, batch(&["a", "b"])).base_offset, 0);
    assert_eq!(produce_batch(&mut client, batch(&["c"])).base_offset, 2);
    assert_eq!(record_values(&fetch_partition(&mut client, &fetch_request(0, 0, 0))), ["a", "b", "c"]);
    // An offset in the middle of a batch returns the whole batch.
    assert_eq!(record_values(&fetch_partition(&mut client, &fetch_request(0, 1, 0))), ["a", "b", "c"]);
    drop(client);
    broker.stop().await.unwrap();
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    let data = fetch_partition(&mut client, &fetch_request(0, 0, 0));
    assert_eq!((record_values(&data).len(), data.high_watermark), (3, 3));
    assert_eq!(produce_batch(&mut client, batch(&["d"])).base_offset, 3);
}

/// After a restart, records are read from disk within the memory that all fetches share. The client
/// accepts far more bytes of each partition than it has.
#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_of_many_partitions_does_not_wait_for_its_own_memory() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    quorum.create_topic("more", 2, &[101]);
    let partitions = [("orders", 0), ("orders", 1), ("more", 0), ("more", 1)];
    let mut client = Client::new(&broker);
    for (topic, partition) in partitions {
        let mut request = produce_request(-1, partition, batch(&["a"]));
        request.topic_data[0].name = topic.into();
        eventually("the record is written", async || {
            client.call(9, &request).responses[0].partition_responses[0].error_code.is_none()
        })
        .await;
    }
    drop(client);
    broker.stop().await.unwrap();

    let broker = start(&quorum, &dir, &[]).await;
    let mut request = fetch_request(0, 0, 0);
    request.max_bytes = i32::MAX;
    request.topics = partitions
        .map(|(topic, partition)| {
            let mut requested = fetch_request(partition, 0, 0).topics.remove(0);
            requested.topic = topic.into();
            requested.partitions[0].partition_max_bytes = i32::MAX;
            requested
        })
        .into();
    let mut client = Client::new(&broker);
    eventually("all records are read", async || {
        let responses = client.call(12, &request).responses;
        let data = responses.iter().flat_map(|topic| &topic.partitions);
        let readable = data.filter(|data| data.error_code.is_none());
        readable.flat_map(record_values).count() == partitions.len()
    })
    .await;
}

/// The ids of the brokers and of the controller in the metadata. The controller is -2 if the
/// metadata changed between the two requests.
fn brokers(client: &mut Client) -> (Vec<i32>, i32) {
    let metadata =
        client.call(12, &MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() });
    let described = client.call(0, &DescribeClusterRequest::default());
    let is_same = metadata.controller_id == described.controller_id;
    let controller = if is_same { metadata.controller_id } else { -2 };
    (metadata.brokers.iter().map(|broker| broker.node_id).collect(), controller)
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_connect_before_the_metadata_lists_the_broker() {
    let (quorum, dir) = quorum_and_dir().await;
    quorum.remove_leader();
    let mut settings = BrokerFixture::settings(quorum.urls(), dir.path());
    settings.listeners = vec![BrokerFixture::listener()];
    let broker = BrokerFixture::start(settings).await;
    let refused = TcpStream::connect(broker.kafka_address()).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    let is_ready =
        |readiness: &Readiness| readiness.checks.iter().any(|check| check.name == "clients" && check.ok);
    assert!(!is_ready(&broker.readiness().await));

    quorum.elect(1);
    broker.wait_for_listener().await;
    assert_eq!(brokers(&mut Client::new(&broker)), (vec![101], 101));
    eventually("the broker is ready", async || is_ready(&broker.readiness().await)).await;
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_controller_in_the_metadata_is_one_of_its_brokers() {
    let (quorum, dir) = quorum_and_dir().await;
    let mut settings = BrokerFixture::settings_without_heartbeats(quorum.urls(), dir.path());
    settings.listeners = vec![BrokerFixture::listener()];
    let broker = BrokerFixture::start_ready(settings).await;
    for id in [100, 102] {
        quorum.register_with_kafka_port(id);
    }
    let mut client = Client::new(&broker);
    let mut eventually_lists = async |what: &str, expected: (Vec<i32>, i32)| {
        send_push(&broker, &quorum.push(UpdateType::MetadataChanged)).await;
        eventually(what, async || brokers(&mut client) == expected).await;
    };
    eventually_lists("all brokers are listed", (vec![100, 101, 102], 101)).await;
    quorum.fence(101);
    eventually_lists("the broker does not list itself", (vec![100, 102], 102)).await;
    quorum.fence(102);
    eventually_lists("one broker remains", (vec![100], 100)).await;
}

/// An internal and an external listener. Clients of the second one use a published port.
fn two_listeners() -> Vec<ListenerEntry> {
    let name = |name| ListenerName::new(name).unwrap();
    let internal = ListenerEntry { name: name("INTERNAL"), ..BrokerFixture::listener() };
    let external = ListenerEntry {
        name: name("EXTERNAL"),
        advertised_host: "example.com".to_owned(),
        advertised_port: 443,
        ..BrokerFixture::listener()
    };
    vec![internal, external]
}

/// The addresses of the brokers in the responses to a client of `address`.
fn broker_addresses(address: &str) -> Vec<String> {
    let mut client = Client::at(address);
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let listed = client.call(12, &request).brokers.into_iter();
    let listed: Vec<String> = listed.map(|it| format!("{}:{}", it.host, it.port)).collect();
    let described = client.call(0, &DescribeClusterRequest::default()).brokers.into_iter();
    let described: Vec<String> = described.map(|it| format!("{}:{}", it.host, it.port)).collect();
    if listed == described { listed } else { vec!["the metadata has changed".to_owned()] }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_receive_the_addresses_of_their_listener() {
    let (quorum, dir) = quorum_and_dir().await;
    let mut settings = BrokerFixture::settings(quorum.urls(), dir.path());
    settings.listeners = two_listeners();
    let broker = BrokerFixture::start_ready(settings).await;
    let [internal, external] = broker.kafka_addresses().try_into().unwrap();
    quorum.register_with_listener(102, "INTERNAL://broker-102:9092");
    quorum.create_topic("elsewhere", 1, &[102]);
    let internal_addresses = [internal.clone(), "broker-102:9092".to_owned()];
    eventually("both brokers are listed", async || broker_addresses(&internal) == internal_addresses).await;
    assert_eq!(broker_addresses(&external), ["example.com:443"]);

    // Broker 102 leads this partition, but the clients of the other listener cannot reach it.
    let leader = |address: &str, version| {
        let topic = MetadataRequestTopic { name: Some("elsewhere".into()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
        let mut response = Client::at(address).call(version, &request);
        let partition = response.topics.remove(0).partitions.into_iter().next();
        partition.map(|partition| (partition.leader_id, partition.error_code))
    };
    eventually("the topic is known", async || leader(&internal, 12) == Some((102, ErrorCode::NONE))).await;
    assert_eq!(leader(&external, 12), Some((-1, ErrorCode::LISTENER_NOT_FOUND)));
    assert_eq!(leader(&external, 5), Some((-1, ErrorCode::LEADER_NOT_AVAILABLE)));
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn further_listeners_open_when_the_feature_level_allows_them() {
    // Simulates a cluster that was created by an older version.
    let (quorum, dir) = quorum_and_dir().await;
    let old_level = LISTENERS_LEVEL - 1;
    quorum.state().metadata.evolve(MetadataVersion(0), &Event::FeatureLevelChanged { level: old_level });
    let mut settings = BrokerFixture::settings(quorum.urls(), dir.path());
    settings.listeners = two_listeners();
    let broker = BrokerFixture::start_ready(settings).await;
    let [internal, external] = broker.kafka_addresses().try_into().unwrap();
    assert_eq!(broker_addresses(&internal), std::slice::from_ref(&internal));
    assert!(TcpStream::connect(&external).is_err());

    let raise = Command::SetFeatureLevel { level: LISTENERS_LEVEL, level_max: LISTENERS_LEVEL };
    quorum.apply(raise).result.unwrap();
    eventually("the second listener is open", async || TcpStream::connect(&external).is_ok()).await;
    assert_eq!(broker_addresses(&external), ["example.com:443"]);
    assert_eq!(broker_addresses(&internal), [internal]);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_requests_are_processed_in_order() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    for id in 0..50 {
        client.send(id, 9, &produce_request(-1, 0, batch(&[&format!("{id}")])));
    }
    client.send(50, 12, &fetch_request(0, 0, 0));
    for id in 0..50 {
        let (correlation_id, response) = client.receive::<ProduceRequest>(9);
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!(
            (correlation_id, partition.error_code, partition.base_offset),
            (id, ErrorCode::NONE, id.into())
        );
    }
    let (correlation_id, response) = client.receive::<FetchRequest>(12);
    assert_eq!(correlation_id, 50);
    let expected: Vec<String> = (0..50).map(|id: i32| id.to_string()).collect();
    assert_eq!(record_values(&response.responses[0].partitions[0]), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_returns_new_records_immediately() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let (mut waiting, mut producer) = (Client::new(&broker), Client::new(&broker));
    let start = Instant::now();
    waiting.send(1, 12, &fetch_request(0, 0, 60_000));
    produce_batch(&mut producer, batch(&["news"]));
    let (_, response) = waiting.receive::<FetchRequest>(12);
    assert_eq!(record_values(&response.responses[0].partitions[0]), ["news"]);
    assert!(start.elapsed() < RESPONSE_TIMEOUT);
    // Without new records, the response is sent when `max_wait_ms` ends.
    let empty = fetch_partition(&mut waiting, &fetch_request(0, 1, 50));
    assert_eq!((empty.error_code, empty.records.len(), empty.high_watermark), (ErrorCode::NONE, 0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_accept_fetches_since_version_11_and_requests_of_debug_consumers() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    quorum.register_broker(102);
    quorum.create_topic("followed", 1, &[102, 101]);
    let mut client = Client::new(&broker);
    let mut request = fetch_request(0, 0, 0);
    request.topics[0].topic = "followed".into();
    let error_code =
        |client: &mut Client, version| client.call(version, &request).responses[0].partitions[0].error_code;
    let (none, not_leader) = (ErrorCode::NONE, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    eventually("the broker follows the leader", async || error_code(&mut client, 11).is_none()).await;
    assert_eq!(error_code(&mut client, 10), not_leader);
    // The leader may have offsets that this follower does not have yet.
    request.topics[0].partitions[0].fetch_offset = 5;
    assert_eq!(client.call(11, &request).responses[0].partitions[0].error_code, not_leader);

    let mut offset = |replica_id, timestamp| {
        let partition = ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() };
        let topic = ListOffsetsTopic { name: "followed".into(), partitions: vec![partition] };
        let request = ListOffsetsRequest { replica_id, topics: vec![topic], ..ListOffsetsRequest::default() };
        let partition = &client.call(7, &request).topics[0].partitions[0];
        (partition.error_code, partition.offset)
    };
    for timestamp in [-1, -2] {
        assert_eq!(offset(-2, timestamp), (none, 0));
        assert_eq!(offset(-1, timestamp), (not_leader, -1));
    }
    assert_eq!((offset(-2, -3), offset(-2, 1)), ((none, -1), (none, -1)));
    drop(client);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_version_0_omits_replicas_that_are_not_available() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    quorum.register_broker(102);
    quorum.create_topic("half", 1, &[101, 102]);
    let mut client = Client::new(&broker);
    let topic = MetadataRequestTopic { name: Some("half".into()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    let partition = |client: &mut Client, version| {
        let topic = client.call(version, &request).topics.remove(0);
        topic.partitions.into_iter().next().map(|it| (it.error_code, it.replica_nodes, it.isr_nodes))
    };
    let all = Some((ErrorCode::NONE, vec![101, 102], vec![101, 102]));
    eventually("the topic is in the metadata", async || partition(&mut client, 1) == all).await;
    assert_eq!(partition(&mut client, 0), Some((ErrorCode::REPLICA_NOT_AVAILABLE, vec![101], vec![101])));
    drop(client);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_without_a_role_delay_a_fetch_only_once() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    for partition in 0..40 {
        // A file with the name of the directory prevents the broker from leading the partition.
        std::fs::write(dir.path().join(format!("stuck-{partition}")), "").unwrap();
    }
    quorum.create_topic("stuck", 40, &[101]);
    eventually("the broker reports the error", async || !broker.readiness().await.ready).await;
    let mut client = Client::new(&broker);
    assert_eq!(produce_batch(&mut client, batch(&["a"])).base_offset, 0);
    quorum.register_broker(102);
    for is_follower in [false, true] {
        let mut request = fetch_request(0, 0, 0);
        let template = request.topics[0].partitions[0].clone();
        let partitions = (0..40).map(|partition| FetchPartition { partition, ..template.clone() }).collect();
        request.topics.push(FetchTopic { topic: "stuck".into(), partitions, ..FetchTopic::default() });
        if is_follower {
            let state = quorum.state();
            let replica_epoch = state.metadata.broker(BrokerId(102)).unwrap().broker_epoch.0;
            request.replica_state =
                ReplicaState { replica_id: 102, replica_epoch, ..ReplicaState::default() };
            for topic in &mut request.topics {
                topic.topic_id = state.metadata.topic(&topic.topic).unwrap().topic_id.0;
            }
        }
        // The client has a timeout of 20 s. The broker waits up to a second for a partition that
        // has no role yet, so waiting for all 40 in turn would take too long.
        let response = client.call(if is_follower { 17 } else { 12 }, &request);
        let stuck = &response.responses[1].partitions;
        assert!(
            stuck.iter().all(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER),
            "{stuck:?}"
        );
        if !is_follower {
            assert_eq!(record_values(&response.responses[0].partitions[0]), ["a"]);
        }
    }
    drop(client);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_does_not_delay_a_shutdown() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    client.send(1, 12, &fetch_request(0, 0, 600_000));
    // The second request makes sure that the broker has read the first one.
    client.send(2, 12, &fetch_request(0, 0, 600_000));
    broker.stop().await.unwrap();
    let (correlation_id, _) = client.receive::<FetchRequest>(12);
    assert_eq!(correlation_id, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn acks_0_has_no_response_and_an_error_closes_the_connection() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    client.send(1, 9, &produce_request(0, 0, batch(&["quiet"])));
    assert_eq!(record_values(&fetch_partition(&mut client, &fetch_request(0, 0, 10_000))), ["quiet"]);
    client.send(1, 9, &produce_request(0, 99, batch(&["rejected"])));
    assert!(client.is_closed());
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_get_the_error_codes_of_kafka() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    let code = |client: &mut Client, request: ProduceRequest| {
        client.call(9, &request).responses[0].partition_responses[0].error_code
    };
    assert_eq!(code(&mut client, produce_request(3, 0, batch(&["x"]))), ErrorCode::INVALID_REQUIRED_ACKS);
    assert_eq!(
        code(&mut client, produce_request(1, 2, batch(&["x"]))),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(code(&mut client, produce_request(1, 0, Bytes::new())), ErrorCode::INVALID_RECORD);
    let mut corrupt = batch(&["x"]).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    assert_eq!(code(&mut client, produce_request(1, 0, corrupt.into())), ErrorCode::CORRUPT_MESSAGE);
    let large = batch(&[&"x".repeat(1_100_000)]);
    assert_eq!(code(&mut client, produce_request(1, 0, large)), ErrorCode::MESSAGE_TOO_LARGE);
    let beyond = fetch_partition(&mut client, &fetch_request(0, 5, 0));
    assert_eq!((beyond.error_code, beyond.high_watermark), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
    let mut newer = fetch_request(0, 0, 0);
    newer.topics[0].partitions[0].current_leader_epoch = 9;
    assert_eq!(fetch_partition(&mut client, &newer).error_code, ErrorCode::UNKNOWN_LEADER_EPOCH);
    let mut session = fetch_request(0, 0, 0);
    session.session_id = 4;
    session.session_epoch = 1;
    assert_eq!(client.call(12, &session).error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incremental_fetch_returns_only_partitions_with_new_records() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let (mut client, mut producer) = (Client::new(&broker), Client::new(&broker));
    let mut both = fetch_request(0, 0, 0);
    let second = fetch_request(1, 0, 0).topics.remove(0).partitions.remove(0);
    both.topics[0].partitions.push(second);
    both.session_epoch = 0;
    let full = client.call(12, &both);
    assert_eq!((full.error_code, full.responses[0].partitions.len()), (ErrorCode::NONE, 2));
    let id = full.session_id;
    assert!(id > 0);
    let next_fetch = |session_epoch, max_wait_ms| FetchRequest {
        session_id: id,
        session_epoch,
        topics: Vec::new(),
        ..fetch_request(0, 0, max_wait_ms)
    };
    let idle = client.call(12, &next_fetch(1, 0));
    assert_eq!((idle.session_id, idle.responses.len()), (id, 0));
    // The fetch waits for records of all partitions in the session, and returns only those that
    // have some.
    client.send(3, 12, &next_fetch(2, 60_000));
    producer.call(9, &produce_request(-1, 1, batch(&["news"])));
    let (_, news) = client.receive::<FetchRequest>(12);
    assert_eq!(news.responses[0].partitions.len(), 1);
    assert_eq!(record_values(&news.responses[0].partitions[0]), ["news"]);
    // The fetch offset did not change, so the same records are returned again.
    assert_eq!(record_values(&client.call(12, &next_fetch(3, 0)).responses[0].partitions[0]), ["news"]);
    assert_eq!(client.call(12, &next_fetch(3, 0)).error_code, ErrorCode::INVALID_FETCH_SESSION_EPOCH);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_partitions_are_idle_waits_for_the_next_record() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    quorum.register_broker(102);
    let topic_id = quorum.create_topic("idle", 1, &[101, 102]).0;
    let (mut follower, mut producer) = (Client::new(&broker), Client::new(&broker));
    eventually("the broker leads the partition", async || {
        fetch_as_follower(&quorum, &mut follower, "idle", 0) == ErrorCode::NONE
    })
    .await;
    let replica_epoch = quorum.state().metadata.broker(BrokerId(102)).unwrap().broker_epoch.0;
    let replica_state = ReplicaState { replica_id: 102, replica_epoch, ..ReplicaState::default() };
    let mut request = FetchRequest { replica_state, session_epoch: 0, ..fetch_request(0, 0, 0) };
    request.topics[0].topic_id = topic_id;
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let full = follower.call(17, &request);
    assert_eq!(full.responses[0].partitions[0].error_code, ErrorCode::NONE);
    request.topics.clear();
    (request.session_id, request.session_epoch) = (full.session_id, 1);
    let idle = follower.call(17, &request);
    assert_eq!((idle.error_code, idle.responses.len()), (ErrorCode::NONE, 0));
    // The client's timeout is shorter than this wait.
    (request.session_epoch, request.max_wait_ms) = (2, 600_000);
    follower.send(1, 17, &request);
    let mut produce = produce_request(1, 0, batch(&["news"]));
    produce.topic_data[0].name = "idle".into();
    producer.call(9, &produce);
    let (_, news) = follower.receive::<FetchRequest>(17);
    assert_eq!(record_values(&news.responses[0].partitions[0]), ["news"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_frames_close_only_their_own_connection() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &["socket.request.max.bytes=100000"]).await;
    let mut good = Client::new(&broker);
    let mut invalid: Vec<Vec<u8>> =
        [-1, 100_001, i32::MAX, i32::MIN, 3].map(|n| n.to_be_bytes().into()).into();
    invalid[4].extend([1, 2, 3]);
    // An unknown API, an unsupported version, and a truncated body.
    invalid.push([&12_i32.to_be_bytes()[..], &[0x7f, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
    invalid.push([&12_i32.to_be_bytes()[..], &[0, 3, 0x7f, 0, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
    invalid.push([&12_i32.to_be_bytes()[..], &[0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
    for bytes in &invalid {
        let mut client = Client::new(&broker);
        client.0.write_all(bytes).unwrap();
        assert!(client.is_closed(), "{bytes:?}");
    }
    // Announced frames that never arrive must not take memory from others.
    let mut slow: Vec<Client> = (0..50).map(|_| Client::new(&broker)).collect();
    for client in &mut slow {
        client.0.write_all(&99_999_i32.to_be_bytes()).unwrap();
    }
    assert_eq!(produce_batch(&mut good, batch(&["fine"])).error_code, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsupported_api_versions_request_returns_the_supported_versions() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    let header = [&[0, 18, 0, 99][..], &5_i32.to_be_bytes(), &[0xff, 0xff, 0, 1, 2, 3]].concat();
    client.0.write_all(&i32::try_from(header.len()).unwrap().to_be_bytes()).unwrap();
    client.0.write_all(&header).unwrap();
    let frame = client.receive_frame();
    assert_eq!(frame[..4], 5_i32.to_be_bytes());
    let response = <ApiVersionsResponse as kafka_wire::Message>::from_body(&frame.slice(4..), 0).unwrap();
    assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(response.api_keys, [ApiVersion { api_key: 18, min_version: 0, max_version: 4 }]);
    // The connection remains open.
    let metadata = client.call(9, &MetadataRequest { topics: None, ..MetadataRequest::default() });
    assert_eq!(metadata.topics[0].name.as_deref(), Some("orders"));
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_above_the_limit_are_closed() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &["max.connections.per.ip=3"]).await;
    let metadata = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let connect = || {
        let mut client = Client::new(&broker);
        client.send(1, 9, &metadata);
        client.0.read(&mut [0; 4]).is_ok_and(|bytes| bytes > 0).then_some(client)
    };
    let mut open = Vec::new();
    // The broker may still count connections that were closed just before.
    eventually("three connections are open", async || {
        open.extend(connect());
        open.len() == 3
    })
    .await;
    assert!(Client::new(&broker).is_closed());
    drop(open.pop());
    eventually("another connection is possible", async || connect().is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn http_clients_get_an_explanation() {
    let (quorum, dir) = quorum_and_dir().await;
    let broker = start(&quorum, &dir, &[]).await;
    let mut client = Client::new(&broker);
    client.0.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let mut response = String::new();
    client.0.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 400 ") && response.contains("REST API"), "{response}");
}

//! The Kafka protocol as clients see it: order of responses, long polls, limits and invalid
//! requests.

use std::time::Duration;

use broker::Settings;
use bytes::Bytes;
use common::ListenerName;
use http_api::Readiness;
use kafka_client::Address;
use kafka_wire::{
    ErrorCode,
    messages::{
        ApiVersionsResponse, DescribeClusterRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
        ProduceRequest,
        api_versions::ApiVersion,
        fetch::{FetchPartition, FetchTopic},
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        metadata::MetadataRequestTopic,
    },
};
use settings::services_json::ListenerEntry;
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    kafka::{
        Client, batch, fetch_partition, fetch_request, follower_state, produce_batch, produce_request,
        record_values, start,
    },
    metadata::{PUSH_MS, add_partitions, create_topic},
    without_heartbeats,
};

#[test]
fn acknowledged_records_can_be_read_after_a_restart() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(produce_batch(&mut client, batch(&["a", "b"])).await.base_offset, 0);
        assert_eq!(produce_batch(&mut client, batch(&["c"])).await.base_offset, 2);
        assert_eq!(
            record_values(&fetch_partition(&mut client, &fetch_request(0, 0, 0)).await),
            ["a", "b", "c"]
        );
        // An offset in the middle of a batch returns the whole batch.
        assert_eq!(
            record_values(&fetch_partition(&mut client, &fetch_request(0, 1, 0)).await),
            ["a", "b", "c"]
        );
        drop(client);
        broker.stop().await;
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        let data = fetch_partition(&mut client, &fetch_request(0, 0, 0)).await;
        assert_eq!((record_values(&data).len(), data.high_watermark), (3, 3));
        assert_eq!(produce_batch(&mut client, batch(&["d"])).await.base_offset, 3);
    });
}

/// After a restart, records are read from disk within the memory that all fetches share. The client
/// accepts far more bytes of each partition than it has.
#[test]
fn a_fetch_of_many_partitions_does_not_wait_for_its_own_memory() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        create_topic(cluster, "more", 2, &[101]).await;
        let partitions = [("orders", 0), ("orders", 1), ("more", 0), ("more", 1)];
        let mut client = Client::new(&broker).await;
        for (topic, partition) in partitions {
            let mut request = produce_request(-1, partition, batch(&["a"]));
            request.topic_data[0].name = topic.into();
            eventually("the record is written", async || {
                client.call(9, &request).await.responses[0].partition_responses[0].error_code.is_none()
            })
            .await;
        }
        drop(client);
        broker.stop().await;

        let broker = start(cluster, &[]).await;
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
        let mut client = Client::new(&broker).await;
        eventually("all records are read", async || {
            let responses = client.call(12, &request).await.responses;
            let data = responses.iter().flat_map(|topic| &topic.partitions);
            let readable = data.filter(|data| data.error_code.is_none());
            readable.flat_map(record_values).count() == partitions.len()
        })
        .await;
    });
}

/// The ids of the brokers and of the controller in the metadata. The controller is -2 if the
/// metadata changed between the two requests.
async fn brokers(client: &mut Client) -> (Vec<i32>, i32) {
    let metadata =
        client.call(12, &MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() }).await;
    let described = client.call(0, &DescribeClusterRequest::default()).await;
    let is_same = metadata.controller_id == described.controller_id;
    let controller = if is_same { metadata.controller_id } else { -2 };
    (metadata.brokers.iter().map(|broker| broker.node_id).collect(), controller)
}

#[test]
fn clients_cannot_connect_before_the_metadata_lists_the_broker() {
    scenario(async |cluster| {
        cluster.crash(1).await;
        let broker = BrokerFixture::launch(cluster, cluster.broker_settings(101, &[])).await;
        let Address { host, port } = broker.kafka_address();
        let refused = transport::connect(&host, port).await.unwrap_err();
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
        let is_ready =
            |readiness: &Readiness| readiness.checks.iter().any(|check| check.name == "clients" && check.ok);
        assert!(!is_ready(&broker.readiness().await));

        cluster.start(1).await;
        eventually("clients can connect", async || transport::connect(&host, port).await.is_ok()).await;
        assert_eq!(brokers(&mut Client::new(&broker).await).await, (vec![101], 101));
        eventually("the broker is ready", async || is_ready(&broker.readiness().await)).await;
        broker.stop().await;
    });
}

#[test]
fn the_controller_in_the_metadata_is_one_of_its_brokers() {
    scenario(async |cluster| {
        // The broker is fenced after one session timeout, and still pulls the metadata.
        let mut settings = without_heartbeats(cluster);
        settings.timings.metadata_refresh = Duration::from_millis(100);
        let broker = BrokerFixture::start_with(cluster, settings).await;
        cluster.start_brokers(&[100, 102], &[]).await;
        let mut client = Client::new(&broker).await;
        let mut eventually_lists = async |what: &str, expected: (Vec<i32>, i32)| {
            eventually(what, async || brokers(&mut client).await == expected).await;
        };
        eventually_lists("all brokers are listed", (vec![100, 101, 102], 101)).await;
        eventually_lists("the broker does not list itself", (vec![100, 102], 102)).await;
        cluster.crash(102).await;
        eventually_lists("one broker remains", (vec![100], 100)).await;
    });
}

/// Returns the settings of a broker whose only listener is `INTERNAL`.
fn with_internal_listener(cluster: &SimCluster, broker: u16) -> Settings {
    let mut settings = cluster.broker_settings(broker, &[]);
    settings.listeners[0].name = ListenerName::new("INTERNAL").unwrap();
    settings
}

/// The addresses of the brokers in the responses to a client of `address`.
async fn broker_addresses(address: &Address) -> Vec<String> {
    let mut client = Client::at(address).await;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let listed = client.call(12, &request).await.brokers.into_iter();
    let listed: Vec<String> = listed.map(|it| format!("{}:{}", it.host, it.port)).collect();
    let described = client.call(0, &DescribeClusterRequest::default()).await.brokers.into_iter();
    let described: Vec<String> = described.map(|it| format!("{}:{}", it.host, it.port)).collect();
    if listed == described { listed } else { vec!["the metadata has changed".to_owned()] }
}

#[test]
fn clients_receive_the_addresses_of_their_listener() {
    scenario(async |cluster| {
        // Clients of the second listener use a published port.
        let mut settings = with_internal_listener(cluster, 101);
        settings.listeners.push(ListenerEntry {
            name: ListenerName::new("EXTERNAL").unwrap(),
            port: 9093,
            advertised_host: "example.com".to_owned(),
            advertised_port: 443,
            ..settings.listeners[0].clone()
        });
        let broker = BrokerFixture::start_with(cluster, settings).await;
        let internal = broker.kafka_address();
        let external = Address { port: 9093, ..internal.clone() };
        BrokerFixture::start_with(cluster, with_internal_listener(cluster, 102)).await;
        create_topic(cluster, "elsewhere", 1, &[102]).await;
        let internal_addresses = [101, 102].map(|id| cluster.kafka_address(id).to_string());
        eventually("both brokers are listed", async || {
            broker_addresses(&internal).await == internal_addresses
        })
        .await;
        assert_eq!(broker_addresses(&external).await, ["example.com:443"]);

        // Broker 102 leads this partition, but the clients of the other listener cannot reach it.
        let leader = async |address: &Address, version| {
            let topic = MetadataRequestTopic { name: Some("elsewhere".into()), ..Default::default() };
            let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
            let mut response = Client::at(address).await.call(version, &request).await;
            let partition = response.topics.remove(0).partitions.into_iter().next();
            partition.map(|partition| (partition.leader_id, partition.error_code))
        };
        eventually("the topic is known", async || {
            leader(&internal, 12).await == Some((102, ErrorCode::NONE))
        })
        .await;
        assert_eq!(leader(&external, 12).await, Some((-1, ErrorCode::LISTENER_NOT_FOUND)));
        assert_eq!(leader(&external, 5).await, Some((-1, ErrorCode::LEADER_NOT_AVAILABLE)));
        broker.stop().await;
    });
}

#[test]
fn pipelined_requests_are_processed_in_order() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        for id in 0..50 {
            client.send(id, 9, &produce_request(-1, 0, batch(&[&format!("{id}")]))).await;
        }
        client.send(50, 12, &fetch_request(0, 0, 0)).await;
        for id in 0..50 {
            let (correlation_id, response) = client.receive::<ProduceRequest>(9).await;
            let partition = &response.responses[0].partition_responses[0];
            assert_eq!(
                (correlation_id, partition.error_code, partition.base_offset),
                (id, ErrorCode::NONE, id.into())
            );
        }
        let (correlation_id, response) = client.receive::<FetchRequest>(12).await;
        assert_eq!(correlation_id, 50);
        let expected: Vec<String> = (0..50).map(|id: i32| id.to_string()).collect();
        assert_eq!(record_values(&response.responses[0].partitions[0]), expected);
    });
}

#[test]
fn a_long_poll_returns_new_records_immediately() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut waiting = Client::new(&broker).await;
        let mut producer = Client::new(&broker).await;
        waiting.send(1, 12, &fetch_request(0, 0, 60_000)).await;
        sleep_ms(1_000).await;
        let sent = Stopwatch::start();
        produce_batch(&mut producer, batch(&["news"])).await;
        let (_, response) = waiting.receive::<FetchRequest>(12).await;
        assert_eq!(record_values(&response.responses[0].partitions[0]), ["news"]);
        sent.assert_ms(0..=10);
        // Without new records, the response is sent when `max_wait_ms` ends.
        let sent = Stopwatch::start();
        let empty = fetch_partition(&mut waiting, &fetch_request(0, 1, 500)).await;
        sent.assert_ms(500..=505);
        assert_eq!((empty.error_code, empty.records.len(), empty.high_watermark), (ErrorCode::NONE, 0, 1));
    });
}

#[test]
fn followers_accept_fetches_since_version_11_and_requests_of_debug_consumers() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "followed", 1, &[102, 101]).await;
        let mut client = Client::new(&broker).await;
        let mut request = fetch_request(0, 0, 0);
        request.topics[0].topic = "followed".into();
        let error_code = async |client: &mut Client, version| {
            client.call(version, &request).await.responses[0].partitions[0].error_code
        };
        let none = ErrorCode::NONE;
        let not_leader = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        eventually("the broker follows the leader", async || error_code(&mut client, 11).await.is_none())
            .await;
        assert_eq!(error_code(&mut client, 10).await, not_leader);
        // The leader may have offsets that this follower does not have yet.
        request.topics[0].partitions[0].fetch_offset = 5;
        assert_eq!(client.call(11, &request).await.responses[0].partitions[0].error_code, not_leader);

        let mut offset = async |replica_id, timestamp| {
            let partition = ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() };
            let topic = ListOffsetsTopic { name: "followed".into(), partitions: vec![partition] };
            let request =
                ListOffsetsRequest { replica_id, topics: vec![topic], ..ListOffsetsRequest::default() };
            let partition = &client.call(7, &request).await.topics[0].partitions[0];
            (partition.error_code, partition.offset)
        };
        for timestamp in [-1, -2] {
            assert_eq!(offset(-2, timestamp).await, (none, 0));
            assert_eq!(offset(-1, timestamp).await, (not_leader, -1));
        }
        assert_eq!((offset(-2, -3).await, offset(-2, 1).await), ((none, -1), (none, -1)));
        drop(client);
        broker.stop().await;
    });
}

#[test]
fn metadata_version_0_omits_replicas_that_are_not_available() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        // Clients cannot use a broker without a Kafka listener.
        let settings = Settings { listeners: Vec::new(), ..cluster.broker_settings(102, &[]) };
        BrokerFixture::start_with(cluster, settings).await;
        create_topic(cluster, "half", 1, &[101, 102]).await;
        let mut client = Client::new(&broker).await;
        let topic = MetadataRequestTopic { name: Some("half".into()), ..MetadataRequestTopic::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
        let partition = async |client: &mut Client, version| {
            let topic = client.call(version, &request).await.topics.remove(0);
            topic.partitions.into_iter().next().map(|it| (it.error_code, it.replica_nodes, it.isr_nodes))
        };
        let all = Some((ErrorCode::NONE, vec![101, 102], vec![101, 102]));
        eventually("the topic is in the metadata", async || partition(&mut client, 1).await == all).await;
        assert_eq!(
            partition(&mut client, 0).await,
            Some((ErrorCode::REPLICA_NOT_AVAILABLE, vec![101], vec![101]))
        );
        drop(client);
        broker.stop().await;
    });
}

#[test]
fn partitions_without_a_role_delay_a_fetch_only_once() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        for partition in 0..40 {
            // A file with the name of the directory prevents the broker from leading the partition.
            std::fs::write(cluster.data_dir(101).join(format!("stuck-{partition}")), "").unwrap();
        }
        create_topic(cluster, "stuck", 40, &[101]).await;
        eventually("the broker reports the error", async || !broker.readiness().await.ready).await;
        let mut client = Client::new(&broker).await;
        assert_eq!(produce_batch(&mut client, batch(&["a"])).await.base_offset, 0);
        let mut request = fetch_request(0, 0, 0);
        let template = request.topics[0].partitions[0].clone();
        let partitions = (0..40).map(|partition| FetchPartition { partition, ..template.clone() }).collect();
        request.topics.push(FetchTopic { topic: "stuck".into(), partitions, ..FetchTopic::default() });
        // The broker waits up to a second for a partition that has no role yet.
        let sent = Stopwatch::start();
        let response = client.call(12, &request).await;
        sent.assert_ms(0..=1_010);
        let stuck = &response.responses[1].partitions;
        assert!(
            stuck.iter().all(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER),
            "{stuck:?}"
        );
        assert_eq!(record_values(&response.responses[0].partitions[0]), ["a"]);
        drop(client);
        broker.stop().await;
    });
}

#[test]
fn a_long_poll_does_not_delay_a_shutdown() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        client.send(1, 12, &fetch_request(0, 0, 600_000)).await;
        client.send(2, 12, &fetch_request(0, 0, 600_000)).await;
        sleep_ms(10).await;
        let stopwatch = Stopwatch::start();
        broker.stop().await;
        stopwatch.assert_ms(0..=1_100);
        let (correlation_id, _) = client.receive::<FetchRequest>(12).await;
        assert_eq!(correlation_id, 1);
    });
}

#[test]
fn acks_0_has_no_response_and_an_error_closes_the_connection() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        client.send(1, 9, &produce_request(0, 0, batch(&["quiet"]))).await;
        assert_eq!(
            record_values(&fetch_partition(&mut client, &fetch_request(0, 0, 10_000)).await),
            ["quiet"]
        );
        client.send(1, 9, &produce_request(0, 99, batch(&["rejected"]))).await;
        assert!(client.is_closed().await);
    });
}

#[test]
fn a_batch_that_arrives_before_its_partition_keeps_its_place() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        for partition in [0, 1] {
            client.send(1, 9, &produce_request(-1, partition, batch(&["first"]))).await;
            if partition == 0 {
                create_topic(cluster, "orders", 1, &[101]).await;
            } else {
                add_partitions(cluster, "orders", 2).await;
            }
            client.send(2, 9, &produce_request(-1, partition, batch(&["second"]))).await;
            for offset in [0, 1] {
                let (_, response) = client.receive::<ProduceRequest>(9).await;
                let result = &response.responses[0].partition_responses[0];
                assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, offset));
            }
        }
        // A partition that never appears delays its connection only once.
        let started = tokio::time::Instant::now();
        for _ in 0..3 {
            let response = client.call(9, &produce_request(-1, 2, batch(&["x"]))).await;
            assert_eq!(
                response.responses[0].partition_responses[0].error_code,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            );
        }
        assert_eq!(started.elapsed().as_secs(), 1);
    });
}

#[test]
fn invalid_requests_get_the_error_codes_of_kafka() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        let code = async |client: &mut Client, request: ProduceRequest| {
            client.call(9, &request).await.responses[0].partition_responses[0].error_code
        };
        assert_eq!(
            code(&mut client, produce_request(3, 0, batch(&["x"]))).await,
            ErrorCode::INVALID_REQUIRED_ACKS
        );
        assert_eq!(
            code(&mut client, produce_request(1, 2, batch(&["x"]))).await,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        );
        assert_eq!(code(&mut client, produce_request(1, 0, Bytes::new())).await, ErrorCode::INVALID_RECORD);
        let mut corrupt = batch(&["x"]).to_vec();
        *corrupt.last_mut().unwrap() ^= 1;
        assert_eq!(
            code(&mut client, produce_request(1, 0, corrupt.into())).await,
            ErrorCode::CORRUPT_MESSAGE
        );
        let large = batch(&[&"x".repeat(1_100_000)]);
        assert_eq!(code(&mut client, produce_request(1, 0, large)).await, ErrorCode::MESSAGE_TOO_LARGE);
        let beyond = fetch_partition(&mut client, &fetch_request(0, 5, 0)).await;
        assert_eq!((beyond.error_code, beyond.high_watermark), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
        let mut newer = fetch_request(0, 0, 0);
        newer.topics[0].partitions[0].current_leader_epoch = 9;
        assert_eq!(fetch_partition(&mut client, &newer).await.error_code, ErrorCode::UNKNOWN_LEADER_EPOCH);
        let mut session = fetch_request(0, 0, 0);
        session.session_id = 4;
        session.session_epoch = 1;
        assert_eq!(client.call(12, &session).await.error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    });
}

#[test]
fn an_incremental_fetch_returns_only_partitions_with_new_records() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        let mut producer = Client::new(&broker).await;
        let mut both = fetch_request(0, 0, 0);
        let second = fetch_request(1, 0, 0).topics.remove(0).partitions.remove(0);
        both.topics[0].partitions.push(second);
        both.session_epoch = 0;
        let full = client.call(12, &both).await;
        assert_eq!((full.error_code, full.responses[0].partitions.len()), (ErrorCode::NONE, 2));
        let id = full.session_id;
        assert!(id > 0);
        let next_fetch = |session_epoch, max_wait_ms| FetchRequest {
            session_id: id,
            session_epoch,
            topics: Vec::new(),
            ..fetch_request(0, 0, max_wait_ms)
        };
        let idle = client.call(12, &next_fetch(1, 0)).await;
        assert_eq!((idle.session_id, idle.responses.len()), (id, 0));
        // The fetch waits for records of all partitions in the session, and returns only those that
        // have some.
        client.send(3, 12, &next_fetch(2, 60_000)).await;
        producer.call(9, &produce_request(-1, 1, batch(&["news"]))).await;
        let (_, news) = client.receive::<FetchRequest>(12).await;
        assert_eq!(news.responses[0].partitions.len(), 1);
        assert_eq!(record_values(&news.responses[0].partitions[0]), ["news"]);
        // The fetch offset did not change, so the same records are returned again.
        assert_eq!(
            record_values(&client.call(12, &next_fetch(3, 0)).await.responses[0].partitions[0]),
            ["news"]
        );
        assert_eq!(
            client.call(12, &next_fetch(3, 0)).await.error_code,
            ErrorCode::INVALID_FETCH_SESSION_EPOCH
        );
    });
}

#[test]
fn an_idle_follower_confirms_at_once_although_other_partitions_have_no_role() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        cluster.start_brokers(&[102], &[]).await;
        create_topic(cluster, "idle", 1, &[101, 102]).await;
        sleep_ms(40_000).await;
        std::fs::write(cluster.data_dir(101).join("stuck-0"), "").unwrap();
        create_topic(cluster, "stuck", 1, &[101, 102]).await;
        sleep_ms(PUSH_MS).await;
        let mut producer = Client::new(&broker).await;
        let mut produce = produce_request(-1, 0, batch(&["news"]));
        produce.topic_data[0].name = "idle".into();
        let sent = Stopwatch::start();
        let response = producer.call(9, &produce).await;
        sent.assert_ms(0..=15);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        sleep_ms(PUSH_MS).await;
        let topic = cluster.call(metadata_client::api::topic("idle")).await;
        assert_eq!(topic.partitions[0].partition_epoch.0, 0, "the ISR has never changed");
    });
}

#[test]
fn only_a_proven_follower_gets_a_stream_and_only_one() {
    scenario(async |cluster| {
        const HEARTBEAT: &[u8] = b"\0\0\0\x05H\0\0\0\0";
        let broker = start(cluster, &[]).await;
        cluster.start_brokers(&[102], &[]).await;
        let proven = FetchRequest { replica_state: follower_state(cluster).await, ..FetchRequest::default() };
        let open = async |request: &FetchRequest, expected| {
            let mut client = Client::new(&broker).await;
            assert_eq!(client.call(17, request).await.error_code, expected);
            client.write_bytes(HEARTBEAT).await;
            client
        };
        let mut forged = proven.clone();
        forged.replica_state.proof = Bytes::new();
        assert!(open(&forged, ErrorCode::TOPIC_AUTHORIZATION_FAILED).await.is_closed().await);
        let mut first = open(&proven, ErrorCode::NONE).await;
        assert_eq!(first.receive_frame().await, "H");
        let mut second = open(&proven, ErrorCode::NONE).await;
        assert_eq!(second.receive_frame().await, "H");
        assert!(first.is_closed().await);
        second.write_bytes(&1_000_u32.to_be_bytes()).await;
        assert!(second.is_closed().await, "no message of a follower is that large");
    });
}

#[test]
fn invalid_frames_close_only_their_own_connection() {
    scenario(async |cluster| {
        let broker = start(cluster, &["socket.request.max.bytes=100000"]).await;
        let mut good = Client::new(&broker).await;
        let mut invalid: Vec<Vec<u8>> =
            [-1, 100_001, i32::MAX, i32::MIN, 3].map(|n| n.to_be_bytes().into()).into();
        invalid[4].extend([1, 2, 3]);
        // An unknown API, an unsupported version, and a truncated body.
        invalid.push([&12_i32.to_be_bytes()[..], &[0x7f, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
        invalid.push([&12_i32.to_be_bytes()[..], &[0, 3, 0x7f, 0, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
        invalid.push([&12_i32.to_be_bytes()[..], &[0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
        for bytes in &invalid {
            let mut client = Client::new(&broker).await;
            client.write_bytes(bytes).await;
            assert!(client.is_closed().await, "{bytes:?}");
        }
        // Announced frames that never arrive must not take memory from others.
        let mut slow = Vec::new();
        for _ in 0..50 {
            let mut client = Client::new(&broker).await;
            client.write_bytes(&99_999_i32.to_be_bytes()).await;
            slow.push(client);
        }
        assert_eq!(produce_batch(&mut good, batch(&["fine"])).await.error_code, ErrorCode::NONE);
    });
}

#[test]
fn an_unsupported_api_versions_request_returns_the_supported_versions() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        let header = [&[0, 18, 0, 99][..], &5_i32.to_be_bytes(), &[0xff, 0xff, 0, 1, 2, 3]].concat();
        client.write_bytes(&i32::try_from(header.len()).unwrap().to_be_bytes()).await;
        client.write_bytes(&header).await;
        let frame = client.receive_frame().await;
        assert_eq!(frame[..4], 5_i32.to_be_bytes());
        let response = <ApiVersionsResponse as kafka_wire::Message>::from_body(&frame.slice(4..), 0).unwrap();
        assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
        assert_eq!(response.api_keys, [ApiVersion { api_key: 18, min_version: 0, max_version: 5 }]);
        // The connection remains open.
        let metadata = client.call(9, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await;
        assert_eq!(metadata.topics[0].name.as_deref(), Some("orders"));
    });
}

#[test]
fn a_connection_above_the_limit_replaces_the_idlest_one() {
    scenario(async |cluster| {
        let broker = start(cluster, &["max.connections.per.ip=4"]).await;
        let metadata = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
        let mut working = Client::new(&broker).await;
        working.call(9, &metadata).await;
        let mut silent = Vec::new();
        for _ in 0..20 {
            silent.push(Client::new(&broker).await);
        }
        let mut newcomer = Client::new(&broker).await;
        newcomer.call(9, &metadata).await;
        working.call(9, &metadata).await;
        // The two working connections leave room for two others.
        let closing = Stopwatch::start();
        for client in &mut silent[..18] {
            assert!(client.is_closed().await);
        }
        closing.assert_ms(0..=1_000);
    });
}

#[test]
fn idle_connections_are_closed() {
    scenario(async |cluster| {
        let broker = start(cluster, &["connections.max.idle.ms=5000"]).await;
        let mut client = Client::new(&broker).await;
        sleep_ms(4_000).await;
        client.call(9, &MetadataRequest::default()).await;
        let idle = Stopwatch::start();
        assert!(client.is_closed().await);
        idle.assert_ms(4_990..=5_100);
    });
}

#[test]
fn http_clients_get_an_explanation() {
    scenario(async |cluster| {
        let broker = start(cluster, &[]).await;
        let mut client = Client::new(&broker).await;
        client.write_bytes(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
        let response = client.read_text().await;
        assert!(response.starts_with("HTTP/1.1 400 ") && response.contains("REST API"), "{response}");
    });
}

#[test]
fn a_broker_with_old_metadata_does_not_deny_an_existing_topic() {
    scenario(async |cluster| {
        let mut settings = without_heartbeats(cluster);
        settings.timings.metadata_refresh = Duration::from_secs(3);
        let broker = BrokerFixture::start_with(cluster, settings).await;
        cluster.start_brokers(&[102], &[]).await;
        let mut client = Client::new(&broker).await;
        eventually("the broker is fenced", async || brokers(&mut client).await.0 == [102]).await;
        create_topic(cluster, "orders", 1, &[102]).await;
        for (may_create, expected) in
            [(false, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), (true, ErrorCode::NONE)]
        {
            let topics =
                Some(vec![MetadataRequestTopic { name: Some("orders".into()), ..Default::default() }]);
            let request =
                MetadataRequest { topics, allow_auto_topic_creation: may_create, ..Default::default() };
            assert_eq!(client.call(12, &request).await.topics[0].error_code, expected);
        }
    });
}

//! A leader that is replaced during its session has no sign of it. It still sends no stale
//! responses.

use std::time::Duration;

use bytes::Bytes;
use common::{BrokerId, Offset, PartitionId, TopicName};
use http_api::reassignments::{ReassignRequest, ReassignmentRequest};
use kafka_wire::{
    ErrorCode,
    messages::{EndTxnRequest, FindCoordinatorRequest, OffsetFetchRequest},
};
use metadata_client::{HttpClient, HttpOptions, HttpRequest, api};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use serde_json::{Value, json};
use sim::{SimCluster, Stopwatch, eventually, scenario, sleep_ms};

use crate::support::{
    BrokerFixture,
    groups::post_to_group,
    kafka::{Client, fetch_partition, fetch_request, produce_batch},
    metadata::{PUSH_MS, create_topic, wait_until_offline},
};

const TOPICS: [&str; 4] = ["orders", "__consumer_offsets", "__jobs", "__transaction_state"];

async fn move_topic(cluster: &SimCluster, name: &str, replicas: &[i32]) {
    let replicas: Vec<_> = replicas.iter().copied().map(BrokerId).collect();
    let partitions = async || cluster.call(api::topic(name)).await.partitions;
    let reassignments = (0..).take(partitions().await.len()).map(|partition| ReassignmentRequest {
        topic_name: TopicName::new(name).unwrap(),
        topic_id: None,
        partition: PartitionId(partition),
        replicas: Some(replicas.clone()),
    });
    cluster
        .call(api::reassign_partitions(&ReassignRequest {
            reassignments: reassignments.collect(),
            dry_run: false,
        }))
        .await;
    eventually("the move is complete", async || {
        partitions().await.iter().all(|it| it.replicas == replicas && it.isr.len() == replicas.len())
    })
    .await;
}

/// A batch of an idempotent producer with one record.
fn numbered(sequence: i64) -> Bytes {
    let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: sequence.try_into().unwrap() };
    BatchBuilder::default().producer(stamp).record(0, None, Some(b"v")).build(Offset(0)).unwrap().into()
}

async fn produce_error(broker: &BrokerFixture, sequence: i64) -> ErrorCode {
    produce_batch(&mut Client::new(broker).await, numbered(sequence)).await.error_code
}

/// Writes the next record, commits the offset after it, and enqueues a job with that number.
async fn advance(broker: &BrokerFixture, end: i64) {
    let written = produce_batch(&mut Client::new(broker).await, numbered(end - 1)).await;
    assert_eq!((written.error_code, written.base_offset), (ErrorCode::NONE, end - 1));
    let reset = json!({"to": {"offset": end}, "topics": [{"topic": "orders"}], "dryRun": false});
    post_to_group(broker, "offsets", reset).await;
    let job = json!({"jobs": [{"id": end.to_string(), "body": 0}]});
    assert!(broker.post("/api/v1/queues/mail/jobs?create=true", &job).await.status.is_success());
}

/// Starts broker 101 as the leader of all partitions, and broker 102 as its follower.
async fn start(cluster: &SimCluster) -> BrokerFixture {
    let config = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let broker = BrokerFixture::start(cluster, &config).await;
    create_topic(cluster, "orders", 1, &[101]).await;
    // The search creates the topic of the transactions.
    broker.call(3, &FindCoordinatorRequest { key: "t".into(), key_type: 1, ..Default::default() }).await;
    sleep_ms(PUSH_MS).await;
    advance(&broker, 1).await;
    cluster.start_brokers(&[102], &[]).await;
    for topic in TOPICS {
        move_topic(cluster, topic, &[101, 102]).await;
    }
    sleep_ms(1_000).await;
    broker
}

/// Returns a broker that considers itself the leader, although broker 102 has newer records.
async fn replaced_leader(cluster: &SimCluster) -> BrokerFixture {
    let broker = start(cluster).await;
    cluster.partition(1, 101).await;
    let separated = Stopwatch::start();
    for topic in TOPICS {
        move_topic(cluster, topic, &[102]).await;
    }
    sleep_ms(PUSH_MS).await;
    advance(&BrokerFixture::of(cluster, 102), 2).await;
    // The session of broker 101 lasts for at least 2.5 s.
    separated.assert_ms(0..=2_000);
    broker
}

async fn committed_offset(broker: &BrokerFixture) -> Result<i64, ErrorCode> {
    let request = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
    let response = broker.call(7, &request).await;
    match response.error_code {
        ErrorCode::NONE => Ok(response.topics[0].partitions[0].committed_offset),
        code => Err(code),
    }
}

async fn fetch_error(broker: &BrokerFixture, offset: i64) -> ErrorCode {
    fetch_partition(&mut Client::new(broker).await, &fetch_request(0, offset, 0)).await.error_code
}

#[test]
fn a_replaced_coordinator_returns_no_offsets() {
    scenario(async |cluster| {
        let broker = replaced_leader(cluster).await;
        assert_eq!(committed_offset(&broker).await, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    });
}

/// Partition leaders begin a transaction at the successor, before the producer has found it.
#[test]
fn a_replaced_coordinator_sends_no_fatal_error_to_a_producer() {
    scenario(async |cluster| {
        let replaced = replaced_leader(cluster).await;
        let request = EndTxnRequest { transactional_id: "t".into(), committed: true, ..Default::default() };
        assert_eq!(replaced.call(5, &request).await.error_code, ErrorCode::NOT_COORDINATOR);
        let current = BrokerFixture::of(cluster, 102).call(5, &request).await;
        assert_eq!(current.error_code, ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    });
}

#[test]
fn a_replaced_leader_resets_no_consumer() {
    scenario(async |cluster| {
        let broker = replaced_leader(cluster).await;
        let rest = broker.get("/api/v1/topics/orders/partitions/0/records?offset=2");
        let (kafka, rest) = tokio::join!(fetch_error(&broker, 2), rest);
        assert_eq!(kafka, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(rest.status, 503);
        assert_eq!(rest.json::<Value>().unwrap()["code"], "LEADER_NOT_AVAILABLE");
    });
}

#[test]
fn a_replaced_leader_reports_no_gap_in_sequence_numbers() {
    scenario(async |cluster| {
        let broker = replaced_leader(cluster).await;
        assert_eq!(produce_error(&broker, 2).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    });
}

/// sr#858, ka#876
#[test]
fn a_replaced_owner_of_the_registry_neither_assigns_nor_misses_an_id() {
    scenario(async |cluster| {
        let register = async |broker: &BrokerFixture, name: &str| {
            broker
                .post(&format!("/subjects/{name}/versions"), &json!({"schema": format!("\"{name}\"")}))
                .await
        };
        let broker = BrokerFixture::start(cluster, &[]).await;
        assert_eq!(register(&broker, "int").await.status, 200);
        cluster.start_brokers(&[102], &[]).await;
        move_topic(cluster, "__schema_registry", &[101, 102]).await;
        sleep_ms(1_000).await;
        cluster.partition(1, 101).await;
        move_topic(cluster, "__schema_registry", &[102]).await;
        sleep_ms(PUSH_MS).await;
        assert_eq!(register(&BrokerFixture::of(cluster, 102), "long").await.status, 200);
        let (read, written) =
            tokio::join!(broker.get("/subjects/long/versions/1"), register(&broker, "string"));
        assert_eq!((read.status.as_u16(), written.status.as_u16()), (503, 503));
    });
}

#[test]
fn a_replaced_owner_does_not_report_a_job_as_unknown() {
    scenario(async |cluster| {
        let broker = replaced_leader(cluster).await;
        let job = "/api/v1/queues/mail/jobs/2";
        let (read, canceled, listed) =
            tokio::join!(broker.get(job), broker.delete(job), broker.get("/api/v1/queues"));
        let statuses = [read.status, canceled.status, listed.status];
        assert!(statuses.iter().all(http::StatusCode::is_server_error), "{statuses:?}");
    });
}

#[test]
fn either_the_followers_or_the_controllers_confirm_a_leader() {
    for unreachable in [1, 102] {
        scenario(async move |cluster| {
            let broker = start(cluster).await;
            cluster.partition(101, unreachable).await;
            let separated = Stopwatch::start();
            assert_eq!(committed_offset(&broker).await, Ok(1));
            assert_eq!(fetch_error(&broker, 2).await, ErrorCode::OFFSET_OUT_OF_RANGE);
            assert_eq!(produce_error(&broker, 2).await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
            assert_eq!(broker.get("/api/v1/queues/mail/jobs/2").await.status, 404);
            separated.assert_ms(0..=400);
        });
    }
}

#[test]
fn rest_writes_do_not_wait_for_a_replaced_leader_that_hangs() {
    scenario(async |cluster| {
        cluster.start_brokers(&[102, 103], &[]).await;
        let broker = BrokerFixture::start(cluster, &[]).await;
        create_topic(cluster, "orders", 1, &[102, 103, 101]).await;
        sleep_ms(PUSH_MS).await;
        let records = json!({"records": [{"value": "v"}]});
        assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
        cluster.pause(102, 60_000).await;
        eventually("the leader is replaced", async || {
            cluster.call(api::topic("orders")).await.partitions[0].leader == Some(BrokerId(103))
        })
        .await;
        sleep_ms(PUSH_MS).await;
        assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
    });
}

/// Starts three brokers. Broker 102 leads `orders`, and `__jobs` has these replicas.
async fn start_with_remote_leader(cluster: &SimCluster, job_replicas: &[i32]) -> BrokerFixture {
    cluster.start_brokers(&[102, 103], &[]).await;
    let broker = BrokerFixture::start(cluster, &[]).await;
    create_topic(cluster, "orders", 1, &[102, 103, 101]).await;
    assert_eq!(broker.put("/api/v1/queues/mail", b"{}".to_vec()).await.status, 200);
    // A move keeps a leader that remains a replica.
    move_topic(cluster, "__jobs", &job_replicas[..1]).await;
    move_topic(cluster, "__jobs", job_replicas).await;
    sleep_ms(PUSH_MS).await;
    broker
}

/// Lets broker 102 hang while requests wait there, and writes a record to its successor. Returns
/// the time since then.
async fn hang_and_write(broker: &BrokerFixture) -> Stopwatch {
    sleep_ms(2_000).await;
    broker.cluster.pause(102, 60_000).await;
    wait_until_offline(&broker.cluster, 102).await;
    sleep_ms(PUSH_MS).await;
    let records = json!({"records": [{"value": "v"}]});
    assert_eq!(broker.post("/api/v1/topics/orders/records", &records).await.status, 200);
    Stopwatch::start()
}

#[test]
fn a_delay_topic_does_not_wait_for_a_replaced_leader_that_hangs() {
    scenario(async |cluster| {
        let broker = start_with_remote_leader(cluster, &[101, 103]).await;
        create_topic(cluster, "due", 1, &[101, 103]).await;
        sleep_ms(PUSH_MS).await;
        assert_eq!(
            broker.put("/api/v1/queues/orders", br#"{"deliverTo": "due"}"#.to_vec()).await.status,
            200
        );
        let written = hang_and_write(&broker).await;
        let page = broker.get("/api/v1/topics/due/partitions/0/records?offset=0&maxWaitMs=30000").await;
        assert_eq!(page.json::<Value>().unwrap()["records"][0]["value"], "v");
        written.assert_ms(0..=1_000);
    });
}

#[test]
fn a_stream_does_not_wait_for_a_replaced_leader_that_hangs() {
    scenario(async |cluster| {
        let broker = start_with_remote_leader(cluster, &[101]).await;
        let request = HttpRequest::get(format!("{}/api/v1/topics/orders/stream?offset=0", broker.url()));
        let mut stream = HttpClient::new(HttpOptions::default()).open(request).await.unwrap();
        let written = hang_and_write(&broker).await;
        while !String::from_utf8_lossy(&stream.next_chunk().await.unwrap().unwrap()).contains("data: ") {}
        written.assert_ms(0..=1_200);
    });
}

#[test]
fn a_write_with_an_idempotency_key_moves_to_the_successor_of_a_leader_that_hangs() {
    scenario(async |cluster| {
        let broker = start_with_remote_leader(cluster, &[101]).await;
        let path = "/api/v1/topics/orders/records";
        let records = json!({"records": [{"value": "v"}]});
        let write = async |key: u128| {
            let mut request = HttpRequest::post_json(format!("{}{path}", broker.url()), &records);
            let key = uuid::Uuid::from_u128(key).to_string().parse().unwrap();
            request.headers.push((http::HeaderName::from_static("idempotency-key"), key));
            let request = request.timeout(Duration::from_secs(60));
            HttpClient::new(HttpOptions::default()).send(request).await.unwrap().status
        };
        assert_eq!(write(1).await, 200);
        cluster.pause(102, 60_000).await;
        let paused = Stopwatch::start();
        assert_eq!(write(2).await, 200);
        paused.assert_ms(2_500..=4_000);
    });
}

#[test]
fn long_polls_continue_at_a_new_leader() {
    for is_hanging in [false, true] {
        scenario(async move |cluster| {
            let broker = start_with_remote_leader(cluster, &[102, 103, 101]).await;
            let take = json!({"maxWaitMs": 30_000});
            let change = async {
                sleep_ms(8_000).await;
                if is_hanging {
                    cluster.pause(102, 60_000).await;
                    wait_until_offline(cluster, 102).await;
                } else {
                    move_topic(cluster, "orders", &[103, 101]).await;
                    move_topic(cluster, "__jobs", &[103, 101]).await;
                }
                sleep_ms(PUSH_MS).await;
                broker.post("/api/v1/topics/orders/records", &json!({"records": [{"value": "v"}]})).await;
                broker.post("/api/v1/queues/mail/jobs", &json!({"jobs": [{"id": "a", "body": 0}]})).await;
                Stopwatch::start()
            };
            let (page, taken, written) = tokio::join!(
                broker.get("/api/v1/topics/orders/partitions/0/records?offset=0&maxWaitMs=30000"),
                broker.post("/api/v1/queues/mail/take", &take),
                change,
            );
            assert_eq!(page.json::<Value>().unwrap()["records"][0]["value"], "v");
            assert_eq!(taken.json::<Value>().unwrap()["jobs"][0]["id"], "a");
            written.assert_ms(0..=200);
        });
    }
}

//! Wrong clocks and wrong timestamps: nothing is deleted too early, and nothing is kept forever.

use std::{
    fs::File,
    process::Command,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use common::{Offset, PartitionId};
use http_api::CreateTopicRequest;
use kafka_client::{Address, Cluster as KafkaCluster, ClusterOptions};
use kafka_wire::messages::{
    ProduceRequest,
    produce::{PartitionProduceData, TopicProduceData},
};
use metadata_client::api;
use record_batch::{Batch, BatchBuilder, Compression, ProducerId, ProducerStamp};
use serde_json::{Value, json};
use testkit::{Cluster, SkewedClock, Storage, wait_until};

/// Deadline for conditions that take seconds on a quiet machine.
const DEADLINE: Duration = Duration::from_secs(90);

const WEEK_MS: &str = "604800000";

/// The REST API of the only broker.
struct Rest {
    http: reqwest::Client,
    url: String,
}

impl Rest {
    async fn get(&self, path: &str) -> Value {
        let response = self.http.get(format!("{}{path}", self.url)).send().await;
        match response {
            Ok(response) => response.json().await.unwrap_or_default(),
            // The broker is restarting.
            Err(_) => Value::Null,
        }
    }

    async fn post(&self, path: &str, body: &Value) -> Value {
        let request = self.http.post(format!("{}/api/v1/{path}", self.url)).json(body);
        request.send().await.unwrap().json().await.unwrap()
    }

    /// Writes a record and returns its offset.
    async fn write(&self, topic: &str, timestamp_ms: Option<i64>) -> i64 {
        let record = json!({"value": "x", "timestamp": timestamp_ms});
        let written = self.post(&format!("topics/{topic}/records"), &json!({"records": [record]})).await;
        written.pointer("/0/offset").and_then(Value::as_i64).unwrap_or_else(|| panic!("{written}"))
    }

    async fn first_offset(&self, topic: &str) -> Option<i64> {
        let path = format!("/api/v1/topics/{topic}/partitions/0/records?offset=earliest&maxRecords=1");
        self.get(&path).await["logStartOffset"].as_i64()
    }

    async fn committed_offset(&self, group: &str) -> Option<i64> {
        self.get(&format!("/api/v1/groups/{group}")).await.pointer("/offsets/0/offset")?.as_i64()
    }

    /// The detail of the clock check, if the broker reports it as degraded.
    async fn wrong_clock(&self) -> Option<String> {
        let readiness = self.get("/readyz").await;
        let checks = readiness["checks"].as_array()?;
        let check = checks.iter().find(|check| check["name"] == "clock" && check["degraded"] == true)?;
        assert_eq!(readiness["ready"], true, "a broker with a wrong clock still serves clients");
        Some(check["detail"].as_str()?.to_owned())
    }
}

fn topic(name: &str, settings: &[(&str, &str)]) -> CreateTopicRequest {
    let configs = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(1),
        replication_factor: Some(1),
        configs: configs.collect(),
        ..CreateTopicRequest::default()
    }
}

/// Starts one controller and one broker. The broker searches for expired records and offsets twice
/// a second.
async fn start() -> (Cluster, Rest) {
    let program = testkit::dmq();
    let cluster = Cluster::start(program, Storage::Sqlite, |spec| {
        (spec.nodes, spec.brokers) = (1, 1);
        let checks = ["log.retention.check.interval.ms=500", "offsets.retention.check.interval.ms=500"];
        spec.settings = checks.map(str::to_owned).to_vec();
    })
    .await;
    let url = cluster.config().brokers[0].url.clone();
    let http = reqwest::Client::builder().no_proxy().timeout(DEADLINE).build().unwrap();
    (cluster, Rest { http, url })
}

/// Waits until the broker has searched for expired records again. It deletes records by size
/// regardless of the clock.
async fn wait_for_retention(rest: &Rest) {
    let next = rest.write("by-size", None).await + 1;
    wait_until("records are deleted by size", DEADLINE, async || {
        rest.first_offset("by-size").await == Some(next)
    })
    .await;
}

fn now_ms() -> i64 {
    i64::try_from(runtime::clock::unix_ms()).unwrap()
}

/// Creates a batch of an idempotent producer. Its records have the given times, but its header
/// contains `claimed_ms`.
fn batch_with_header_time(producer: i64, times: &[i64], claimed_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::Lz4);
    for time_ms in times {
        builder.record(*time_ms, None, Some(b"value"));
    }
    let mut bytes = builder.build(Offset(0)).unwrap();
    bytes[35..43].copy_from_slice(&claimed_ms.to_be_bytes());
    // This also updates the CRC.
    let stamp = ProducerStamp { id: ProducerId(producer), epoch: 0, base_sequence: 0 };
    Batch::split_first(&bytes).unwrap().0.with_producer(stamp).into()
}

/// Sends a batch unchanged. Returns its base offset.
async fn produce(kafka: &KafkaCluster, topic: &str, batch: Bytes) -> i64 {
    let partition_data = vec![PartitionProduceData { index: 0, records: batch.into() }];
    let topic_data = TopicProduceData { name: topic.to_owned(), partition_data, ..Default::default() };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic_data], ..Default::default() };
    let leader = kafka.await_leader(topic, PartitionId(0)).await.unwrap().broker;
    let connection = kafka.connection(leader).await.unwrap();
    let response = connection.start(&request, 9, DEADLINE).await.unwrap().response().await.unwrap();
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code.0, 0, "{:?}", partition.error_message);
    partition.base_offset
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_time_in_the_batch_header_deletes_no_records() {
    let (cluster, rest) = start().await;
    cluster.client().call(&api::create_topic(&topic("by-size", &[("retention.bytes", "0")]))).await.unwrap();
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    let kafka = KafkaCluster::new([Address::new("127.0.0.1", port)], ClusterOptions::default());
    let now = now_ms();
    let sent = [
        // librdkafka sends such headers for records without a time, and for records from before
        // 1970.
        ("no-time", batch_with_header_time(1, &[-1, -1], 0)),
        ("moon-landing", batch_with_header_time(2, &[-14_182_940_000, -14_182_940_000], 0)),
        // Old versions of sarama send such headers for all records.
        ("old-sarama", batch_with_header_time(3, &[now, now + 5], -1)),
        ("too-old", batch_with_header_time(4, &[5, now], 7)),
    ];
    for (name, batch) in &sent {
        cluster.client().call(&api::create_topic(&topic(name, &[("retention.ms", WEEK_MS)]))).await.unwrap();
        assert_eq!(produce(&kafka, name, batch.clone()).await, 0);
    }
    for _ in 0..3 {
        wait_for_retention(&rest).await;
    }
    for (name, batch) in &sent {
        assert_eq!(rest.first_offset(name).await, Some(0), "{name}");
        assert_eq!(produce(&kafka, name, batch.clone()).await, 0, "{name}: a retry is not written again");
    }
    let query = format!("offset=timestamp:{}&maxRecords=1", now + 1);
    let found = rest.get(&format!("/api/v1/topics/old-sarama/partitions/0/records?{query}")).await;
    assert_eq!(found["records"][0]["offset"], 1, "{found}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_clock_deletes_and_rejects_nothing() {
    let (mut cluster, rest) = start().await;
    for (name, settings) in [
        ("orders", [("retention.ms", WEEK_MS)]),
        ("by-size", [("retention.bytes", "0")]),
        ("short-lived", [("retention.ms", "1000")]),
    ] {
        cluster.client().call(&api::create_topic(&topic(name, &settings))).await.unwrap();
    }
    for offset in 0..3 {
        assert_eq!(rest.write("orders", None).await, offset);
    }
    // The group has no members, so that only the age of its offsets matters.
    let reset = json!({"to": {"offset": 2}, "topics": [{"topic": "orders"}], "dryRun": false});
    rest.post("groups/nightly-job/offsets", &reset).await;
    assert_eq!(rest.committed_offset("nightly-job").await, Some(2));

    let clock = SkewedClock::new(cluster.directory().join("clock")).unwrap();
    clock.set("+10d").unwrap();
    cluster.terminate("broker-101").await;
    let process = cluster.local().process_mut("broker-101").unwrap();
    for (name, value) in clock.variables() {
        process.set_variable(name, value);
    }
    cluster.restart("broker-101").await;
    cluster.wait_until_ready().await;
    wait_until("the broker reports its clock", DEADLINE, async || rest.wrong_clock().await.is_some()).await;
    assert!(rest.wrong_clock().await.unwrap().contains("s ahead of the controllers' clocks"));
    let metadata = &cluster.config().metadata_nodes[0].url;
    let status =
        Command::new(testkit::dmq()).args(["cluster", "status", "--metadata", metadata]).output().unwrap();
    let text = String::from_utf8_lossy(&status.stdout);
    assert!(text.contains("broker 101: the clock is") && !status.status.success(), "{text}");
    for _ in 0..2 {
        wait_for_retention(&rest).await;
    }
    assert_eq!(rest.first_offset("orders").await, Some(0), "started with a clock that is 10 days ahead");
    assert_eq!(rest.committed_offset("nightly-job").await, Some(2));

    // With a clock that is two hours behind, all records seem to come from the future.
    clock.set("-2h").unwrap();
    wait_until("the clock is behind", DEADLINE, async || {
        rest.wrong_clock().await.is_some_and(|detail| detail.contains("s behind the controllers' clocks"))
    })
    .await;
    assert_eq!(rest.write("orders", Some(now_ms())).await, 3);
    rest.write("short-lived", Some(now_ms())).await;

    // The broker recovers without a restart and deletes records by time again.
    clock.set("+0").unwrap();
    wait_until("the clock is correct", DEADLINE, async || rest.wrong_clock().await.is_none()).await;
    wait_until("old records are deleted", DEADLINE, async || {
        rest.first_offset("short-lived").await == Some(1)
    })
    .await;

    // The clock jumps while the broker runs.
    clock.set("+8d").unwrap();
    wait_until("the jump is noticed", DEADLINE, async || rest.wrong_clock().await.is_some()).await;
    for _ in 0..2 {
        wait_for_retention(&rest).await;
    }
    assert_eq!(rest.first_offset("orders").await, Some(0), "after a jump by 8 days");
    assert_eq!(rest.committed_offset("nightly-job").await, Some(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_does_not_forget_that_the_clock_was_behind() {
    let (mut cluster, rest) = start().await;
    for (name, settings) in [("orders", [("retention.ms", WEEK_MS)]), ("by-size", [("retention.bytes", "0")])]
    {
        cluster.client().call(&api::create_topic(&topic(name, &settings))).await.unwrap();
    }
    let clock = SkewedClock::new(cluster.directory().join("clock")).unwrap();
    clock.set("-10d").unwrap();
    cluster.terminate("broker-101").await;
    let process = cluster.local().process_mut("broker-101").unwrap();
    for (name, value) in clock.variables() {
        process.set_variable(name, value);
    }
    cluster.restart("broker-101").await;
    cluster.wait_until_ready().await;
    wait_until("the broker reports its clock", DEADLINE, async || rest.wrong_clock().await.is_some()).await;
    let port = cluster.config().brokers[0].kafka_port.unwrap();
    let kafka = KafkaCluster::new([Address::new("127.0.0.1", port)], ClusterOptions::default());
    produce(&kafka, "orders", batch_with_header_time(1, &[-1], -1)).await;
    wait_for_retention(&rest).await;
    cluster.terminate("broker-101").await;

    // The kernel's clock is not skewed, so the file needs the time that it would have got.
    let segment = cluster.directory().join("broker-101/orders-0/00000000000000000000.log");
    let segment = File::options().append(true).open(segment).unwrap();
    segment.set_modified(SystemTime::now() - Duration::from_hours(10 * 24)).unwrap();
    clock.set("+0").unwrap();
    cluster.restart("broker-101").await;
    cluster.wait_until_ready().await;
    // This deletion shows that the clock is confirmed.
    cluster.client().call(&api::create_topic(&topic("by-age", &[("retention.ms", "1")]))).await.unwrap();
    rest.write("by-age", None).await;
    wait_until("old records are deleted", DEADLINE, async || rest.first_offset("by-age").await == Some(1))
        .await;
    wait_for_retention(&rest).await;
    assert_eq!(rest.first_offset("orders").await, Some(0));
}

//! Small requests with batches that are large after decompression.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use common::{BrokerId, Offset, PartitionId};
use http_api::{CreateTopicRequest, records::RecordPage};
use kafka_client::{
    Address, Cluster as KafkaCluster, ClusterOptions, Compression, Connection, ConnectionOptions, ErrorCode,
    Producer, ProducerOptions,
};
use kafka_wire::{
    Records,
    messages::{
        ProduceRequest,
        produce::{PartitionProduceData, PartitionProduceResponse, TopicProduceData},
    },
};
use metadata_client::api;
use runtime::metrics::ProcessMetrics;
use testkit::{Cluster, Storage};
use tokio::task::JoinSet;

use crate::{TOPIC, bystander::Bystander, is_long_run};

const MIB: usize = 1 << 20;

/// Number of clients that send such batches concurrently.
const SENDERS: usize = 30;

/// Maximum growth of the broker's memory: the limit for decompression and the reserves of the
/// allocator.
const GROWTH_BYTES_MAX: u64 = 320 << 20;

/// The memory for reads has a share of 64 MiB for each core, within these bounds.
fn read_shares() -> usize {
    std::thread::available_parallelism().unwrap().get().clamp(3, 16)
}

/// Concurrent reads for each share. Without a limit, they would exceed it on any machine.
const READS_PER_SHARE: usize = 10;

/// Maximum growth for reads: their documented memory, which covers the unsent responses, and the
/// free blocks that the allocator keeps.
fn read_memory_bytes() -> u64 {
    (read_shares() * 64 * MIB + 32 * MIB) as u64
}

/// Two topics whose batches are rewritten, and one with the default settings.
const COMPACTED: &str = "compacted";
const CONVERTED: &str = "converted";
const STORED: &str = "stored";

/// A cluster with one broker and these topics.
struct TestCluster {
    cluster: Cluster,
    kafka: Address,
    rest: String,
    pid: u32,
}

impl TestCluster {
    async fn start() -> Self {
        let mut cluster = Cluster::start(testkit::dmq(), Storage::Sqlite, |spec| {
            (spec.nodes, spec.brokers) = (1, 1);
        })
        .await;
        let settings = [
            (TOPIC, None),
            (COMPACTED, Some(("cleanup.policy", "compact"))),
            (CONVERTED, Some(("compression.type", "lz4"))),
            (STORED, None),
        ];
        for (name, setting) in settings {
            let setting = setting.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let topic = CreateTopicRequest {
                topic_name: name.to_owned(),
                num_partitions: Some(1),
                replication_factor: Some(1),
                configs: setting.into_iter().collect::<BTreeMap<_, _>>(),
                ..CreateTopicRequest::default()
            };
            cluster.client().call(&api::create_topic(&topic)).await.unwrap();
        }
        let broker = &cluster.config().brokers[0];
        let kafka = Address::new("127.0.0.1", broker.kafka_port.unwrap());
        let rest = broker.url.clone();
        let pid = cluster.local().process("broker-101").unwrap().pid().unwrap();
        Self { cluster, kafka, rest, pid }
    }

    async fn connect(&self) -> Connection {
        Connection::open(&self.kafka, &ConnectionOptions::default()).await.unwrap()
    }

    /// Checks that the broker has always been ONLINE. Otherwise its partitions would have a new
    /// leader epoch.
    async fn assert_never_offline(&self) {
        let broker = self.cluster.client().call(&api::broker(BrokerId(101))).await.unwrap();
        assert_eq!(broker.status, common::BrokerStatus::Online);
        let topic = self.cluster.client().call(&api::topic(TOPIC)).await.unwrap();
        assert_eq!(topic.partitions[0].leader_epoch.0, 0, "the leader has not changed");
    }
}

/// Samples the largest resident memory of a process.
struct MemoryPeak {
    stop: Arc<AtomicBool>,
    bytes: Arc<AtomicU64>,
    before: u64,
}

impl MemoryPeak {
    fn start(pid: u32) -> Self {
        let resident =
            move || ProcessMetrics::read(Some(pid)).map_or(0, |process| process.resident_memory_bytes);
        let stop = Arc::new(AtomicBool::new(false));
        let bytes = Arc::new(AtomicU64::new(0));
        let before = resident();
        let stopped = stop.clone();
        let largest = bytes.clone();
        std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                largest.fetch_max(resident(), Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        Self { stop, bytes, before }
    }

    fn assert_below(self, limit_bytes: u64, what: &str) {
        self.stop.store(true, Ordering::Relaxed);
        let growth = self.bytes.load(Ordering::Relaxed).saturating_sub(self.before);
        println!("{what}: memory grew by {} MiB", growth >> 20);
        assert!(growth < limit_bytes, "{what}: memory grew by {} MiB", growth >> 20);
    }
}

fn batch(codec: Compression, records: usize, key: Option<&[u8]>, value_bytes: usize) -> Bytes {
    let mut builder = record_batch::BatchBuilder::new(codec);
    let value = vec![0; value_bytes];
    for _ in 0..records {
        builder.record(1_700_000_000_000, key, Some(&value));
    }
    builder.build(Offset(0)).unwrap().into()
}

async fn produce(connection: &Connection, topic: &str, batch: &Bytes) -> PartitionProduceResponse {
    let data = PartitionProduceData { index: 0, records: Records::Bytes(batch.clone()) };
    let topic =
        TopicProduceData { name: topic.into(), partition_data: vec![data], ..TopicProduceData::default() };
    let request =
        ProduceRequest { acks: 1, timeout_ms: 10_000, topic_data: vec![topic], ..ProduceRequest::default() };
    let pending = connection.start(&request, 9, Duration::from_secs(60)).await.unwrap();
    pending.response().await.unwrap().responses[0].partition_responses[0].clone()
}

/// Thirty clients send batches of a few KB that decompress to 60 MiB, to topics whose batches are
/// checked or converted. The broker stays ONLINE, serves other clients, and keeps its memory limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decompression_bombs_do_not_stop_a_broker() {
    let test = TestCluster::start().await;
    let bombs = [
        (COMPACTED, batch(Compression::Zstd, 1, Some(b"k"), 60 * MIB)),
        (COMPACTED, batch(Compression::Gzip, 60, Some(b"k"), MIB)),
        // Records without keys. Each could cause its own error.
        (COMPACTED, batch(Compression::Zstd, 300_000, None, 0)),
        (CONVERTED, batch(Compression::Zstd, 1, None, 60 * MIB)),
        (STORED, batch(Compression::Zstd, 1, None, 60 * MIB)),
    ];
    let bystander = Bystander::start(test.kafka.port);
    bystander.wait_for_writes(20).await;
    let peak = MemoryPeak::start(test.pid);
    let stop = Arc::new(AtomicBool::new(false));
    let mut senders = JoinSet::new();
    for index in 0..SENDERS {
        let connection = test.connect().await;
        let (topic, bomb) = bombs[index % bombs.len()].clone();
        let stop = stop.clone();
        senders.spawn(async move {
            let mut sent = 0;
            while !stop.load(Ordering::Relaxed) {
                let response = produce(&connection, topic, &bomb).await;
                let lacks_keys = (topic, response.error_code) == (COMPACTED, ErrorCode::INVALID_RECORD);
                assert!(
                    !lacks_keys || response.record_errors.len() <= 100,
                    "the number of errors is limited"
                );
                assert_ne!(response.error_code, ErrorCode::CORRUPT_MESSAGE);
                sent += 1;
            }
            sent
        });
    }
    let written_before = bystander.written();
    // Small batches for the same compacted topic are still accepted.
    let cluster = KafkaCluster::new([test.kafka.clone()], ClusterOptions::default());
    let producer = Producer::new(cluster, ProducerOptions::default());
    for _ in 0..if is_long_run() { 500 } else { 20 } {
        let record = kafka_client::NewRecord { key: Some(b"a"), value: Some(b"b"), ..Default::default() };
        producer.send(COMPACTED, Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
    }
    bystander.wait_for_writes(if is_long_run() { 5_000 } else { 100 }).await;
    test.assert_never_offline().await;
    stop.store(true, Ordering::Relaxed);
    let written = bystander.written() - written_before;
    let rounds: usize = senders.join_all().await.into_iter().min().unwrap();
    peak.assert_below(GROWTH_BYTES_MAX, "batches for topics that decompress them");
    bystander.stop().await;
    // If its records waited in the same queue as the batches, each would take one round.
    println!("another client wrote {written} records during {rounds} rounds of batches");
    assert!(2 * rounds < written, "{written} records during {rounds} rounds");
    test.assert_never_offline().await;
}

/// REST reads use limited memory regardless of the stored batches, and can continue after a record
/// that is too large.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_of_decompression_bombs_use_limited_memory() {
    let test = TestCluster::start().await;
    let connection = test.connect().await;
    let many = batch(Compression::Zstd, 40, Some(b"k"), MIB);
    let huge = batch(Compression::Zstd, 1, None, 60 * MIB);
    for bomb in [&many, &huge, &batch(Compression::None, 1, None, 100_000)] {
        assert_eq!(produce(&connection, STORED, bomb).await.error_code, ErrorCode::NONE);
    }
    let peak = MemoryPeak::start(test.pid);
    let http = reqwest::Client::new();
    let read = async |offset: i64| {
        let url = format!("{}/api/v1/topics/{STORED}/partitions/0/records?offset={offset}", test.rest);
        http.get(url).send().await.unwrap()
    };
    let mut next = 0;
    while next < 40 {
        let response = read(next).await;
        assert!(response.status().is_success(), "{}", response.text().await.unwrap());
        let page: RecordPage = response.json().await.unwrap();
        assert_eq!(page.records[0].offset.0, next);
        assert!(page.records.len() < 10, "the size of a page is limited");
        next = page.next_offset.0;
    }
    let problem: serde_json::Value = {
        let response = read(next).await;
        assert_eq!(response.status(), 413);
        response.json().await.unwrap()
    };
    assert_eq!((&problem["code"], &problem["nextOffset"]), (&"RECORD_TOO_LARGE".into(), &41.into()));
    let last: RecordPage = read(41).await.json().await.unwrap();
    assert_eq!(last.records.len(), 1);
    let reads = (0..41).cycle().take(READS_PER_SHARE * read_shares()).map(read);
    futures_util::future::join_all(reads).await;
    peak.assert_below(read_memory_bytes(), "reads over REST");
    test.assert_never_offline().await;
}

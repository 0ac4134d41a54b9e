//! Records survive failures of brokers. A producer runs while partition leaders are killed one
//! after the other or paused, and while all brokers are killed at once. No acknowledged record may
//! be lost, repeated or reordered.

use std::{
    collections::BTreeMap,
    os::unix::fs::FileExt as _,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::{BrokerId, Offset, PartitionEpoch, PartitionId};
use kafka_client::{
    Address, ClusterOptions, Connection, ConnectionOptions, Consumer, ConsumerOptions, Delivery, NewRecord,
    OffsetSpec, Producer, ProducerOptions, Record, StartAt, TopicPartition,
};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic, PartitionData},
    },
};
use metadata_client::api;
use record_batch::Batch;
use testkit::{Cluster, Storage, cluster, eventually};
use tokio::task::JoinSet;

use crate::{
    dmq,
    metrics::Scrape,
    producing::{client, client_with},
    topic,
};

pub(crate) const TOPIC: &str = "kept";
const PARTITIONS: i32 = 4;
const DEADLINE: Duration = Duration::from_secs(60);

/// Pause of [`NumberProducer`] after 20 records. On a machine with few cores, brokers need the CPU
/// time for their recovery.
const PRODUCER_PAUSE: Duration = Duration::from_millis(10);

/// Number of records that must be acknowledged between two failures.
pub(crate) const RECORDS_BETWEEN: usize = 400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_failures_of_leaders() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, i64::from(PARTITIONS), 3))).await.unwrap();
    let producer = NumberProducer::start(&cluster);
    for round in 0..3 {
        producer.wait_for_records(RECORDS_BETWEEN).await;
        let leader = leader_of(&cluster, PartitionId(round)).await;
        cluster.kill(&cluster::broker_name(leader)).await;
        producer.wait_for_records(RECORDS_BETWEEN).await;
        cluster.restart(&cluster::broker_name(leader)).await;
        cluster.wait_until_in_sync(TOPIC).await;
    }
    // After it resumes, a paused leader does not know that it was replaced.
    let paused = leader_of(&cluster, PartitionId(3)).await;
    cluster.pause(&cluster::broker_name(paused));
    producer.wait_for_records(RECORDS_BETWEEN).await;
    cluster.resume(&cluster::broker_name(paused));
    cluster.wait_until_in_sync(TOPIC).await;
    for id in 101..=103 {
        cluster.kill(&cluster::broker_name(BrokerId(id))).await;
    }
    for id in 101..=103 {
        cluster.restart(&cluster::broker_name(BrokerId(id))).await;
    }
    producer.wait_for_records(RECORDS_BETWEEN).await;
    cluster.wait_until_in_sync(TOPIC).await;
    let acknowledged = producer.stop().await;
    let stored = read_all(&cluster).await;
    for (partition, records) in &stored {
        let mut sorted = records.clone();
        sorted.dedup();
        assert_eq!(sorted.len(), records.len(), "partition {partition} has a repeated record");
        assert!(
            records.is_sorted_by(|a, b| a.1 < b.1),
            "partition {partition} has repeated or reordered records"
        );
    }
    let stored: BTreeMap<u64, (PartitionId, Offset)> = stored
        .iter()
        .flat_map(|(partition, records)| {
            records.iter().map(|(offset, value)| (*value, (*partition, *offset)))
        })
        .collect();
    for (value, partition) in &acknowledged {
        assert_eq!(stored.get(value), Some(partition), "record {value} was acknowledged at {partition:?}");
    }
}

/// A bit changes on the disk of a replica while its broker is down. No client receives the damaged
/// records, and another replica repairs them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bit_rot_is_repaired_from_another_replica() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, i64::from(PARTITIONS), 3))).await.unwrap();
    let producer = NumberProducer::start(&cluster);
    producer.wait_for_records(RECORDS_BETWEEN).await;
    let acknowledged = producer.stop().await;
    cluster.wait_until_in_sync(TOPIC).await;
    let damaged = leader_of(&cluster, PartitionId(0)).await;
    cluster.terminate(&cluster::broker_name(damaged)).await;
    flip_a_bit(&cluster, damaged);
    cluster.restart(&cluster::broker_name(damaged)).await;
    cluster.wait_until_in_sync(TOPIC).await;
    // After the repair, it returns all records again.
    eventually("the damaged replica is repaired", DEADLINE, async || {
        let (records, error) = read_at(&cluster, damaged).await;
        if records == acknowledged.values().filter(|(partition, _)| partition.0 == 0).count() {
            Ok(())
        } else {
            Err(format!("{records} records, then {error:?}"))
        }
    })
    .await;
    // The records are readable before the broker logs their repair.
    let log = cluster.local().process(&cluster::broker_name(damaged)).unwrap().member().log;
    eventually("the log reports the repair", DEADLINE, async || {
        let text = std::fs::read_to_string(&log).unwrap();
        if text.contains("partition.repaired") { Ok(()) } else { Err(text) }
    })
    .await;
}

/// A bit changes in an old segment of a follower that no client reads. The scrubber finds the
/// damage, and the original bytes are restored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrubber_repairs_bit_rot_in_cold_data() {
    let scrub_interval = "log.scrub.interval.ms=1".to_owned();
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.settings.push(scrub_interval)).await;
    let mut request = topic(TOPIC, i64::from(PARTITIONS), 3);
    request.configs.insert("segment.bytes".into(), "4096".into());
    cluster.client().call(&api::create_topic(&request)).await.unwrap();
    let producer = NumberProducer::start(&cluster);
    producer.wait_for_records(RECORDS_BETWEEN).await;
    producer.stop().await;
    cluster.wait_until_in_sync(TOPIC).await;
    let leader = leader_of(&cluster, PartitionId(0)).await;
    let follower = cluster.config().brokers.iter().find(|config| config.id != leader).unwrap();
    let segment = dir_of_partition_0(&cluster, follower.id).join("00000000000000000000.log");
    let (records, _) = read_at(&cluster, leader).await;
    let written = eventually("the first segment is complete", DEADLINE, async || {
        let bytes = std::fs::read(&segment).unwrap();
        let end =
            Batch::all(&bytes).map_while(Result::ok).last().ok_or("it is empty")?.header().next_offset().0;
        let is_complete =
            usize::try_from(end) == Ok(records) || segment.with_file_name(format!("{end:020}.log")).exists();
        is_complete.then_some(bytes).ok_or("it lacks batches")
    })
    .await;
    flip_a_bit(&cluster, follower.id);
    let http = reqwest::Client::new();
    eventually("the damage is found and repaired", DEADLINE, async || {
        let metrics = Scrape::fetch(&http, &follower.url).await;
        let of = |name: &str| metrics.value(name).unwrap_or_default();
        let found = of("dmq_log_damages_total");
        let repaired = of("dmq_log_repairs_total");
        if found >= 1.0 && repaired >= 1.0 {
            Ok(())
        } else {
            Err(format!("{found} found, {repaired} repaired"))
        }
    })
    .await;
    assert_eq!(std::fs::read(&segment).unwrap(), written, "the original bytes are restored");
}

/// The directory of a partition disappears on the leader and on a follower, so that they cannot
/// create segments. Both leave the ISR, the third replica leads, and producers continue. The
/// replicas return when their directories are back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_disks_do_not_affect_other_replicas() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let mut request = topic(TOPIC, i64::from(PARTITIONS), 3);
    // Segments are small, and one replica is enough to continue.
    request.configs.extend(
        [("segment.bytes", "4096"), ("min.insync.replicas", "1")]
            .map(|(name, value)| (name.into(), value.into())),
    );
    cluster.client().call(&api::create_topic(&request)).await.unwrap();
    let producer = NumberProducer::start(&cluster);
    producer.wait_for_records(RECORDS_BETWEEN).await;
    let leader = leader_of(&cluster, PartitionId(0)).await;
    let follower = [101, 102, 103].map(BrokerId).into_iter().find(|id| *id != leader).unwrap();
    for failed in [leader, follower] {
        let dir = dir_of_partition_0(&cluster, failed);
        let moved = dir.with_extension("aside");
        std::fs::rename(&dir, &moved).unwrap();
        // The file prevents the broker from creating a new directory.
        std::fs::write(&dir, "").unwrap();
    }
    eventually("both replicas leave the ISR and report an error", DEADLINE, async || {
        let isr = isr_of_partition_0(&cluster).await?;
        if isr.contains(&leader) || isr.contains(&follower) {
            return Err(format!("in sync: {isr:?}"));
        }
        for failed in [leader, follower] {
            let error = storage_error(&cluster, failed).await;
            error.ok_or_else(|| format!("broker {failed} reports no error"))?;
        }
        Ok(())
    })
    .await;
    // They stay out of the ISR, and producers do not wait for them.
    let epoch = epoch_of_partition_0(&cluster).await;
    producer.wait_for_records(5 * RECORDS_BETWEEN).await;
    assert_eq!(epoch_of_partition_0(&cluster).await, epoch, "the ISR changes without a reason");
    for failed in [leader, follower] {
        let dir = dir_of_partition_0(&cluster, failed);
        std::fs::remove_file(&dir).unwrap();
        std::fs::rename(dir.with_extension("aside"), &dir).unwrap();
    }
    cluster.wait_until_in_sync(TOPIC).await;
    let acknowledged = producer.stop().await;
    let stored = read_all(&cluster).await;
    let stored: BTreeMap<u64, PartitionId> = stored
        .iter()
        .flat_map(|(partition, records)| records.iter().map(|(_, value)| (*value, *partition)))
        .collect();
    for (value, (partition, _)) in &acknowledged {
        assert_eq!(stored.get(value), Some(partition), "record {value} was acknowledged");
    }
}

async fn isr_of_partition_0(cluster: &Cluster) -> Result<Vec<BrokerId>, String> {
    let topic = cluster.client().call(&api::topic(TOPIC)).await.map_err(|error| error.to_string())?;
    Ok(topic.partitions[0].isr.clone())
}

async fn epoch_of_partition_0(cluster: &Cluster) -> PartitionEpoch {
    let topic = cluster.client().call(&api::topic(TOPIC)).await.unwrap();
    topic.partitions[0].partition_epoch
}

/// The storage error of partition 0 on a broker.
async fn storage_error(cluster: &Cluster, broker: BrokerId) -> Option<String> {
    let url = cluster.config().brokers.iter().find(|config| config.id == broker).unwrap().url.clone();
    let request =
        metadata_client::HttpRequest::get(format!("{url}{}", http_api::routes::STORAGE_STATUS.path));
    let reply = metadata_client::HttpClient::default().send(request).await.unwrap();
    let status: http_api::StorageStatus = reply.json().unwrap();
    let replica = status
        .partitions
        .into_iter()
        .find(|replica| replica.topic_name.as_str() == TOPIC && replica.partition == PartitionId(0));
    replica.unwrap().storage_error
}

/// The directory of partition 0 on a broker. It may be missing.
fn dir_of_partition_0(cluster: &Cluster, broker: BrokerId) -> PathBuf {
    let config = cluster.config().brokers.iter().find(|config| config.id == broker).unwrap();
    let dirs = std::fs::read_dir(&config.data_dir).unwrap().map(|entry| entry.unwrap().path());
    let mut found = dirs.filter(|path| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.starts_with(&format!("{TOPIC}-0")) && !name.ends_with(".aside")
    });
    found.next().unwrap()
}

/// A consumer that names its rack is sent to the replica in this rack, which returns committed
/// records (KIP-392). If that replica fails, the leader serves the consumer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_reads_from_the_replica_in_its_rack() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    cluster.client().call(&api::create_topic(&topic(TOPIC, i64::from(PARTITIONS), 3))).await.unwrap();
    let producer = NumberProducer::start(&cluster);
    producer.wait_for_records(RECORDS_BETWEEN).await;
    let acknowledged = producer.stop().await;
    let of_partition_0 = acknowledged.values().filter(|(partition, _)| partition.0 == 0).count();
    let leader = leader_of(&cluster, PartitionId(0)).await;
    let near = cluster.config().brokers.iter().find(|config| config.id != leader).unwrap().clone();
    let rack = near.rack.clone().unwrap();
    let at_leader = fetch_from(&cluster, leader, &rack).await;
    assert_eq!((at_leader.preferred_read_replica, at_leader.records.len()), (near.id.0, 0));
    // The follower learns the high watermark a moment later.
    eventually("the follower returns all acknowledged records", DEADLINE, async || {
        let (records, error) = read_at(&cluster, near.id).await;
        if records >= of_partition_0 { Ok(()) } else { Err(format!("{records} records, then {error:?}")) }
    })
    .await;
    let elsewhere = fetch_from(&cluster, leader, "another-rack").await;
    assert_eq!(elsewhere.preferred_read_replica, -1);
    assert!(!elsewhere.records.is_empty(), "no replica is in this rack, so the leader responds");
    cluster.kill(&cluster::broker_name(near.id)).await;
    eventually("the leader serves its rack", DEADLINE, async || {
        let data = fetch_from(&cluster, leader, &rack).await;
        if data.preferred_read_replica == -1 && !data.records.is_empty() {
            Ok(())
        } else {
            Err(format!("{data:?}"))
        }
    })
    .await;
}

/// Fetches partition 0 from its start for a consumer in `rack`.
async fn fetch_from(cluster: &Cluster, broker: BrokerId, rack: &str) -> PartitionData {
    let config = cluster.config().brokers.iter().find(|config| config.id == broker).unwrap();
    let address = Address::new(config.host.clone(), config.kafka_port.unwrap());
    let connection = Connection::open(&address, &ConnectionOptions::default()).await.unwrap();
    let topic = cluster.client().call(&api::topic(TOPIC)).await.unwrap();
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topics =
        vec![FetchTopic { topic: TOPIC.to_owned(), topic_id: topic.topic_id.0, partitions: vec![partition] }];
    let request = FetchRequest { topics, rack_id: rack.to_owned(), ..Default::default() };
    let mut response = connection.call(&request).await.unwrap();
    response.responses.remove(0).partitions.remove(0)
}

/// Changes a bit in the middle of the log of partition 0. Writes in place, because the broker
/// may read at any time.
fn flip_a_bit(cluster: &Cluster, broker: BrokerId) {
    let segment = dir_of_partition_0(cluster, broker).join("00000000000000000000.log");
    let file = std::fs::File::options().read(true).write(true).open(&segment).unwrap();
    let middle = file.metadata().unwrap().len() / 2;
    let mut byte = [0];
    file.read_exact_at(&mut byte, middle).unwrap();
    file.write_all_at(&[byte[0] ^ 1], middle).unwrap();
}

/// Reads partition 0 from a leader or follower. Returns the number of records and the final error
/// code.
async fn read_at(cluster: &Cluster, broker: BrokerId) -> (usize, ErrorCode) {
    let config = cluster.config().brokers.iter().find(|config| config.id == broker).unwrap();
    let address = Address::new(config.host.clone(), config.kafka_port.unwrap());
    let connection = Connection::open(&address, &ConnectionOptions::default()).await.unwrap();
    let topic = cluster.client().call(&api::topic(TOPIC)).await.unwrap();
    let mut count = 0;
    let mut from = 0;
    loop {
        let partition =
            FetchPartition { fetch_offset: from, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics = vec![FetchTopic {
            topic: TOPIC.to_owned(),
            topic_id: topic.topic_id.0,
            partitions: vec![partition],
        }];
        // Followers only serve consumers that name a rack.
        let request = FetchRequest { topics, rack_id: "elsewhere".to_owned(), ..Default::default() };
        let response = connection.call(&request).await.unwrap();
        let data = &response.responses[0].partitions[0];
        let records = data.records.bytes().unwrap().clone();
        if records.is_empty() {
            return (count, data.error_code);
        }
        for batch in Batch::all(&records) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            count += usize::try_from(batch.header().next_offset() - batch.header().base_offset).unwrap();
            from = batch.header().next_offset().0;
        }
    }
}

/// A producer that writes consecutive numbers to all partitions in turn until it is stopped.
pub(crate) struct NumberProducer {
    acknowledged: tokio::sync::watch::Receiver<BTreeMap<u64, (PartitionId, Offset)>>,
    stop: Arc<AtomicBool>,
    task: JoinSet<()>,
}

impl NumberProducer {
    pub(crate) fn start(cluster: &Cluster) -> Self {
        let producer = Producer::new(impatient_client(cluster), ProducerOptions::default());
        let stop = Arc::new(AtomicBool::new(false));
        let (report, acknowledged) = tokio::sync::watch::channel(BTreeMap::new());
        let mut task = JoinSet::new();
        task.spawn({
            let stop = Arc::clone(&stop);
            async move {
                let mut waiting: Vec<(u64, Delivery)> = Vec::new();
                for value in 0_u64.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let partition = PartitionId(i32::try_from(value % 4).unwrap());
                    let bytes = value.to_be_bytes();
                    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(&bytes), headers: &[] };
                    waiting.push((value, producer.send(TOPIC, Some(partition), &record).await.unwrap()));
                    if waiting.len() == 20 {
                        collect_results(&mut waiting, &report).await;
                        tokio::time::sleep(PRODUCER_PAUSE).await;
                    }
                }
                collect_results(&mut waiting, &report).await;
            }
        });
        Self { acknowledged, stop, task }
    }

    /// Waits until `more` further records are acknowledged.
    pub(crate) async fn wait_for_records(&self, more: usize) {
        let before = self.acknowledged.borrow().len();
        eventually("the producer makes progress", DEADLINE, async || {
            let now = self.acknowledged.borrow().len();
            if now >= before + more { Ok(()) } else { Err(format!("{now} after {before}")) }
        })
        .await;
    }

    pub(crate) async fn stop(self) -> BTreeMap<u64, (PartitionId, Offset)> {
        self.stop.store(true, Ordering::Relaxed);
        self.task.join_all().await;
        self.acknowledged.borrow().clone()
    }
}

async fn collect_results(
    waiting: &mut Vec<(u64, Delivery)>,
    report: &tokio::sync::watch::Sender<BTreeMap<u64, (PartitionId, Offset)>>,
) {
    for (value, delivery) in waiting.drain(..) {
        // A record without an acknowledgement may or may not be stored.
        if let Ok(ack) = delivery.acked().await
            && let Some(offset) = ack.offset
        {
            report.send_modify(|acknowledged| {
                acknowledged.insert(value, (ack.partition, offset));
            });
        }
    }
}

/// Returns a client that soon tries another broker if one does not respond.
fn impatient_client(cluster: &Cluster) -> kafka_client::Cluster {
    // A paused broker does not respond. The producer must try the next one soon.
    let connection =
        ConnectionOptions { request_timeout: Duration::from_secs(2), ..ConnectionOptions::default() };
    client_with(cluster, ClusterOptions { connection, ..ClusterOptions::default() })
}

async fn leader_of(cluster: &Cluster, partition: PartitionId) -> BrokerId {
    cluster.client().call(&api::partition_leader(TOPIC, partition)).await.unwrap().broker_id
}

/// Reads all offsets and values, by partition.
pub(crate) async fn read_all(cluster: &Cluster) -> BTreeMap<PartitionId, Vec<(Offset, u64)>> {
    let kafka = client(cluster);
    let partitions = || (0..PARTITIONS).map(|id| TopicPartition::new(TOPIC, PartitionId(id)));
    let ends = kafka.offsets(partitions().map(|partition| (partition, OffsetSpec::Latest))).await.unwrap();
    let mut consumer = Consumer::new(kafka, ConsumerOptions::default());
    consumer.assign(partitions().map(|partition| (partition, StartAt::Offset(Offset(0))))).await.unwrap();
    let mut stored: BTreeMap<PartitionId, Vec<(Offset, u64)>> = BTreeMap::new();
    let at_end = |consumer: &Consumer| {
        ends.iter().all(|(partition, end)| consumer.position(TOPIC, partition.partition) >= *end)
    };
    while !at_end(&consumer) {
        let fetched = tokio::time::timeout(DEADLINE, consumer.next()).await.unwrap().unwrap();
        let records = stored.entry(fetched.partition).or_default();
        let add = |record: Record<'_>| {
            let value = record.value.unwrap().try_into().unwrap();
            records.push((record.offset, u64::from_be_bytes(value)));
            true
        };
        fetched.for_each_record(add).unwrap();
    }
    stored
}

//! The two measurements: consuming a backlog of stored records, and consuming new records produced
//! at a fixed rate.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bench::{
    Measurement, Measurements, Measuring,
    data::{self, Bootstrap, LoadOptions, ProduceOptions, TopicOptions, UsageSampler},
    measurement::{latency_histogram, record},
};
use common::{BrokerId, PartitionId};
use drill::{DrillError, progress};
use futures_util::FutureExt as _;
use hdrhistogram::Histogram;
use kafka_client::{Cluster, ClusterOptions, ProducerOptions, TopicPartition, cluster::TopicMetadata};
use record_batch::Batch;
use runtime::clock::unix_ms;
use tokio::{task::JoinSet, time::timeout};
use uuid::Uuid;

use super::group::{join, start_at_earliest, wait_for_failure};
use crate::{
    BenchCluster,
    share_consumer::{AcquiredRecords, ShareConsumer, ShareConsumerOptions},
};

/// Maximum time without an acknowledged record.
const PATIENCE: Duration = Duration::from_secs(30);

/// The interval at which an idle consumer checks whether the measurement has ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct ShareGroupsOptions {
    pub consumers: usize,
    pub partitions: usize,
    /// Number of stored records that the consumers read at full speed.
    pub records: u64,
    /// Size of each value.
    pub value_bytes: usize,
    /// Records per second while the latency is measured.
    pub rate: u32,
    /// Duration of the latency measurement.
    pub duration: Duration,
}

/// Measures share groups.
///
/// # Errors
/// If the cluster cannot be used, or not all records are acknowledged.
pub fn measure<'a>(cluster: &'a BenchCluster, options: &'a ShareGroupsOptions) -> Measuring<'a> {
    Box::pin(async move {
        cluster.wait_for_coordinators().await?;
        let ShareGroupsOptions { consumers, partitions, value_bytes, rate, .. } = options;
        progress!("measuring {} stored records", options.records);
        let bench = ShareGroupBench::prepare(cluster, options).await?;
        bench.produce(options.records, None).await?;
        let usage = UsageSampler::start(&bench.client);
        let stored = bench.run(options.records).await?;
        let counts = cpu_time(&usage);
        cluster.delete_topics().await;
        let per_second = options.records as f64 / stored.elapsed.as_secs_f64().max(1e-9);
        let name = "stored records: fetch and acknowledge";
        let throughput = Measurement {
            per_second: Some(per_second),
            refused: stored.refused,
            counts,
            ..Measurement::from_histogram(name, &stored.rounds_us)
        };

        progress!("measuring {rate} records per second");
        let bench = ShareGroupBench::prepare(cluster, options).await?;
        let records = u64::from(*rate) * options.duration.as_secs().max(1);
        let (new, ()) = tokio::try_join!(bench.run(records), bench.produce(records, Some(*rate)))?;
        cluster.delete_topics().await;
        let name = format!("{rate} records/s: written to acknowledged");
        let latency =
            Measurement { refused: new.refused, ..Measurement::from_histogram(name, &new.latencies_us) };
        let setting = format!("{consumers} consumers, {partitions} partitions, {value_bytes} bytes");
        Ok(Measurements { setting, measurements: vec![throughput, latency] })
    })
}

/// Returns the CPU time of the brokers since the start, if they run on this machine.
fn cpu_time(usage: &UsageSampler) -> BTreeMap<&'static str, u64> {
    let brokers = usage.finish();
    let cpu_ms = 1000.0 * brokers.iter().map(|broker| broker.cpu_seconds).sum::<f64>();
    (!brokers.is_empty()).then_some(("brokersCpuMs", cpu_ms as u64)).into_iter().collect()
}

/// A topic and a group that reads it.
struct ShareGroupBench<'a> {
    client: Cluster,
    bootstrap: Bootstrap,
    topic: Arc<TopicMetadata>,
    group_id: String,
    options: &'a ShareGroupsOptions,
}

/// The result of all consumers.
struct ConsumedRecords {
    /// Latencies of a fetch and its acknowledgement.
    rounds_us: Histogram<u64>,
    /// Time from a record's timestamp until the broker confirms its acknowledgement.
    latencies_us: Histogram<u64>,
    refused: u64,
    /// Time until the last acknowledgement.
    elapsed: Duration,
}

impl ConsumedRecords {
    fn new() -> Self {
        let rounds_us = latency_histogram();
        let latencies_us = latency_histogram();
        Self { rounds_us, latencies_us, refused: 0, elapsed: Duration::ZERO }
    }

    fn merge(&mut self, other: &Self) {
        let same_bounds = "all histograms have the same bounds";
        self.rounds_us.add(&other.rounds_us).expect(same_bounds);
        self.latencies_us.add(&other.latencies_us).expect(same_bounds);
        self.refused += other.refused;
        self.elapsed = self.elapsed.max(other.elapsed);
    }
}

impl<'a> ShareGroupBench<'a> {
    /// Creates a topic, and a group that starts with its first record.
    async fn prepare(cluster: &BenchCluster, options: &'a ShareGroupsOptions) -> Result<Self, DrillError> {
        let name = cluster.create_topic(options.partitions).await?;
        let client = cluster.connect_patiently();
        for id in client.topic(&name).await?.partition_ids() {
            client.await_leader(&name, id).await?;
        }
        let topic = client.topic(&name).await?;
        let group_id = format!("bench-share-{}", Uuid::new_v4().simple());
        start_at_earliest(&client, &group_id).await?;
        let bootstrap =
            Bootstrap { addresses: cluster.addresses().to_vec(), options: ClusterOptions::default() };
        Ok(Self { client, bootstrap, topic, group_id, options })
    }

    async fn produce(&self, records: u64, rate: Option<u32>) -> Result<(), DrillError> {
        let topic = TopicOptions {
            name: Some(self.topic.name.to_string()),
            partitions: i32::try_from(self.options.partitions).unwrap_or(i32::MAX),
            replication_factor: 1,
            configs: BTreeMap::new(),
        };
        let producer = ProducerOptions::default();
        let value_bytes = self.options.value_bytes;
        let load = LoadOptions { producer, value_bytes, rate, producers: 1, append: true };
        let report =
            data::produce(&self.bootstrap, &ProduceOptions { topic, records, warm_up: 0, load }).await?;
        report.problem.map_or(Ok(()), |problem| Err(DrillError::failed(problem)))
    }

    /// Runs the consumers until the group has acknowledged `records` records.
    async fn run(&self, records: u64) -> Result<ConsumedRecords, DrillError> {
        let mut member = join(&self.client, &self.group_id, &self.topic.name).await?;
        tokio::select! {
            consumed = self.consume(records) => consumed,
            error = wait_for_failure(&mut member) => Err(error),
        }
    }

    async fn consume(&self, records: u64) -> Result<ConsumedRecords, DrillError> {
        let mut running = JoinSet::new();
        let acknowledged = Arc::new(AtomicU64::new(0));
        let consumers = self.consumers().await?;
        let begun = Instant::now();
        for consumer in consumers {
            running.spawn(consume_until(consumer, Arc::clone(&acknowledged), records, begun).boxed());
        }
        let mut all = ConsumedRecords::new();
        while let Some(joined) = running.join_next().await {
            all.merge(&joined.map_err(DrillError::failed)??);
        }
        Ok(all)
    }

    /// Creates all consumers. A consumer that reads from several leaders is split, so that the
    /// leaders do not wait for each other.
    async fn consumers(&self) -> Result<Vec<ShareConsumer>, DrillError> {
        let mut consumers = Vec::new();
        for consumer in 0..self.options.consumers {
            let mut by_leader: BTreeMap<BrokerId, BTreeSet<TopicPartition>> = BTreeMap::new();
            for index in partitions_of(consumer, self.options.consumers, self.topic.partitions.len()) {
                let leader = self.topic.partitions.get(index).and_then(|partition| partition.leader);
                let leader = leader.ok_or_else(|| DrillError::failed("a partition has no leader"))?;
                let id = PartitionId(i32::try_from(index).unwrap_or(i32::MAX));
                let partition = TopicPartition::new(&*self.topic.name, id);
                by_leader.entry(leader.broker).or_default().insert(partition);
            }
            for partitions in by_leader.into_values() {
                let options = ShareConsumerOptions::new(self.group_id.as_str());
                let client = self.client.clone();
                consumers.push(ShareConsumer::with_partitions(client, options, &partitions).await?);
            }
        }
        Ok(consumers)
    }
}

/// Returns the indexes of the partitions that a consumer reads. If there are more consumers than
/// partitions, several read the same one.
fn partitions_of(
    consumer: usize,
    consumers: usize,
    partitions: usize,
) -> impl Iterator<Item = usize> + use<> {
    let turns = (0..partitions.max(consumers)).filter(move |turn| turn % consumers.max(1) == consumer);
    turns.map(move |turn| turn % partitions.max(1))
}

/// Reads until all consumers together have acknowledged this number of records.
async fn consume_until(
    mut consumer: ShareConsumer,
    acknowledged: Arc<AtomicU64>,
    records: u64,
    begun: Instant,
) -> Result<ConsumedRecords, DrillError> {
    let mut consumed = ConsumedRecords::new();
    let mut known = 0;
    let mut known_since = Instant::now();
    loop {
        let total = acknowledged.load(Ordering::Relaxed);
        if total >= records {
            return Ok(consumed);
        }
        if total != known {
            (known, known_since) = (total, Instant::now());
        }
        if known_since.elapsed() > PATIENCE {
            return Err(DrillError::failed(format!("{total} of {records} records were acknowledged")));
        }
        let round_begun = Instant::now();
        let Ok(received) = timeout(CHECK_INTERVAL, consumer.next()).await else { continue };
        let received = received.map_err(DrillError::failed)?;
        // As in the benchmark of plain consumers, check the batches and decode each record.
        let mut count = 0;
        for records in &received {
            records.for_each_record(|_, _| count += 1).map_err(DrillError::failed)?;
        }
        // Committing accepts the records.
        let results = consumer.commit().await;
        record(&mut consumed.rounds_us, round_begun);
        consumed.elapsed = begun.elapsed();
        consumed.refused += results.values().filter(|code| !code.is_none()).count() as u64;
        record_latencies(&mut consumed.latencies_us, &received)?;
        acknowledged.fetch_add(count, Ordering::Relaxed);
    }
}

/// Records the latency since the records were written. Each record is attributed the newest
/// timestamp in its batch.
fn record_latencies(
    latencies_us: &mut Histogram<u64>,
    received: &[AcquiredRecords],
) -> Result<(), DrillError> {
    let now_ms = i64::try_from(unix_ms()).unwrap_or(i64::MAX);
    for batch in received.iter().flat_map(|records| Batch::all(records.batches())) {
        let batch = batch.map_err(DrillError::failed)?;
        let header = batch.header();
        let latency_ms = u64::try_from(now_ms.saturating_sub(header.max_timestamp_ms)).unwrap_or(0);
        let count = u64::try_from(header.record_count).unwrap_or(0);
        latencies_us.saturating_record_n(latency_ms.saturating_mul(1_000).max(1), count);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_partitions_are_read_and_all_consumers_work() {
        let all = |consumers: usize, partitions: usize| -> Vec<Vec<usize>> {
            (0..consumers).map(|one| partitions_of(one, consumers, partitions).collect()).collect()
        };
        assert_eq!(all(2, 5), [vec![0, 2, 4], vec![1, 3]]);
        assert_eq!(all(4, 3), [vec![0], vec![1], vec![2], vec![0]]);
    }
}

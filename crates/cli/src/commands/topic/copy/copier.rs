//! Reads the records of the source and passes them to a producer.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, Delivery, FetchedRecords, IsolationLevel, NewRecord, Producer,
    Record, RecordHeader, StartAt, TopicPartition, producer::estimate_size,
};
use tokio::time::Instant;

use super::ledger::{Ledger, OffsetRange};
use crate::{
    commands::{consume::Filter, produce::repartition, schema::SchemaResolver},
    exit::Failure,
    output::say,
};

/// The size of the records that are decoded at once. A compressed batch can be much larger.
const CHUNK_BYTES: usize = 8 << 20;

/// The memory of a decoded record or header without its data, in bytes.
const OVERHEAD_BYTES: usize = 96;

/// The maximum number of records whose result has not been counted. The producer's buffer does not
/// limit it, because results are counted in order and one partition can be slow.
const PENDING_MAX: usize = 100_000;

/// Time between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Where and how records are written.
pub(super) struct CopyPlan<'a> {
    pub(super) target: &'a str,
    /// The number of partitions of the target, if it differs from that of the source.
    pub(super) other_partitions: Option<usize>,
    pub(super) filter: Filter,
    /// Decodes records for the filter. The target always receives the stored bytes.
    pub(super) schemas: SchemaResolver,
    /// Records per second.
    pub(super) rate: Option<u32>,
}

/// Copies records, and keeps a [`Ledger`] of them.
pub(super) struct Copier<'a> {
    plan: CopyPlan<'a>,
    producer: Producer,
    ledger: Ledger,
    /// The source of each record that awaits its result, in the order of sending.
    pending: VecDeque<(PartitionId, Offset, Delivery)>,
    sent: u64,
    begun: Instant,
    next_report: Instant,
    oldest_timestamp_ms: Option<i64>,
}

/// A record that has been copied out of its batch.
struct DecodedRecord {
    offset: Offset,
    timestamp_ms: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl<'a> Copier<'a> {
    pub(super) fn new(plan: CopyPlan<'a>, producer: Producer, ranges: &[OffsetRange]) -> Self {
        let (ledger, begun) = (Ledger::new(ranges), Instant::now());
        let (pending, next_report) = (VecDeque::new(), begun + REPORT_INTERVAL);
        Self { plan, producer, ledger, pending, sent: 0, begun, next_report, oldest_timestamp_ms: None }
    }

    /// Sends the records of `ranges`, none of which is empty. Stops early if the target refuses
    /// one. Cancel safe: the ledger advances together with each record.
    pub(super) async fn run(
        &mut self,
        cluster: &Cluster,
        source: &str,
        ranges: &[OffsetRange],
    ) -> Result<(), Failure> {
        let isolation_level = IsolationLevel::ReadCommitted;
        let options = ConsumerOptions { isolation_level, ..ConsumerOptions::default() };
        let mut consumer = Consumer::new(cluster.clone(), options);
        let start = |it: &OffsetRange| (TopicPartition::new(source, it.partition), StartAt::Offset(it.start));
        consumer.assign(ranges.iter().map(start).collect::<Vec<_>>()).await?;
        let mut unread = ranges.len();
        while unread > 0 && self.ledger.error.is_none() {
            if let Ok(fetched) = tokio::time::timeout_at(self.next_report, consumer.next()).await {
                let fetched = fetched?;
                let partition = fetched.partition;
                let Some(end) = self.ledger.unread_end(partition) else { continue };
                self.copy(fetched, end).await?;
                if self.ledger.unread_end(partition).is_none() {
                    consumer.release(source, partition);
                    unread -= 1;
                }
            }
            self.collect_results();
        }
        Ok(())
    }

    /// Waits for the results of all records that were sent. Returns the ledger, and the oldest
    /// timestamp among these records.
    pub(super) async fn finish(mut self) -> (Ledger, Option<i64>) {
        self.wait_for_results(0).await;
        (self.ledger, self.oldest_timestamp_ms)
    }

    async fn copy(&mut self, mut fetched: FetchedRecords, end: Offset) -> Result<(), Failure> {
        self.ledger.advance(fetched.partition, fetched.from);
        while fetched.from < fetched.next.min(end) {
            let (records, next) = self.decode_chunk(&mut fetched, end).await?;
            for record in records {
                self.wait_for_results(PENDING_MAX).await;
                if self.ledger.error.is_some() {
                    return Ok(());
                }
                self.send(fetched.partition, &record).await?;
            }
            self.ledger.advance(fetched.partition, next);
            fetched.from = next;
        }
        Ok(())
    }

    /// Returns the next selected records before `end`, and the offset at which to continue.
    async fn decode_chunk(
        &mut self,
        fetched: &mut FetchedRecords,
        end: Offset,
    ) -> Result<(Vec<DecodedRecord>, Offset), Failure> {
        let (mut records, mut bytes, mut next) = (Vec::new(), 0, fetched.next);
        let topic = Arc::clone(&fetched.topic);
        let read = self.plan.schemas.for_each_record(fetched, |schemas, record| {
            if record.offset >= end || bytes >= CHUNK_BYTES {
                next = record.offset;
                return false;
            }
            if self.plan.filter.selects(&schemas.decode(&topic, record)) {
                let decoded = DecodedRecord::from(&record);
                bytes += decoded.memory_bytes();
                records.push(decoded);
            } else {
                self.ledger.skipped += 1;
            }
            true
        });
        read.await?;
        Ok((records, next))
    }

    async fn send(&mut self, source: PartitionId, decoded: &DecodedRecord) -> Result<(), Failure> {
        if let Some(rate) = self.plan.rate {
            let due = Duration::from_secs_f64(self.sent as f64 / f64::from(rate));
            tokio::time::sleep_until(self.begun + due).await;
        }
        let headers = decoded.headers();
        let record = decoded.as_new(&headers);
        let partition = match self.plan.other_partitions {
            Some(partitions) => repartition(source, record.key, partitions),
            None => Some(source),
        };
        self.ledger.advance(source, decoded.offset);
        let delivery = self.producer.send(self.plan.target, partition, &record).await?;
        self.pending.push_back((source, decoded.offset, delivery));
        self.ledger.advance(source, decoded.offset + 1);
        self.sent += 1;
        if record.timestamp_ms >= 0 && self.oldest_timestamp_ms.is_none_or(|it| record.timestamp_ms < it) {
            self.oldest_timestamp_ms = Some(record.timestamp_ms);
        }
        Ok(())
    }

    /// Counts results until at most `pending_max` records have none.
    async fn wait_for_results(&mut self, pending_max: usize) {
        self.collect_results();
        while let Some((.., delivery)) = self.pending.front().filter(|_| self.pending.len() > pending_max) {
            // `collect_results` reads the result.
            let _ = tokio::time::timeout_at(self.next_report, delivery.acked()).await;
            self.collect_results();
        }
    }

    /// Counts the known results, and reports the progress if that is due.
    fn collect_results(&mut self) {
        while let Some((partition, offset, delivery)) = self.pending.front()
            && let Some(result) = delivery.try_acked()
        {
            self.ledger.settle(*partition, *offset, result.map(drop));
            self.pending.pop_front();
        }
        let now = Instant::now();
        if now >= self.next_report {
            self.next_report = now + REPORT_INTERVAL;
            let retries = self.producer.retry_reason().map(|reason| format!("; still trying: {reason}"));
            say!("{}{}", self.ledger.progress(), retries.unwrap_or_default());
        }
    }
}

impl From<&Record<'_>> for DecodedRecord {
    fn from(record: &Record<'_>) -> Self {
        let header = |header: RecordHeader<'_>| (header.key.to_vec(), header.value.map(<[u8]>::to_vec));
        Self {
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: record.headers.iter().map(header).collect(),
        }
    }
}

impl DecodedRecord {
    fn headers(&self) -> Vec<RecordHeader<'_>> {
        self.headers.iter().map(|(key, value)| RecordHeader { key, value: value.as_deref() }).collect()
    }

    fn as_new<'a>(&'a self, headers: &'a [RecordHeader<'a>]) -> NewRecord<'a> {
        let (key, value) = (self.key.as_deref(), self.value.as_deref());
        NewRecord { timestamp_ms: self.timestamp_ms, key, value, headers }
    }

    fn memory_bytes(&self) -> usize {
        estimate_size(&self.as_new(&self.headers())) + OVERHEAD_BYTES * (1 + self.headers.len())
    }
}

//! Passes fetched records to a producer, for `dmq topic copy`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use futures_util::future::LocalBoxFuture;
use kafka_client::{
    Delivery, FetchedRecords, NewRecord, ProduceError, Producer, Record, RecordHeader,
    producer::estimate_size,
};
use tokio::time::Instant;

use crate::{
    filter::Filter,
    ledger::{Ledger, OffsetRange},
    placement::repartition,
    schemas::{RecordVisitor, SchemaCache},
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
pub struct CopyPlan<'a> {
    pub target: &'a str,
    /// The number of partitions of the target, if it differs from that of the source.
    pub other_partitions: Option<usize>,
    /// Records per second.
    pub rate: Option<u32>,
    /// Receives the progress.
    pub notify: fn(&str),
}

/// Copies records, and keeps a [`Ledger`] of them.
pub struct Copier<'a> {
    plan: CopyPlan<'a>,
    producer: Producer,
    pub ledger: Ledger,
    /// The source of each record that awaits its result, in the order of sending.
    pending: VecDeque<(PartitionId, Offset, Delivery)>,
    sent: u64,
    begun: Instant,
    /// When to call [`collect_results`](Self::collect_results) at the latest.
    pub next_report: Instant,
    oldest_timestamp_ms: Option<i64>,
}

/// A record that has been copied out of its batch.
struct OwnedRecord {
    offset: Offset,
    timestamp_ms: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl<'a> Copier<'a> {
    pub fn new(plan: CopyPlan<'a>, producer: Producer, ranges: &[OffsetRange]) -> Self {
        let ledger = Ledger::new(ranges);
        let begun = Instant::now();
        let pending = VecDeque::new();
        let next_report = begun + REPORT_INTERVAL;
        Self { plan, producer, ledger, pending, sent: 0, begun, next_report, oldest_timestamp_ms: None }
    }

    /// Waits for the results of all records that were sent. Returns the ledger, and the oldest
    /// timestamp among these records.
    pub fn finish(mut self) -> LocalBoxFuture<'a, (Ledger, Option<i64>)> {
        Box::pin(async move {
            self.wait_for_results(0).await;
            (self.ledger, self.oldest_timestamp_ms)
        })
    }

    /// Sends the records of a chunk. Stops early if the ledger has an error. Cancel safe: the
    /// ledger advances together with each record.
    pub fn send_chunk(&mut self, chunk: CopyChunk<'_>) -> LocalBoxFuture<'_, Result<(), ProduceError>> {
        let CopyChunk { partition, records, skipped, next, .. } = chunk;
        self.ledger.skipped += skipped;
        Box::pin(async move {
            for record in records {
                self.wait_for_results(PENDING_MAX).await;
                if self.ledger.error.is_some() {
                    return Ok(());
                }
                self.send(partition, &record).await?;
            }
            self.ledger.advance(partition, next);
            Ok(())
        })
    }

    async fn send(&mut self, source: PartitionId, decoded: &OwnedRecord) -> Result<(), ProduceError> {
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
    pub fn collect_results(&mut self) {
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
            (self.plan.notify)(&format!("{}{}", self.ledger.progress(), retries.unwrap_or_default()));
        }
    }
}

/// Collects the next selected records of a fetch. It keeps their stored bytes.
pub struct CopyChunk<'a> {
    filter: &'a Filter,
    topic: Arc<str>,
    partition: PartitionId,
    end: Offset,
    records: Vec<OwnedRecord>,
    bytes: usize,
    skipped: u64,
    /// The offset at which the following chunk starts.
    pub next: Offset,
}

impl<'a> CopyChunk<'a> {
    /// Creates an empty chunk for records before `end`.
    pub fn new(filter: &'a Filter, fetched: &FetchedRecords, end: Offset) -> Self {
        Self {
            filter,
            topic: Arc::clone(&fetched.topic),
            partition: fetched.partition,
            end,
            records: Vec::new(),
            bytes: 0,
            skipped: 0,
            next: fetched.next,
        }
    }
}

impl RecordVisitor for CopyChunk<'_> {
    fn visit(&mut self, schemas: &SchemaCache, record: Record<'_>) -> bool {
        if record.offset >= self.end || self.bytes >= CHUNK_BYTES {
            self.next = record.offset;
            return false;
        }
        if self.filter.selects(&schemas.decode(&self.topic, record)) {
            let owned = OwnedRecord::from(&record);
            self.bytes += owned.memory_bytes();
            self.records.push(owned);
        } else {
            self.skipped += 1;
        }
        true
    }
}

impl From<&Record<'_>> for OwnedRecord {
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

impl OwnedRecord {
    fn headers(&self) -> Vec<RecordHeader<'_>> {
        self.headers.iter().map(|(key, value)| RecordHeader { key, value: value.as_deref() }).collect()
    }

    fn as_new<'a>(&'a self, headers: &'a [RecordHeader<'a>]) -> NewRecord<'a> {
        let key = self.key.as_deref();
        let value = self.value.as_deref();
        NewRecord { timestamp_ms: self.timestamp_ms, key, value, headers }
    }

    fn memory_bytes(&self) -> usize {
        estimate_size(&self.as_new(&self.headers())) + OVERHEAD_BYTES * (1 + self.headers.len())
    }
}

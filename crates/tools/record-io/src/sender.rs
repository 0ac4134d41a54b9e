//! [`LineSender`]: the loop of `dmq produce`.

use std::{fs::File, io, time::Duration, vec};

use cli_support::say;
use common::PartitionId;
use futures_util::future::LocalBoxFuture;
use kafka_client::{Cluster, Delivery, NewRecord, ProduceError, Producer, ProducerOptions, RecordHeader};
use runtime::clock;
use tokio::{sync::mpsc, time::Instant};

use crate::{
    deliveries::Deliveries,
    encoder::Encoder,
    input::{DataForm, InputOptions, ParsedRecord},
    lines::read_lines,
    output::StoredKeys,
    placement::{KeyPartitioner, Rotation, repartition},
    schemas::RecordPart,
    send_error::SendError,
};

/// How lines become records, and where they are written.
pub struct SendPlan<'a> {
    pub topic: &'a str,
    /// The number of partitions at the start.
    pub partitions: usize,
    pub input: InputOptions,
    /// Whether the whole input counts as a single line.
    pub is_one_record: bool,
    /// For records that have no key of their own.
    pub key: Option<&'a str>,
    /// If set, no input is read, and each of these keys gets a tombstone. If there are none, `key`
    /// gets one.
    pub tombstones: Option<StoredKeys>,
    pub empty_as_null: bool,
    /// For records that have no timestamp of their own. The default is the current time.
    pub timestamp_ms: Option<i64>,
    /// They precede each record's own headers.
    pub headers: &'a [(String, String)],
    pub partition: Option<PartitionId>,
    pub partitioner: Option<KeyPartitioner>,
    /// Records per second.
    pub rate: Option<u32>,
}

enum RecordSource {
    Lines(mpsc::Receiver<io::Result<Vec<u8>>>),
    Tombstones(vec::IntoIter<ParsedRecord>),
}

impl RecordSource {
    fn new(plan: &SendPlan<'_>, file: Option<File>) -> Self {
        let Some(keys) = &plan.tombstones else { return Self::Lines(read_lines(file, plan.is_one_record)) };
        let mut records = Vec::from_iter(keys.iter().map(|(partition, key)| ParsedRecord {
            key: Some(key.clone()),
            key_form: DataForm::Stored,
            partition: Some(*partition),
            ..ParsedRecord::default()
        }));
        if records.is_empty() {
            records.push(ParsedRecord { key: plan.key.map(Vec::from), ..ParsedRecord::default() });
        }
        Self::Tombstones(records.into_iter())
    }
}

/// Reads lines, and passes them to a producer as records.
pub struct LineSender<'a> {
    plan: SendPlan<'a>,
    cluster: &'a Cluster,
    producer: &'a Producer,
    source: RecordSource,
    /// The record that waits for a missing schema.
    waiting: Option<ParsedRecord>,
    begun: Instant,
    rotation: Rotation,
    /// Whether an exported record had a partition that the topic lacks.
    has_moved: bool,
    /// After a value with more bytes than this, the next line waits for all results.
    sent_bytes_max: usize,
    /// Whether a value without a schema was sent.
    pub has_plain_value: bool,
    /// The last line that was read, counted from 1.
    pub line_number: u64,
    /// The key of the first tombstone for which the default partitioner chose the partition.
    pub tombstone_key: Option<Vec<u8>>,
    pub deliveries: Deliveries,
}

impl<'a> LineSender<'a> {
    /// Starts to read `file`, or standard input if it is `None`.
    pub fn new(plan: SendPlan<'a>, cluster: &'a Cluster, producer: &'a Producer, file: Option<File>) -> Self {
        Self {
            source: RecordSource::new(&plan, file),
            plan,
            cluster,
            producer,
            waiting: None,
            begun: Instant::now(),
            rotation: Rotation::default(),
            has_moved: false,
            sent_bytes_max: ProducerOptions::default().batch_bytes,
            has_plain_value: false,
            line_number: 0,
            tombstone_key: None,
            deliveries: Deliveries::default(),
        }
    }

    /// Sends the remaining lines, and stops early if a delivery fails. Does not flush the producer.
    pub fn send_all<'b>(&'b mut self, encoder: &'b Encoder) -> LocalBoxFuture<'b, Result<(), SendError>> {
        Box::pin(async move {
            while let Some(mut parsed) = self.next_record().await? {
                if let Err(error) = encoder.encode(&mut parsed) {
                    self.waiting = Some(parsed);
                    return Err(error);
                }
                if let Some(rate) = self.plan.rate {
                    let due = Duration::from_secs_f64((self.line_number - 1) as f64 / f64::from(rate));
                    tokio::time::sleep_until(self.begun + due).await;
                }
                self.deliveries.collect_results();
                if self.deliveries.failed > 0 {
                    break;
                }
                let partition = self.choose_partition(&parsed);
                if partition.is_none() && self.tombstone_key.is_none() && parsed.value.is_none() {
                    self.tombstone_key.clone_from(&parsed.key);
                }
                let delivery = self.send(partition, &parsed).await.map_err(SendError::Produce)?;
                self.deliveries.pending.push_back((self.line_number, delivery));
                self.has_plain_value = self.has_plain_value || has_plain_value(&parsed);
                // The topic may refuse this size. A new maximum is rare, so waiting costs little.
                let bytes = parsed.value.as_ref().map_or(0, Vec::len);
                if bytes > self.sent_bytes_max {
                    self.sent_bytes_max = bytes;
                    self.producer.flush().await;
                }
            }
            Ok(())
        })
    }

    async fn next_record(&mut self) -> Result<Option<ParsedRecord>, SendError> {
        if self.waiting.is_some() {
            return Ok(self.waiting.take());
        }
        self.line_number += 1;
        let line = match &mut self.source {
            RecordSource::Tombstones(records) => return Ok(records.next()),
            RecordSource::Lines(lines) => lines.recv().await,
        };
        line.map(|line| self.parse(&line.map_err(SendError::Read)?)).transpose()
    }

    fn parse(&self, line: &[u8]) -> Result<ParsedRecord, SendError> {
        let mut parsed = self.plan.input.parse(line).map_err(SendError::Invalid)?;
        parsed.key = parsed.key.or_else(|| self.plan.key.map(Vec::from));
        parsed.value.take_if(|value| self.plan.empty_as_null && value.is_empty());
        Ok(parsed)
    }

    fn has_partition(&self, partition: PartitionId) -> bool {
        usize::try_from(partition.0).is_ok_and(|index| index < self.plan.partitions)
    }

    /// Returns `None` to let the producer choose the partition by the key.
    fn choose_partition(&mut self, record: &ParsedRecord) -> Option<PartitionId> {
        let option = self.plan.partition;
        let by_key = self.plan.partitioner.zip(record.key.as_deref());
        let option = option.or_else(|| by_key.and_then(|(it, key)| it(key, self.plan.partitions)));
        match record.partition {
            Some(_) if self.plan.partition.is_some() || (record.is_exported && option.is_some()) => option,
            Some(source) if record.is_exported && !self.has_partition(source) => {
                if !std::mem::replace(&mut self.has_moved, true) {
                    say!(
                        "`{}` has no partition {source}; records of missing partitions are placed by their \
                         keys\n     `dmq topic copy` places all records by their keys",
                        self.plan.topic
                    );
                }
                repartition(source, record.key.as_deref(), self.plan.partitions)
            }
            Some(partition) => Some(partition),
            None if option.is_some() || record.key.is_some() => option,
            None => self.rotation.next(self.cluster, self.plan.topic),
        }
    }

    async fn send(
        &self,
        partition: Option<PartitionId>,
        parsed: &ParsedRecord,
    ) -> Result<Delivery, ProduceError> {
        let common = self.plan.headers.iter().map(|(key, value)| (key, Some(value.as_bytes())));
        let own = parsed.headers.iter().map(|(key, value)| (key, value.as_deref()));
        let headers: Vec<RecordHeader<'_>> =
            common.chain(own).map(|(key, value)| RecordHeader { key: key.as_bytes(), value }).collect();
        let record = NewRecord {
            timestamp_ms: parsed.timestamp_ms.or(self.plan.timestamp_ms).unwrap_or_else(clock::timestamp_ms),
            key: parsed.key.as_deref(),
            value: parsed.value.as_deref(),
            headers: &headers,
        };
        self.producer.send(self.plan.topic, partition, &record).await
    }
}

/// A schema id is in a header, or follows the first byte, which is then 0 or 1.
fn has_plain_value(record: &ParsedRecord) -> bool {
    record.value.as_ref().is_some_and(|value| !matches!(value.first(), Some(0 | 1)))
        && record.headers.iter().all(|(name, _)| name != RecordPart::Value.header())
}

//! [`LineSender`]: the loop of `dmq produce`.

use std::{fs::File, io, time::Duration};

use cli_support::say;
use common::PartitionId;
use futures_util::future::LocalBoxFuture;
use kafka_client::{Cluster, Delivery, NewRecord, ProduceError, Producer, RecordHeader};
use runtime::clock;
use tokio::{sync::mpsc, time::Instant};

use crate::{
    deliveries::Deliveries,
    encoder::Encoder,
    input::{InputOptions, ParsedRecord},
    lines::read_lines,
    placement::{KeyPartitioner, Rotation, repartition},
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

/// Reads lines, and passes them to a producer as records.
pub struct LineSender<'a> {
    plan: SendPlan<'a>,
    cluster: &'a Cluster,
    producer: &'a Producer,
    lines: mpsc::Receiver<io::Result<Vec<u8>>>,
    /// The record that waits for a missing schema.
    waiting: Option<ParsedRecord>,
    begun: Instant,
    rotation: Rotation,
    /// Whether an exported record had a partition that the topic lacks.
    has_moved: bool,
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
            lines: read_lines(file, plan.is_one_record),
            plan,
            cluster,
            producer,
            waiting: None,
            begun: Instant::now(),
            rotation: Rotation::default(),
            has_moved: false,
            line_number: 0,
            tombstone_key: None,
            deliveries: Deliveries::default(),
        }
    }

    /// Sends the remaining lines, and stops early if a delivery fails. Does not flush the producer.
    pub fn send_all<'b>(&'b mut self, encoder: &'b Encoder) -> LocalBoxFuture<'b, Result<(), SendError>> {
        Box::pin(async move {
            while self.deliveries.failed == 0 {
                let mut parsed = match self.waiting.take() {
                    Some(parsed) => parsed,
                    None => {
                        let Some(line) = self.lines.recv().await else { break };
                        self.line_number += 1;
                        self.parse(&line.map_err(SendError::Read)?)?
                    }
                };
                if let Err(error) = encoder.encode(&mut parsed) {
                    self.waiting = Some(parsed);
                    return Err(error);
                }
                if let Some(rate) = self.plan.rate {
                    let due = Duration::from_secs_f64((self.line_number - 1) as f64 / f64::from(rate));
                    tokio::time::sleep_until(self.begun + due).await;
                }
                let partition = self.choose_partition(&parsed);
                if partition.is_none() && self.tombstone_key.is_none() && parsed.value.is_none() {
                    self.tombstone_key.clone_from(&parsed.key);
                }
                let delivery = self.send(partition, &parsed).await.map_err(SendError::Produce)?;
                self.deliveries.pending.push_back((self.line_number, delivery));
                self.deliveries.collect_results();
            }
            Ok(())
        })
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

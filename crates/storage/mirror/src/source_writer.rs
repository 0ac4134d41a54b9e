//! Writes records back to the source, one batch at a time.
//!
//! A producer continues after a refused batch. With several batches in flight, later records would
//! overtake it, and each further attempt would repeat them.

use std::time::Duration;

use common::Offset;
use kafka_client::{
    Cluster, ErrorCode, NewRecord, ProduceError, Producer, ProducerOptions, RecordHeader, TopicPartition,
};
use record_batch::Compression;

use crate::MirrorError;

/// The size at which a batch ends, unless the source refuses it. Kafka accepts 1 MiB by default.
const BATCH_BYTES: usize = 512 << 10;

/// The size of the largest record that a consumer decodes.
const RECORD_BYTES_MAX: usize = 128 << 20;

/// An upper bound for the lengths and other fields of a record or a header.
const OVERHEAD_BYTES: usize = 36;

/// A record for the source.
pub(crate) struct OwnedRecord {
    /// The expected offset.
    pub(crate) offset: Offset,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl OwnedRecord {
    fn bytes(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(key, value)| OVERHEAD_BYTES + key.len() + length(value));
        OVERHEAD_BYTES + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

/// Writes to the source.
pub(crate) struct SourceWriter {
    plain: Producer,
    /// For records that fit only if they are compressed, as their original was.
    compressing: Producer,
}

impl SourceWriter {
    pub(crate) fn new(source: &Cluster) -> Self {
        // Only a flush ends a batch.
        let options = ProducerOptions {
            linger: Duration::from_secs(3_600),
            batch_bytes: RECORD_BYTES_MAX,
            request_bytes_max: RECORD_BYTES_MAX,
            buffer_bytes: RECORD_BYTES_MAX,
            ..ProducerOptions::default()
        };
        let compressing = ProducerOptions { compression: Compression::Zstd, ..options };
        Self {
            plain: Producer::new(source.clone(), options),
            compressing: Producer::new(source.clone(), compressing),
        }
    }

    /// Writes records in order. After an error, the source has a prefix of them.
    pub(crate) async fn write(
        &self,
        partition: &TopicPartition,
        mut records: &[OwnedRecord],
    ) -> Result<(), MirrorError> {
        let mut bytes_max = BATCH_BYTES;
        while let Some(first) = records.first() {
            let mut bytes = 0;
            let fitting = records.iter().take_while(|record| {
                bytes += record.bytes();
                bytes <= bytes_max
            });
            let (batch, rest) = records.split_at(fitting.count().max(1));
            let written = match write_batch(&self.plain, partition, batch).await {
                Err(ProduceError::Refused {
                    code: ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE,
                    ..
                }) => {
                    if batch.len() > 1 {
                        bytes_max /= 2;
                        continue;
                    }
                    write_batch(&self.compressing, partition, batch).await?
                }
                written => written?,
            };
            if written.is_some_and(|written| written != first.offset) {
                let TopicPartition { topic, partition: id } = partition;
                let reason = format!("another client is writing to partition {topic}-{id} at the source");
                return Err(MirrorError::Request(format!("{reason}; stop it and copy the topic again")));
            }
            records = rest;
        }
        Ok(())
    }
}

/// Returns the offset of the first record, if the source reports it.
async fn write_batch(
    producer: &Producer,
    partition: &TopicPartition,
    records: &[OwnedRecord],
) -> Result<Option<Offset>, ProduceError> {
    let mut deliveries = Vec::with_capacity(records.len());
    for record in records {
        let headers = record.headers.iter();
        let headers: Vec<_> =
            headers.map(|(key, value)| RecordHeader { key, value: value.as_deref() }).collect();
        let record = NewRecord {
            timestamp_ms: record.timestamp_ms,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        deliveries.push(producer.send(&partition.topic, Some(partition.partition), &record).await?);
    }
    producer.flush().await;
    let mut first = None;
    for delivery in deliveries {
        first = first.or(delivery.acked().await?.offset);
    }
    Ok(first)
}

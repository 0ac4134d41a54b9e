//! Copies batches without some of their records, for compaction.
//!
//! Offsets, producer, epoch, sequence numbers and codec do not change.

use std::io::{self, Write};

use crate::{
    Attributes, BatchHeader, BuildError, Compression, Record, TimestampType, builder::encode_batch,
    compressor::Compressor, record,
};

/// Builds a copy of a batch from the records to keep. Records are compressed as they are added.
#[derive(Debug)]
pub struct CompactedBatchBuilder {
    header: BatchHeader,
    codec: Compression,
    records: Compressor,
    count: i32,
    max_timestamp_ms: i64,
    has_new_horizon: bool,
    /// Scratch buffer for re-encoding a record's timestamp.
    buffer: Vec<u8>,
}

impl CompactedBatchBuilder {
    /// Starts a copy of the batch with this header.
    ///
    /// `horizon_ms` is the time after which the batch's tombstones may be removed (KIP-534). It
    /// replaces the base timestamp, so all timestamps are encoded relative to it.
    pub fn new(header: &BatchHeader, horizon_ms: Option<i64>) -> Result<Self, BuildError> {
        let codec = header.attributes.compression().unwrap_or_default();
        let records = Compressor::new(codec, None, usize::MAX);
        let records = records.map_err(|source| BuildError::Compress { codec, source })?;
        let mut header = *header;
        if let Some(horizon_ms) = horizon_ms {
            header.attributes = header.attributes.with_delete_horizon();
            header.base_timestamp_ms = horizon_ms;
        }
        let count = 0;
        let max_timestamp_ms = -1;
        let has_new_horizon = horizon_ms.is_some();
        Ok(Self { header, codec, records, count, max_timestamp_ms, has_new_horizon, buffer: Vec::new() })
    }

    /// Adds a record of the batch. `bytes` is the encoded record with its length prefix.
    pub fn keep(&mut self, record: &Record<'_>, bytes: &[u8]) -> Result<(), BuildError> {
        let written = if self.has_new_horizon {
            let offset_delta = i32::try_from(record.offset - self.header.base_offset).unwrap_or(i32::MAX);
            let timestamp_delta = record.timestamp_ms.saturating_sub(self.header.base_timestamp_ms);
            let key = record.key;
            let value = record.value;
            self.buffer.clear();
            record::encode(
                &mut self.buffer,
                offset_delta,
                timestamp_delta,
                key,
                value,
                record.headers.iter(),
            );
            self.records.write_all(&self.buffer)
        } else {
            self.records.write_all(bytes)
        };
        written.map_err(|source: io::Error| BuildError::Compress { codec: self.codec, source })?;
        self.count = self.count.saturating_add(1);
        self.max_timestamp_ms = self.max_timestamp_ms.max(record.timestamp_ms);
        Ok(())
    }

    pub fn build(mut self) -> Result<Vec<u8>, BuildError> {
        let codec = self.codec;
        let records = self.records.finish().map_err(|source| BuildError::Compress { codec, source })?;
        if self.header.attributes.timestamp_type() == TimestampType::CreateTime {
            self.header.max_timestamp_ms = self.max_timestamp_ms;
        }
        self.header.record_count = self.count;
        encode_batch(self.header, &records)
    }
}

/// Encodes the batch without its records. Compaction keeps such a copy of each producer's last
/// batch, because its epoch and sequence number are still needed.
pub fn encode_without_records(header: &BatchHeader) -> Result<Vec<u8>, BuildError> {
    let attributes = header.attributes.with_compression(Compression::None).without_delete_horizon();
    encode_batch(BatchHeader { attributes, base_timestamp_ms: -1, record_count: 0, ..*header }, &[])
}

/// Encodes an empty batch without a producer that occupies the same offsets.
pub fn encode_placeholder(header: &BatchHeader) -> Result<Vec<u8>, BuildError> {
    let producer_id = -1;
    let producer_epoch = -1;
    let base_sequence = -1;
    let attributes = Attributes::default();
    encode_without_records(&BatchHeader { attributes, producer_id, producer_epoch, base_sequence, ..*header })
}

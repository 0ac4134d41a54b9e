//! Removes obsolete records from batches.

use std::collections::BTreeMap;

use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchError, BuildError, CompactedBatchBuilder, HEADER_BYTES, ProducerId, Record, RecordStream,
    buffer_bytes_max, encode_placeholder, encode_without_records,
};

use super::{OffsetMap, TransactionCleaner};
use crate::derived::{BatchSummary, LastProducerBatch};

/// Maximum size of a batch after decompression, in bytes. Larger batches are not changed.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// Iterates over the records of a batch. Its copy is built in memory, so the limit of buffers
/// applies to the whole batch.
pub(crate) fn stream<'a>(batch: &Batch<'a>) -> Result<RecordStream<'a>, BatchError> {
    batch.stream(DECOMPRESSED_BYTES_MAX.min(buffer_bytes_max()))
}

/// Whether a broker with more memory could read the batch. A compaction must not pass such a batch,
/// because it could remove the tombstones of its records.
pub(crate) fn lacks_memory(error: &BatchError) -> bool {
    matches!(
        error,
        BatchError::DecompressedTooLarge { limit, .. } | BatchError::RecordTooLarge { limit, .. }
            if *limit < DECOMPRESSED_BYTES_MAX
    )
}

/// A batch could not be cleaned.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CleanError {
    #[error(transparent)]
    Read(#[from] BatchError),
    #[error(transparent)]
    Build(#[from] BuildError),
}

/// The result for one batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CleanedBatch {
    /// The batch does not change.
    Unchanged,
    Replaced(Vec<u8>),
    Removed,
}

/// Cleans the batches of a log, which must be passed in order.
#[derive(Debug)]
pub(crate) struct Cleaner {
    pub(crate) map: OffsetMap,
    pub(crate) transactions: TransactionCleaner,
    /// The last batches of the known producers.
    pub(crate) producers: BTreeMap<ProducerId, LastProducerBatch>,
    /// The wall clock, or `None` if it may be wrong. In that case, tombstones and markers are kept.
    pub(crate) now_ms: Option<i64>,
    pub(crate) delete_retention_ms: i64,
    /// Tombstones at or above this offset are kept, even after their delete horizon.
    pub(crate) keep_tombstones_from: Offset,
    /// The same for transaction markers.
    pub(crate) keep_markers_from: Offset,
    /// The leader epoch of the previous batch.
    pub(crate) leader_epoch: LeaderEpoch,
    /// The size of the tombstones, markers and empty batches that only a later compaction removes.
    pub(crate) leftover_bytes: u64,
}

impl Cleaner {
    /// Cleans the next batch.
    ///
    /// A batch whose records are too large or cannot be read is left unchanged, so that it does not
    /// block log compaction. Its CRC has already been verified, so this is exactly what the
    /// producer sent. [`CleanError::Read`] therefore means that the broker [`lacks_memory`].
    pub(crate) fn clean(&mut self, batch: &Batch<'_>) -> Result<CleanedBatch, CleanError> {
        let header = batch.header();
        let begins_epoch =
            std::mem::replace(&mut self.leader_epoch, header.leader_epoch) < header.leader_epoch;
        match self.clean_records(batch) {
            Ok(CleanedBatch::Removed)
                if begins_epoch && header.record_count == 0 && header.producer().is_none() =>
            {
                Ok(CleanedBatch::Unchanged)
            }
            Ok(CleanedBatch::Removed) if begins_epoch => {
                Ok(CleanedBatch::Replaced(encode_placeholder(header)?))
            }
            Err(CleanError::Read(error)) if !lacks_memory(&error) => Ok(CleanedBatch::Unchanged),
            outcome => outcome,
        }
    }

    /// Scans the records to decide which to keep. If any must be removed, scans them again and
    /// copies the rest. Only one record is in memory at a time.
    fn clean_records(&mut self, batch: &Batch<'_>) -> Result<CleanedBatch, CleanError> {
        let applied = BatchSummary::of(batch)?;
        let header = &applied.header;
        let is_unneeded = self.transactions.is_unneeded(&applied);
        let is_control = header.attributes.is_control();
        let keep_from = if is_control { self.keep_markers_from } else { self.keep_tombstones_from };
        let horizon_passed = header.last_offset() < keep_from
            && header
                .delete_horizon_ms()
                .zip(self.now_ms)
                .is_some_and(|(horizon_ms, now_ms)| horizon_ms <= now_ms);
        let is_obsolete = is_unneeded && (!is_control || horizon_passed);
        let mut kept = 0_i32;
        let mut tombstones = 0;
        if !is_obsolete {
            let mut records = stream(batch)?;
            while let Some(record) = records.next() {
                let record = record?;
                if is_control || self.is_needed(&record, horizon_passed) {
                    tombstones +=
                        u64::from(!is_control && record.value.is_none() && record.offset < self.map.end());
                    kept += 1;
                }
            }
        }
        if kept == 0 {
            if !self.is_last_of_producer(&applied) {
                return Ok(CleanedBatch::Removed);
            }
            self.leftover_bytes += HEADER_BYTES as u64;
            return if header.record_count == 0 {
                Ok(CleanedBatch::Unchanged)
            } else {
                Ok(CleanedBatch::Replaced(encode_without_records(header)?))
            };
        }
        let leftovers = tombstones + u64::from(is_control && is_unneeded);
        // Records may be compressed together, so each counts as an equal share of its batch.
        let share_of = |bytes: &[u8]| bytes.len() as u64 * leftovers / u64::from(kept.unsigned_abs());
        let needs_horizon = leftovers > 0 && header.delete_horizon_ms().is_none();
        let horizon_ms = self
            .now_ms
            .filter(|_| needs_horizon)
            .map(|now_ms| now_ms.saturating_add(self.delete_retention_ms));
        if horizon_ms.is_none() && kept == header.record_count {
            self.leftover_bytes += share_of(batch.bytes());
            return Ok(CleanedBatch::Unchanged);
        }
        let mut builder = CompactedBatchBuilder::new(header, horizon_ms)?;
        let mut records = stream(batch)?;
        while let Some(record) = records.next_with_bytes() {
            let (record, bytes) = record?;
            if is_control || self.is_needed(&record, horizon_passed) {
                builder.keep(&record, bytes)?;
            }
        }
        let cleaned = builder.build()?;
        self.leftover_bytes += share_of(&cleaned);
        Ok(CleanedBatch::Replaced(cleaned))
    }

    fn is_needed(&self, record: &Record<'_>, horizon_passed: bool) -> bool {
        if record.offset >= self.map.end() {
            return true;
        }
        let Some(key) = record.key else { return false };
        let is_latest = self.map.get(key).is_none_or(|latest| latest <= record.offset);
        is_latest && (record.value.is_some() || !horizon_passed)
    }

    /// Whether the batch carries its producer's current sequence number, or its current epoch if
    /// the producer has written nothing since.
    fn is_last_of_producer(&self, batch: &BatchSummary) -> bool {
        let header = &batch.header;
        let Some(producer) = header.producer() else { return false };
        self.producers.get(&producer.id).is_some_and(|last| match last.last_offset {
            Some(last_offset) => header.last_offset() == last_offset,
            None => header.attributes.is_control() && producer.epoch == last.epoch,
        })
    }
}

//! Builds the footer of a log object while its batches are written.

use std::collections::BTreeMap;

use common::{CollectTree, Offset};
use record_batch::{Batch, BatchError, ProducerId, TransactionResult};

use super::footer::{IndexEntry, LogObjectFooter, ObjectEpoch, ObjectTransaction};
use crate::derived::BatchSummary;

/// The number of object bytes that one index entry covers.
const CHUNK_BYTES: u64 = 1 << 20;

/// The reason why a batch cannot be added to the object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The batch begins before the end of the previous one.
    #[error("the batch at offset {base} does not follow offset {end}")]
    NotNext {
        /// The offset of the first record in the batch.
        base: Offset,
        end: Offset,
    },
}

/// Builds an object's footer. The caller writes the batches.
#[derive(Debug)]
pub struct LogObjectBuilder {
    footer: LogObjectFooter,
    /// The first offset of each open transaction.
    open: BTreeMap<ProducerId, Offset>,
}

impl LogObjectBuilder {
    /// Starts an object where the previous one ends. `open` lists the transactions that were open
    /// at that point.
    pub fn new(first_offset: Offset, open: &[ObjectTransaction]) -> Self {
        let open = open.iter().map(|open| (open.producer(), open.first_offset)).collect_tree();
        Self { footer: LogObjectFooter::new(first_offset), open }
    }

    /// The size of all batches so far.
    pub fn data_bytes(&self) -> u64 {
        self.footer.data_bytes
    }

    /// The offset after the last record so far.
    pub fn end_offset(&self) -> Offset {
        self.footer.end_offset
    }

    /// Adds consecutive batches. After an error, the object has those before the invalid one.
    pub fn push_all(&mut self, batches: &[u8]) -> Result<(), ObjectError> {
        Batch::all(batches).flatten().try_for_each(|batch| self.push(&batch))
    }

    /// Adds the next batch. After an error, the object is unchanged.
    pub fn push(&mut self, batch: &Batch<'_>) -> Result<(), ObjectError> {
        batch.check_crc()?;
        let summary = BatchSummary::of(batch)?;
        let header = &summary.header;
        header.check_offsets()?;
        let base = header.base_offset;
        let end = self.footer.end_offset;
        // The first batch can begin before the start of the log.
        if base < end && self.footer.data_bytes > 0 {
            return Err(ObjectError::NotNext { base, end });
        }
        if self.footer.data_bytes == 0 {
            self.footer.first_offset = base;
        }
        if self.footer.epochs.last().is_none_or(|last| last.leader_epoch < header.leader_epoch) {
            let epoch = ObjectEpoch { leader_epoch: header.leader_epoch, first_offset: base };
            self.footer.epochs.push(epoch);
        }
        self.note_transaction(&summary);
        self.extend_index(batch, header.max_timestamp_ms);
        self.footer.data_bytes += batch.bytes().len() as u64;
        self.footer.end_offset = header.next_offset();
        Ok(())
    }

    fn note_transaction(&mut self, summary: &BatchSummary) {
        let header = &summary.header;
        let Some(producer) = header.producer() else { return };
        match summary.control {
            Some(control) => {
                let first = self.open.remove(&producer.id);
                if let (Some(first_offset), TransactionResult::Abort) = (first, control.result) {
                    let marker_offset = Some(header.last_offset());
                    let aborted =
                        ObjectTransaction { producer_id: producer.id.0, first_offset, marker_offset };
                    self.footer.aborted.push(aborted);
                }
            }
            None if header.attributes.is_transactional()
                && !header.attributes.is_control()
                && header.record_count != 0 =>
            {
                self.open.entry(producer.id).or_insert(header.base_offset);
            }
            None => {}
        }
    }

    fn extend_index(&mut self, batch: &Batch<'_>, max_timestamp_ms: i64) {
        let position = self.footer.data_bytes;
        match self.footer.index.last_mut() {
            Some(entry) if position - entry.position < CHUNK_BYTES => {
                entry.crc32c = crc32c::crc32c_append(entry.crc32c, batch.bytes());
                entry.max_timestamp_ms = entry.max_timestamp_ms.max(max_timestamp_ms);
            }
            _ => self.footer.index.push(IndexEntry {
                position,
                first_offset: batch.header().base_offset,
                max_timestamp_ms,
                crc32c: crc32c::crc32c(batch.bytes()),
            }),
        }
    }

    pub fn finish(mut self) -> LogObjectFooter {
        let open = self.open.into_iter().map(|(producer, first_offset)| ObjectTransaction {
            producer_id: producer.0,
            first_offset,
            marker_offset: None,
        });
        self.footer.open = open.collect();
        self.footer
    }
}

//! State derived from the batches of a log: leader epochs, producers and transactions.
//!
//! [`DerivedState::apply`] is the only way to change it, for leaders, followers and recovery. The
//! state is stored as of one offset. When the log is truncated, an older stored state is loaded and
//! the remaining batches are applied again. The result is the same as if only these batches had
//! ever been applied, except for entries that have expired or were evicted.

mod aborted;
mod epochs;
mod producers;
mod transactions;

pub use aborted::{AbortedTransaction, AbortedTransactions};
pub use epochs::EpochEnd;
pub(crate) use epochs::EpochLink;
pub use producers::{
    OpenTransaction, PRODUCERS_KEPT, ProducerBatch, ProducerError, ProducerState, RequestProducer,
    TransactionVersion,
};

pub(crate) use producers::{Admission, LastProducerBatch, MarkerAdmission};

use common::Offset;
use epochs::Epochs;
use producers::Producers;
use record_batch::{Batch, BatchError, BatchHeader, ControlRecord, binary::Reader};
use transactions::Transactions;

/// Maximum size of a transaction marker after decompression, in bytes. Real markers are about 20
/// bytes.
const CONTROL_BYTES_MAX: usize = 64 * 1024;

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DerivedState {
    pub(crate) epochs: Epochs,
    pub(crate) producers: Producers,
    pub(crate) transactions: Transactions,
}

/// The parts of a batch that affect the derived state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchSummary {
    pub(crate) header: BatchHeader,
    /// The transaction marker, if this is a control batch.
    pub(crate) control: Option<ControlRecord>,
}

impl BatchSummary {
    /// Parses the records only if this is a control batch.
    pub(crate) fn of(batch: &Batch<'_>) -> Result<Self, BatchError> {
        let header = *batch.header();
        let mut control = None;
        if header.attributes.is_control() {
            let payload = batch.payload(CONTROL_BYTES_MAX)?;
            control = payload.records().next().transpose()?.as_ref().and_then(ControlRecord::parse);
        }
        Ok(Self { header, control })
    }
}

impl DerivedState {
    /// Updates the state for the next batch of the log.
    pub(crate) fn apply(&mut self, batch: &BatchSummary) {
        let header = &batch.header;
        self.epochs.assign(header.leader_epoch, header.base_offset);
        let Some(producer) = header.producer() else {
            if header.attributes.is_control() {
                // Imported records come from another log's producers. The same producer ids can
                // appear here with different sequence numbers.
                self.producers = Producers::default();
            }
            return;
        };
        match batch.control {
            Some(control) => {
                if let Some(first) = self.producers.end_transaction(header, producer, control) {
                    self.transactions.end(producer.id, first, header.last_offset(), control.result);
                }
            }
            None if header.attributes.is_control() => {
                if header.record_count == 0 {
                    self.producers.note_epoch(header, producer);
                }
            }
            None => {
                if self.producers.append(header, producer) {
                    self.transactions.begin(header.base_offset, producer.id);
                }
            }
        }
    }

    /// Returns the state with which an empty log at `start` recognizes retries of earlier batches.
    pub(crate) fn producers_below(&self, start: Offset) -> Self {
        Self { producers: self.producers.below(start), ..Self::default() }
    }

    /// Removes state that only concerns records below `start`, the new log start offset.
    pub(crate) fn advance_start(&mut self, start: Offset) {
        self.epochs.advance_start(start);
        self.transactions.advance_start(start);
    }

    /// Removes producers that have been idle for longer than `max_idle_ms` and have no open
    /// transaction. `elapsed_ms` is the time since the last call.
    pub(crate) fn expire_producers(&mut self, elapsed_ms: i64, max_idle_ms: i64) {
        self.producers.expire(elapsed_ms, max_idle_ms);
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.epochs.encode(out);
        self.producers.encode(out);
        self.transactions.encode(out);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            epochs: Epochs::decode(reader)?,
            producers: Producers::decode(reader)?,
            transactions: Transactions::decode(reader)?,
        })
    }
}

/// Appends an entry count as four bytes.
fn put_count(out: &mut Vec<u8>, count: usize) {
    out.extend_from_slice(&u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes());
}

/// Reads an entry count, followed by the entries. The count is untrusted, so it is not used to
/// preallocate memory.
fn read_all<T>(
    reader: &mut Reader<'_>,
    mut entry: impl FnMut(&mut Reader<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    let count = reader.u32()?;
    let mut entries = Vec::new();
    for _ in 0..count {
        entries.push(entry(reader)?);
    }
    Some(entries)
}

#[cfg(test)]
mod tests;

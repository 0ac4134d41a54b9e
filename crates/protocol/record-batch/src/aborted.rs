//! Hides the records of aborted transactions from `read_committed` consumers (KIP-98).

use std::collections::{BTreeSet, VecDeque};

use common::Offset;

use crate::{Batch, BatchError, ControlRecord, ProducerId};

/// Maximum size of a transaction marker in bytes. Real markers are about 20 bytes.
const MARKER_BYTES_MAX: usize = 64 * 1024;

/// Decides which of the batches in a log are hidden from a consumer.
///
/// Control batches are always hidden. The records of aborted transactions are hidden if the filter
/// contains these transactions. Batches must be passed in the order of their offsets.
#[derive(Debug, Clone, Default)]
pub struct AbortedFilter {
    /// Aborted transactions that start after the batches seen so far, by first offset.
    upcoming: VecDeque<(Offset, ProducerId)>,
    /// Producers whose current transaction was aborted.
    aborted: BTreeSet<ProducerId>,
}

impl AbortedFilter {
    /// Creates a filter from aborted transactions, given as (producer, first offset) pairs in any
    /// order.
    pub fn new(aborted: impl IntoIterator<Item = (ProducerId, Offset)>) -> Self {
        let mut upcoming: Vec<_> = aborted.into_iter().map(|(producer, first)| (first, producer)).collect();
        upcoming.sort_unstable();
        Self { upcoming: upcoming.into(), aborted: BTreeSet::new() }
    }

    /// Whether this batch is hidden from consumers. At most `decompressed_bytes_max` bytes of a
    /// control batch are decompressed.
    ///
    /// # Errors
    /// Returns an error if a control batch cannot be read.
    pub fn hides(&mut self, batch: &Batch<'_>, decompressed_bytes_max: usize) -> Result<bool, BatchError> {
        let header = batch.header();
        while let Some((_, producer)) =
            self.upcoming.pop_front_if(|(first, _)| *first <= header.last_offset())
        {
            self.aborted.insert(producer);
        }
        let Some(producer) = header.producer() else { return Ok(header.attributes.is_control()) };
        if header.attributes.is_control() {
            let records = batch.stream(decompressed_bytes_max)?;
            if let Some(record) = records.with_record_bytes_max(MARKER_BYTES_MAX).next().transpose()?
                && ControlRecord::parse(&record).is_some()
            {
                // The aborted transaction ends here. The producer's next one may be committed.
                self.aborted.remove(&producer.id);
            }
            return Ok(true);
        }
        Ok(header.attributes.is_transactional() && self.aborted.contains(&producer.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, Compression, ProducerStamp, TransactionResult};

    fn stamp(id: i64) -> ProducerStamp {
        ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: 0 }
    }

    fn record(base: i64, producer: Option<i64>) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Compression::None);
        if let Some(id) = producer {
            builder = builder.producer(stamp(id)).transactional();
        }
        builder.record(0, None, Some(b"x")).build(Offset(base)).unwrap()
    }

    fn marker(base: i64, producer: i64, result: TransactionResult) -> Vec<u8> {
        let control = ControlRecord { result, coordinator_epoch: 0 };
        BatchBuilder::end_transaction(stamp(producer), control, 0).build(Offset(base)).unwrap()
    }

    #[test]
    fn aborted_records_and_markers_are_hidden() {
        let log = [
            record(0, None),
            record(1, Some(7)),
            record(2, Some(8)),
            marker(3, 7, TransactionResult::Abort),
            record(4, Some(7)),
            marker(5, 8, TransactionResult::Abort),
            marker(6, 7, TransactionResult::Commit),
            record(7, None),
        ]
        .concat();
        let visible = |aborted: &[(i64, i64)]| {
            let aborted = aborted.iter().map(|(producer, first)| (ProducerId(*producer), Offset(*first)));
            let mut filter = AbortedFilter::new(aborted);
            let batches = Batch::all(&log).map(Result::unwrap);
            let visible = batches.filter(|batch| !filter.hides(batch, 1 << 20).unwrap());
            visible.map(|batch| batch.header().base_offset.0).collect::<Vec<_>>()
        };
        assert_eq!(visible(&[(8, 2), (7, 1)]), [0, 4, 7], "the next transaction of the producer is visible");
        assert_eq!(visible(&[]), [0, 1, 2, 4, 7], "`read_uncommitted` consumers receive all records");
    }
}

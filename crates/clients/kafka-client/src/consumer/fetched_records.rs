//! Fetched records of one partition, as encoded by the broker.

use std::sync::Arc;

use bytes::Bytes;
use common::{Offset, PartitionId};
use record_batch::{AbortedFilter, Batch, BatchError, ProducerId, Record};

/// Consecutive records of one partition.
#[derive(Debug, Clone)]
pub struct FetchedRecords {
    pub topic: Arc<str>,
    pub partition: PartitionId,
    /// The offset that was fetched. Earlier records of the first batch are skipped.
    pub from: Offset,
    /// The offset after the last record.
    pub next: Offset,
    pub high_watermark: Offset,
    /// Complete batches.
    pub(super) batches: Bytes,
    /// The producer id and first offset of each aborted transaction.
    pub(super) aborted: Vec<(ProducerId, Offset)>,
    pub(super) check_crcs: bool,
    pub(super) batch_bytes_max: usize,
    pub(super) record_bytes_max: usize,
}

impl FetchedRecords {
    /// The encoded size. Batches may be compressed.
    pub fn bytes(&self) -> usize {
        self.batches.len()
    }

    /// The batches as the broker stores them. The first one can begin before [`from`](Self::from).
    pub fn batches(&self) -> &Bytes {
        &self.batches
    }

    /// Calls `visit` with each record until it returns `false`. Skips control records and, for a
    /// `read_committed` consumer, records of aborted transactions. Decodes one record at a time to
    /// save memory.
    ///
    /// # Errors
    /// Returns an error at the first invalid batch.
    pub fn for_each_record(&self, mut visit: impl FnMut(Record<'_>) -> bool) -> Result<(), BatchError> {
        let mut aborted = AbortedFilter::new(self.aborted.iter().copied());
        for batch in Batch::all(&self.batches) {
            let batch = batch?;
            if self.check_crcs {
                batch.check_crc()?;
            }
            if aborted.hides(&batch, self.batch_bytes_max)? || batch.header().next_offset() <= self.from {
                continue;
            }
            let records = batch.stream(self.batch_bytes_max)?;
            let mut records = records.with_record_bytes_max(self.record_bytes_max);
            records.skip_to(self.from)?;
            while let Some(record) = records.next() {
                if !visit(record?) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The end offset of the batch that contains `offset`, or of the next batch if none does.
    pub fn end_of_batch(&self, offset: Offset) -> Option<Offset> {
        let ends = Batch::all(&self.batches).flatten().map(|batch| batch.header().next_offset());
        ends.into_iter().find(|end| *end > offset)
    }

    /// The memory that [`for_each_record`](Self::for_each_record) needs for decompression,
    /// excluding the largest record. Returns 0 if no batch is compressed.
    pub fn decompression_memory_bytes(&self) -> usize {
        Batch::all(&self.batches).flatten().map(|batch| batch.decompression_memory_bytes()).max().unwrap_or(0)
    }

    pub(super) fn is_from(&self, topic: &str, partition: PartitionId) -> bool {
        &*self.topic == topic && self.partition == partition
    }
}

/// The complete batches at the beginning of `bytes`, and the offset after them. A broker may
/// truncate the last batch.
pub fn complete_batches(bytes: &Bytes) -> Result<Option<(Bytes, Offset)>, BatchError> {
    let mut rest: &[u8] = bytes;
    let mut next = None;
    while !rest.is_empty() {
        match Batch::split_first(rest) {
            Ok((batch, remaining)) => {
                next = Some(batch.header().next_offset());
                rest = remaining;
            }
            Err(BatchError::Truncated { .. }) if next.is_some() => break,
            Err(error) => return Err(error),
        }
    }
    let complete = bytes.len() - rest.len();
    Ok(next.map(|next| (bytes.slice(..complete), next)))
}

#[cfg(test)]
mod tests {
    use record_batch::{BatchBuilder, Compression, ControlRecord, ProducerStamp, TransactionResult};

    use super::*;

    fn batch(base: i64, values: &[&str]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Compression::Lz4);
        for value in values {
            builder.record(0, None, Some(value.as_bytes()));
        }
        builder.build(Offset(base)).unwrap()
    }

    fn fetched(batches: Bytes, from: i64) -> FetchedRecords {
        FetchedRecords {
            topic: "t".into(),
            partition: PartitionId(0),
            from: Offset(from),
            next: Offset(0),
            high_watermark: Offset(0),
            batches,
            aborted: Vec::new(),
            check_crcs: true,
            batch_bytes_max: 1 << 20,
            record_bytes_max: usize::MAX,
        }
    }

    #[test]
    fn a_truncated_batch_is_ignored() {
        let mut bytes = batch(5, &["a", "b", "c"]);
        let complete = bytes.len();
        bytes.extend_from_slice(&batch(8, &["d"])[..70]);
        let (batches, next) = complete_batches(&bytes.into()).unwrap().unwrap();
        assert_eq!((batches.len(), next), (complete, Offset(8)));
        assert!(complete_batches(&Bytes::new()).unwrap().is_none());
        assert!(complete_batches(&batch(8, &["d"])[..70].to_vec().into()).is_err(), "no batch is complete");
    }

    #[test]
    fn records_before_the_fetched_offset_are_skipped() {
        let mut records = Vec::new();
        let bytes = [batch(5, &["a", "b", "c"]), batch(8, &["d"])].concat();
        fetched(bytes.into(), 6)
            .for_each_record(|record| {
                records.push((record.offset.0, record.value.unwrap().to_vec()));
                record.offset < Offset(7)
            })
            .unwrap();
        assert_eq!(records, [(6, b"b".to_vec()), (7, b"c".to_vec())]);
    }

    /// Two producers write at the same time. Only one of their transactions commits.
    #[test]
    fn records_of_aborted_transactions_are_skipped() {
        let stamp = |id| ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: 0 };
        let data = |id, value: &[u8], offset| {
            let mut builder = BatchBuilder::default().producer(stamp(id)).transactional();
            builder.record(0, None, Some(value)).build(Offset(offset)).unwrap()
        };
        let marker = |id, result, offset| {
            let control = ControlRecord { result, coordinator_epoch: 0 };
            BatchBuilder::end_transaction(stamp(id), control, 0).build(Offset(offset)).unwrap()
        };
        let batches = [
            data(7, b"aborted", 0),
            data(8, b"committed", 1),
            marker(7, TransactionResult::Abort, 2),
            marker(8, TransactionResult::Commit, 3),
            data(7, b"next", 4),
        ];
        let mut records = Vec::new();
        let fetched = FetchedRecords {
            aborted: vec![(ProducerId(7), Offset(0))],
            ..fetched(batches.concat().into(), 0)
        };
        fetched
            .for_each_record(|record| {
                records.push(record.value.unwrap().to_vec());
                true
            })
            .unwrap();
        assert_eq!(records, [b"committed".to_vec(), b"next".to_vec()]);
    }

    #[test]
    fn a_corrupt_batch_is_detected() {
        let mut bytes = batch(0, &["a"]);
        *bytes.last_mut().unwrap() ^= 1;
        let result = fetched(bytes.into(), 0).for_each_record(|_| true);
        assert!(matches!(result, Err(BatchError::CrcMismatch { .. })));
    }
}

//! Records that a consumer has acquired, as encoded by the broker.

use std::{ops::RangeInclusive, sync::Arc};

use bytes::Bytes;
use common::{BrokerId, Offset, PartitionId};
use kafka_client::consumer::complete_batches;
use kafka_wire::messages::share_fetch;
use record_batch::{Batch, BatchError, Record};
use uuid::Uuid;

use super::share_partition::SharePartition;

/// The maximum number of contiguous record ranges per partition in a response. Brokers limit the
/// number of acquired records to a few thousand.
const RANGES_MAX: usize = 1 << 20;

/// Records of one partition. Other consumers do not receive them until their locks expire.
#[derive(Debug, Clone)]
pub struct AcquiredRecords {
    pub topic: Arc<str>,
    pub partition: PartitionId,
    /// The records, in ascending order. There is at least one.
    pub ranges: Vec<AcquiredRange>,
    pub(super) topic_id: Uuid,
    /// The broker that delivered the records and receives the acknowledgements.
    pub(super) broker: BrokerId,
    /// Complete batches, which may also contain records that were not acquired.
    pub(super) batches: Bytes,
    pub(super) check_crcs: bool,
    pub(super) batch_bytes_max: usize,
    pub(super) record_bytes_max: usize,
}

/// Consecutive records with the same delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquiredRange {
    pub first: Offset,
    pub last: Offset,
    /// The number of times the records were delivered, including this delivery.
    pub delivery_count: i16,
}

impl AcquiredRecords {
    pub fn count(&self) -> u64 {
        let lengths = self.ranges.iter().map(|range| (range.last - range.first).saturating_add(1));
        lengths.map(|length| u64::try_from(length).unwrap_or(0)).sum()
    }

    /// The batches as the broker stores them. They may also contain records that were not acquired.
    pub fn batches(&self) -> &Bytes {
        &self.batches
    }

    /// Calls `visit` with each acquired record and its delivery count. Decodes one record at
    /// a time to save memory.
    ///
    /// # Errors
    /// Returns an error at the first invalid batch. The next call of a consumer with implicit
    /// acknowledgements accepts its records, too, unless the caller acknowledges them differently.
    pub fn for_each_record(&self, mut visit: impl FnMut(Record<'_>, i16)) -> Result<(), BatchError> {
        for batch in Batch::all(&self.batches) {
            let batch = batch?;
            let header = batch.header();
            let is_acquired = self
                .range_after(header.base_offset)
                .is_some_and(|range| range.first <= header.last_offset() && !header.attributes.is_control());
            if !is_acquired {
                continue;
            }
            if self.check_crcs {
                batch.check_crc()?;
            }
            let mut records =
                batch.stream(self.batch_bytes_max)?.with_record_bytes_max(self.record_bytes_max);
            while let Some(record) = records.next() {
                let record = record?;
                if let Some(range) = self.range_after(record.offset)
                    && range.first <= record.offset
                {
                    visit(record, range.delivery_count);
                }
            }
        }
        Ok(())
    }

    /// Returns the range that contains `offset`, or the next one.
    fn range_after(&self, offset: Offset) -> Option<&AcquiredRange> {
        self.ranges.get(self.ranges.partition_point(|range| range.last < offset))
    }

    pub(super) fn source(&self) -> SharePartition {
        SharePartition { topic_id: self.topic_id, partition: self.partition, topic: Arc::clone(&self.topic) }
    }
}

/// Acquired offsets, with and without a record. An offset has no record if it belongs to a
/// transaction marker or if compaction has removed the record.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AcquiredOffsets {
    pub(super) records: Vec<AcquiredRange>,
    pub(super) gaps: Vec<(Offset, Offset)>,
    /// The complete batches of the response.
    pub(super) batches: Bytes,
}

impl AcquiredOffsets {
    /// Compares acquired ranges with the batches in the same response. Decompresses only batches
    /// that compaction has changed, up to `batch_bytes_max` each.
    pub(super) fn find(
        acquired: &[share_fetch::AcquiredRecords],
        received: &Bytes,
        batch_bytes_max: usize,
    ) -> Result<Self, BatchError> {
        let (batches, end) = complete_batches(received)?.unwrap_or_default();
        // Offsets in a truncated batch are not gaps. Their records are delivered again.
        let is_truncated = batches.len() < received.len();
        let last_known = if is_truncated { end + -1 } else { Offset(i64::MAX) };
        let ranges = ascending_ranges(acquired, last_known);
        let mut found = Self::default();
        if let (Some(first), Some(last)) = (ranges.first(), ranges.last()) {
            let existing = existing_records(&batches, first.first..=last.last, batch_bytes_max)?;
            ranges.iter().for_each(|range| found.add(*range, &existing));
        }
        found.batches = batches;
        Ok(found)
    }

    fn add(&mut self, range: AcquiredRange, existing: &[(Offset, Offset)]) {
        let mut next = range.first;
        let skipped = existing.partition_point(|(_, last)| *last < range.first);
        let existing = existing.iter().skip(skipped).take_while(|(first, _)| *first <= range.last);
        for (first, last) in existing {
            let first = (*first).max(range.first);
            let last = (*last).min(range.last);
            if next < first {
                self.gaps.push((next, first + -1));
            }
            self.records.push(AcquiredRange { first, last, ..range });
            next = last + 1;
        }
        if next <= range.last {
            self.gaps.push((next, range.last));
        }
    }
}

/// Returns the acquired ranges up to `last_known`, excluding offsets that an earlier range covers.
fn ascending_ranges(acquired: &[share_fetch::AcquiredRecords], last_known: Offset) -> Vec<AcquiredRange> {
    let mut ranges = Vec::with_capacity(acquired.len());
    let mut next = Offset(0);
    for range in acquired {
        let first = Offset(range.first_offset).max(next);
        let last = Offset(range.last_offset).min(last_known);
        if first <= last {
            ranges.push(AcquiredRange { first, last, delivery_count: range.delivery_count });
            next = last + 1;
        }
    }
    ranges
}

/// Returns the first and last offset of each run of consecutive records. Skips batches that do not
/// overlap `searched`.
fn existing_records(
    batches: &[u8],
    searched: RangeInclusive<Offset>,
    batch_bytes_max: usize,
) -> Result<Vec<(Offset, Offset)>, BatchError> {
    let mut existing: Vec<(Offset, Offset)> = Vec::new();
    let mut add = |index: usize, first: Offset, last: Offset| {
        let reason = match existing.last_mut() {
            Some((_, end)) if *end >= first => "its offset is also in an earlier batch",
            Some((_, end)) if *end + 1 == first => {
                *end = last;
                return Ok(());
            }
            _ => {
                if existing.len() < RANGES_MAX {
                    existing.push((first, last));
                    return Ok(());
                }
                "there are too many gaps before it"
            }
        };
        Err(BatchError::InvalidRecord { index, reason })
    };
    for batch in Batch::all(batches) {
        let batch = batch?;
        let header = batch.header();
        header.check_offsets()?;
        let is_searched = header.base_offset <= *searched.end() && header.last_offset() >= *searched.start();
        if header.attributes.is_control() || !is_searched {
            continue;
        }
        if i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1 {
            add(0, header.base_offset, header.last_offset())?;
            continue;
        }
        let mut records = batch.stream(batch_bytes_max)?;
        let mut index = 0;
        while let Some(position) = records.next_position() {
            let offset = position?.offset;
            if searched.contains(&offset) {
                add(index, offset, offset)?;
            }
            index += 1;
        }
    }
    Ok(existing)
}

#[cfg(test)]
mod tests {
    use record_batch::{
        BatchBuilder, CompactedBatchBuilder, ControlRecord, ProducerId, ProducerStamp, TransactionResult,
    };

    use super::*;

    const BYTES_MAX: usize = 1 << 20;

    fn batch(base: i64, values: &[&str]) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for value in values {
            builder.record(0, None, Some(value.as_bytes()));
        }
        builder.build(Offset(base)).unwrap()
    }

    fn marker(offset: i64) -> Vec<u8> {
        let producer = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
        let control = ControlRecord { result: TransactionResult::Commit, coordinator_epoch: 0 };
        BatchBuilder::end_transaction(producer, control, 0).build(Offset(offset)).unwrap()
    }

    fn range(first: i64, last: i64, delivery_count: i16) -> AcquiredRange {
        AcquiredRange { first: Offset(first), last: Offset(last), delivery_count }
    }

    fn find(acquired: &[(i64, i64, i16)], batches: &[u8]) -> AcquiredOffsets {
        try_find(acquired, batches).unwrap()
    }

    fn try_find(acquired: &[(i64, i64, i16)], batches: &[u8]) -> Result<AcquiredOffsets, BatchError> {
        let acquired =
            acquired.iter().map(|(first_offset, last_offset, delivery_count)| share_fetch::AcquiredRecords {
                first_offset: *first_offset,
                last_offset: *last_offset,
                delivery_count: *delivery_count,
            });
        let received = Bytes::copy_from_slice(batches);
        AcquiredOffsets::find(&acquired.collect::<Vec<_>>(), &received, BYTES_MAX)
    }

    #[test]
    fn offsets_without_a_record_are_gaps() {
        // Offsets 7 and 8 are not in the response.
        let batches =
            [batch(0, &["a", "b"]), batch(2, &["c"]), marker(3), batch(4, &["d", "e", "f"])].concat();
        let found = find(&[(1, 5, 1), (6, 8, 2), (9, 5, 1)], &batches);
        assert_eq!(found.records, [range(1, 2, 1), range(4, 5, 1), range(6, 6, 2)]);
        assert_eq!(found.gaps, [(Offset(3), Offset(3)), (Offset(7), Offset(8))]);
        let only_marker = find(&[(3, 3, 1)], &batches);
        assert_eq!((only_marker.records, only_marker.gaps), (vec![], vec![(Offset(3), Offset(3))]));
        assert!(try_find(&[], &batches[..70]).is_err());
    }

    #[test]
    fn records_of_a_truncated_batch_are_not_gaps() {
        let complete = [batch(0, &["a"]), marker(1)].concat();
        let received = [&complete[..], &batch(2, &["b", "c"])[..70]].concat();
        let found = find(&[(0, 3, 1)], &received);
        assert_eq!((found.records, found.gaps), (vec![range(0, 0, 1)], vec![(Offset(1), Offset(1))]));
        assert_eq!(found.batches, complete);
    }

    #[test]
    fn no_offset_is_acquired_or_delivered_twice() {
        let batches = [batch(0, &["a", "b"]), batch(2, &["c"])].concat();
        let found = find(&[(0, 1, 1), (0, 2, 2), (0, i64::MAX, 3), (5, 9, 4)], &batches);
        assert_eq!(found.records, [range(0, 1, 1), range(2, 2, 2)]);
        assert_eq!(found.gaps, [(Offset(3), Offset(i64::MAX))]);
        let repeated = [batch(0, &["a", "b"]), batch(1, &["c"])].concat();
        assert!(matches!(try_find(&[(0, 2, 1)], &repeated), Err(BatchError::InvalidRecord { .. })));
    }

    #[test]
    fn records_that_compaction_has_removed_are_gaps() {
        let bytes = batch(0, &["a", "b", "c", "d", "e"]);
        let (original, _) = Batch::split_first(&bytes).unwrap();
        let mut compacted = CompactedBatchBuilder::new(original.header(), None).unwrap();
        let mut records = original.stream(BYTES_MAX).unwrap();
        while let Some(record) = records.next_with_bytes() {
            let (record, bytes) = record.unwrap();
            if ![2, 3].contains(&record.offset.0) {
                compacted.keep(&record, bytes).unwrap();
            }
        }
        let found = find(&[(0, 4, 1)], &compacted.build().unwrap());
        assert_eq!(found.records, [range(0, 1, 1), range(4, 4, 1)]);
        assert_eq!(found.gaps, [(Offset(2), Offset(3))]);
    }

    #[test]
    fn only_acquired_records_are_visited() {
        let batches = [batch(0, &["a", "b", "c"]), marker(3), batch(4, &["d"]), batch(5, &["e"])].concat();
        let records = AcquiredRecords {
            topic: "t".into(),
            partition: PartitionId(0),
            ranges: vec![range(1, 1, 2), range(2, 2, 1), range(5, 5, 1)],
            topic_id: Uuid::nil(),
            broker: BrokerId(1),
            batches: batches.into(),
            check_crcs: true,
            batch_bytes_max: BYTES_MAX,
            record_bytes_max: usize::MAX,
        };
        assert_eq!(records.count(), 3);
        let mut visited = Vec::new();
        let visit =
            |record: Record<'_>, deliveries| visited.push((record.value.unwrap().to_vec(), deliveries));
        records.for_each_record(visit).unwrap();
        assert_eq!(visited, [(b"b".to_vec(), 2), (b"c".to_vec(), 1), (b"e".to_vec(), 1)]);
    }
}

//! Reads batches of the log and acquires their records for a consumer.
//!
//! The response contains whole batches as they are in the log. Consumers ignore the records outside
//! of the acquired ranges.

use bytes::Bytes;
use commit_log::AbortedTransaction;
use common::Offset;
use record_batch::{BatchError, BatchHeader};
use replica::Isolation;
use replica_manager::{FIRST_BATCH_BYTES, PartitionError, PlannedRead, ReadRecords, Reader};
use runtime::budget::{Account, Reservation};
use share::{AcquiredRange, Acquisition, Owner, ReadBatch, ShareConfig};

use crate::{GroupPartition, ShareReader};

/// The maximum number of reads in one call. Several can be needed, because a read may return only
/// batches that are invisible to consumers.
const READS_MAX: usize = 8;

/// After a read without visible records, the next read covers a range that is larger by this
/// factor.
const READ_GROWTH: i64 = 16;

/// The limits of a fetch, and settings that override the group's.
#[derive(Debug, Clone, Copy)]
pub struct AcquireOptions {
    pub bytes_max: usize,
    pub records_max: i64,
    /// Whether `records_max` is enforced even in the middle of a batch.
    pub is_strict: bool,
    /// Split acquired ranges at the first batch boundary after this number of records.
    pub range_records_max: i64,
    pub lock_duration_ms: Option<i64>,
    pub isolation: Option<Isolation>,
    /// Whether to wait for memory and for another fetch of the partition. A request that already
    /// holds records must not wait: its records use memory, so two such requests could deadlock.
    pub may_wait: bool,
}

/// Records that a consumer has acquired.
#[derive(Debug, Default)]
pub struct AcquiredRecords {
    /// The batches, in buffers that are sent one after the other.
    pub pieces: Vec<Bytes>,
    pub ranges: Vec<AcquiredRange>,
    pub memory: Reservation,
}

/// A batch, with the byte position at which it ends in the data that was read.
struct ParsedBatch {
    batch: ReadBatch,
    end: usize,
}

impl GroupPartition {
    /// Acquires records for a consumer. The result is empty if no record is available, or if the
    /// call would have to wait and is not allowed to.
    pub async fn acquire(
        &self,
        reader: &ShareReader,
        owner: &Owner,
        options: AcquireOptions,
        memory: &Account,
    ) -> Result<AcquiredRecords, PartitionError> {
        let _reading = match self.reading.try_lock() {
            Ok(reading) => reading,
            Err(_) if options.may_wait => self.reading.lock().await,
            Err(_) => return Ok(AcquiredRecords::default()),
        };
        self.hold_for_read().await;
        // Consumers allow 50 MiB by default, but the requested number of records usually takes much
        // less.
        let mut wanted = options.records_max.min(self.settings().share.record_locks_max);
        let mut reserved = Reservation::default();
        for _ in 0..READS_MAX {
            let settings = self.settings();
            let (from, last) = {
                let mut state = self.lock();
                state.replace_refused_reader(reader);
                (state.records.next_read(&settings.share), state.records.last_to_read(wanted))
            };
            let Some(from) = from else { return Ok(AcquiredRecords::default()) };
            wanted = wanted.saturating_mul(READ_GROWTH);
            let isolation = options.isolation.unwrap_or(settings.isolation);
            let Some(mut planned) = self.plan(from, isolation, options.bytes_max)? else { continue };
            planned.stop_after(last);
            let Some(read) = read(planned, options, memory, &mut reserved).await? else { continue };
            let batches = parse(&read).map_err(|_| PartitionError::OffsetNotAvailable)?;
            if batches.is_empty() {
                return Ok(AcquiredRecords::default());
            }
            let log_batches: Vec<ReadBatch> = batches.iter().map(|parsed| parsed.batch).collect();
            let Some(fetch) = self.acquisition(reader, owner, from, options, &settings.share) else {
                // The end of a delivery in progress wakes the fetch.
                return Ok(AcquiredRecords::default());
            };
            let ranges = {
                let now_ms = self.services.now_ms();
                let mut state = self.lock();
                if state.has_ended() {
                    // The client retries the fetch, which then uses the new state.
                    return Err(PartitionError::NotLeader);
                }
                state.touch(now_ms);
                let ranges = state.records.acquire(fetch, &log_batches, &settings.share, now_ms);
                if !ranges.is_empty() {
                    state.note_delivery(reader);
                }
                ranges
            };
            let Some(last) = ranges.last() else {
                // The start offset may have moved.
                self.store_soon();
                continue;
            };
            let end = batches.iter().find(|parsed| parsed.batch.last >= last.last);
            let bytes = end.map_or(usize::MAX, |parsed| parsed.end);
            let pieces = truncate(read.pieces, bytes);
            self.after_acquisition();
            let ranges = split(join(ranges), &log_batches, options.range_records_max);
            return Ok(AcquiredRecords { pieces, ranges, memory: reserved });
        }
        // Wake the next fetch now. It may be waiting for records after these batches, and no append
        // would wake it.
        self.after_acquisition();
        Ok(AcquiredRecords::default())
    }

    /// Limits a fetch to the records that fit into the reader's memory. `None` if none fits.
    fn acquisition<'a>(
        &self,
        reader: &ShareReader,
        owner: &'a Owner,
        from: Offset,
        options: AcquireOptions,
        config: &ShareConfig,
    ) -> Option<Acquisition<'a>> {
        let room_bytes = self.services.memory.room(reader);
        let fitting = self.lock().records_max(room_bytes);
        // Otherwise, a fetch that is not strict takes a whole batch of up to this size.
        let is_scarce = usize::try_from(fitting).is_ok_and(|it| it < config.stored_ranges_max);
        (fitting > 0).then(|| Acquisition {
            owner,
            from,
            records_max: options.records_max.min(fitting),
            is_strict: options.is_strict || is_scarce,
            lock_duration_ms: options.lock_duration_ms.unwrap_or(config.record_lock_duration_ms),
        })
    }

    /// Plans a read. Returns `None` if the log now starts after `from`.
    fn plan(
        &self,
        from: Offset,
        isolation: Isolation,
        bytes_max: usize,
    ) -> Result<Option<PlannedRead>, PartitionError> {
        let reader = Reader {
            isolation,
            leader_epoch: Some(self.leader_epoch),
            last_fetched_epoch: None,
            from_follower: false,
        };
        match self.partition.plan_read(reader, from, bytes_max) {
            Ok(planned) => Ok(Some(planned)),
            Err(PartitionError::OffsetOutOfRange { range, .. }) if from < range.start => {
                self.lock().records.move_log_start(range.start);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Reads cached records directly, and on-disk records on another thread. Returns no records if no
/// memory is available and waiting is not allowed. Returns `None` after a wait, because records are
/// not kept without memory; `reserved` then has the memory for the next attempt.
async fn read(
    planned: PlannedRead,
    options: AcquireOptions,
    memory: &Account,
    reserved: &mut Reservation,
) -> Result<Option<ReadRecords>, PartitionError> {
    let mut bytes = if planned.is_ready() { 0 } else { options.bytes_max.max(FIRST_BATCH_BYTES) };
    if memory.try_grow(reserved, bytes) {
        let read = planned.load().await?;
        bytes = read.size_bytes();
        if memory.try_grow(reserved, bytes) {
            reserved.shrink_to(bytes);
            return Ok(Some(read));
        }
    }
    if !options.may_wait {
        return Ok(Some(ReadRecords::default()));
    }
    reserved.shrink_to(0);
    *reserved = memory.reserve(bytes).await;
    Ok(None)
}

/// Finds the batches. A piece can end between the header and the records of a batch.
fn parse(read: &ReadRecords) -> Result<Vec<ParsedBatch>, BatchError> {
    let mut batches = Vec::new();
    let mut end = 0_usize;
    let mut before = 0_usize;
    for piece in &read.pieces {
        while let Some(bytes) = piece.get(end.saturating_sub(before)..).filter(|bytes| !bytes.is_empty()) {
            let header = BatchHeader::parse(bytes)?;
            end = end.saturating_add(header.size_bytes().max(1));
            let is_visible = !header.attributes.is_control() && !is_aborted(&header, read.aborted.as_deref());
            let batch = ReadBatch { first: header.base_offset, last: header.last_offset(), is_visible };
            batches.push(ParsedBatch { batch, end });
        }
        before = before.saturating_add(piece.len());
    }
    Ok(batches)
}

fn is_aborted(header: &BatchHeader, aborted: Option<&[AbortedTransaction]>) -> bool {
    let contains = |transaction: &AbortedTransaction| {
        transaction.producer.0 == header.producer_id
            && transaction.first <= header.base_offset
            && header.base_offset <= transaction.last
    };
    header.attributes.is_transactional() && aborted.unwrap_or_default().iter().any(contains)
}

/// Joins adjacent ranges with the same delivery count. Otherwise, each batch would have its own
/// range.
fn join(mut ranges: Vec<AcquiredRange>) -> Vec<AcquiredRange> {
    ranges.dedup_by(|next, range| {
        let continues = next.first - range.last == 1 && next.delivery_count == range.delivery_count;
        if continues {
            range.last = next.last;
        }
        continues
    });
    ranges
}

/// Splits ranges that are longer than `records_max`, but only between two batches.
fn split(ranges: Vec<AcquiredRange>, batches: &[ReadBatch], records_max: i64) -> Vec<AcquiredRange> {
    let mut result = Vec::with_capacity(ranges.len());
    for mut rest in ranges {
        let following = batches.partition_point(|batch| batch.first <= rest.first);
        for batch in batches.iter().skip(following).take_while(|batch| batch.first <= rest.last) {
            if batch.first - rest.first >= records_max.max(1) {
                result.push(AcquiredRange { last: Offset(batch.first.0 - 1), ..rest });
                rest.first = batch.first;
            }
        }
        result.push(rest);
    }
    result
}

/// Returns the first `bytes` bytes of the pieces, without copying them.
fn truncate(pieces: Vec<Bytes>, bytes: usize) -> Vec<Bytes> {
    let mut left = bytes;
    let cut = pieces.into_iter().map(|mut piece| {
        piece.truncate(left);
        left = left.saturating_sub(piece.len());
        piece
    });
    cut.filter(|piece| !piece.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use record_batch::{BatchBuilder, HEADER_BYTES};

    use super::*;

    fn batch(offset: i64, records: usize) -> Bytes {
        let mut builder = BatchBuilder::default();
        for _ in 0..records {
            builder.record(0, None, Some(b"value"));
        }
        builder.build(Offset(offset)).unwrap().into()
    }

    #[test]
    fn adjacent_ranges_with_the_same_delivery_count_are_joined() {
        let range = |first, last, delivery_count| AcquiredRange {
            first: Offset(first),
            last: Offset(last),
            delivery_count,
        };
        let ranges = vec![range(0, 0, 2), range(1, 1, 1), range(2, 4, 1), range(5, 5, 1), range(7, 8, 1)];
        assert_eq!(join(ranges), [range(0, 0, 2), range(1, 5, 1), range(7, 8, 1)]);
    }

    #[test]
    fn long_ranges_are_split_between_batches() {
        let batch = |first, last| ReadBatch { first: Offset(first), last: Offset(last), is_visible: true };
        let range =
            |first, last| AcquiredRange { first: Offset(first), last: Offset(last), delivery_count: 1 };
        let batches = [batch(0, 4), batch(5, 5), batch(6, 9), batch(10, 19)];
        let long = range(1, 8);
        let other = range(12, 19);
        assert_eq!(split(vec![long, other], &batches, 5), [range(1, 5), range(6, 8), other]);
        assert_eq!(split(vec![long, other], &batches, 0), [range(1, 4), range(5, 5), range(6, 8), other]);
        assert_eq!(split(vec![long, other], &batches, i64::MAX), [long, other]);
    }

    #[test]
    fn batches_are_found_in_pieces_of_any_size() {
        let one = batch(0, 3);
        let other = batch(3, 1);
        let last = batch(4, 2);
        // Large batches are in two pieces, and batches from disk share a piece.
        let pieces = vec![
            one.slice(..HEADER_BYTES),
            one.slice(HEADER_BYTES..),
            [&other[..], &last[..]].concat().into(),
        ];
        let read = ReadRecords { pieces: pieces.clone(), ..ReadRecords::default() };
        let batches = parse(&read).unwrap();
        let offsets: Vec<_> = batches.iter().map(|it| (it.batch.first.0, it.batch.last.0)).collect();
        assert_eq!(offsets, [(0, 2), (3, 3), (4, 5)]);
        let end = one.len() + other.len();
        assert_eq!(batches[1].end, end);
        let sent = truncate(pieces, end).concat();
        assert_eq!(sent, [&one[..], &other[..]].concat());
    }
}

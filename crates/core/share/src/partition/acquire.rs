//! Delivery of records to consumers.
//!
//! A fetch first determines the offset to read, then reads the log, and then acquires records from
//! the batches that it has read. The runs, not the read, determine which records are available, so
//! no record is delivered to two consumers.

use common::Offset;

use super::{
    Owner, ShareConfig, SharePartition,
    runs::{Lock, Run, Status, length},
};
use crate::DeliveryState;

/// A batch of the log, with inclusive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadBatch {
    pub first: Offset,
    pub last: Offset,
    /// Whether consumers receive its records. Control batches and batches of aborted transactions
    /// are finished without being delivered.
    pub is_visible: bool,
}

/// A consumer's fetch request.
#[derive(Debug, Clone, Copy)]
pub struct Acquisition<'a> {
    /// The consumer.
    pub owner: &'a Owner,
    /// The offset from which the log was read.
    pub from: Offset,
    /// Stop after this number of records.
    pub records_max: i64,
    /// Whether to stop in the middle of a batch. Otherwise, a batch is acquired as a whole, unless
    /// the stored state could become too large.
    pub is_strict: bool,
    /// How long the consumer has to acknowledge the records.
    pub lock_duration_ms: i64,
}

/// Records that a consumer has received, with inclusive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquiredRange {
    pub first: Offset,
    pub last: Offset,
    /// The number of times the records were delivered, including this delivery.
    pub delivery_count: i16,
}

impl SharePartition {
    /// Returns the offset from which a fetch reads the log. `None` if consumers hold too many
    /// records, or if the stored state could become too large.
    pub fn next_read(&self, config: &ShareConfig) -> Option<Offset> {
        if self.runs.held() >= config.record_locks_max || self.room(config) <= 0 {
            return None;
        }
        let available = self.runs.next_available(self.start);
        available.or_else(|| self.can_grow(config).then_some(self.end)).map(Offset)
    }

    /// Returns the last offset that a fetch must read to find this number of available records.
    pub fn last_to_read(&self, records: i64) -> Offset {
        let mut from = self.start;
        let mut left = records.max(1);
        while let Some(first) = self.runs.next_available(from)
            && let Some(run) = self.runs.get(first)
        {
            let count = length(first, run.last);
            if left <= count {
                return Offset(first.saturating_add(left - 1));
            }
            (from, left) = (run.last.saturating_add(1), left - count);
        }
        Offset(self.end.saturating_add(left - 1))
    }

    /// Returns the number of records that can be delivered before the stored state could become too
    /// large.
    fn room(&self, config: &ShareConfig) -> i64 {
        let room = config.stored_ranges_max.saturating_sub(self.runs.len_max());
        // If no records are held, allow at least one delivery: the window can shrink only once its
        // first record is delivered.
        i64::try_from(room).unwrap_or(i64::MAX).max(i64::from(self.runs.held() == 0))
    }

    /// Whether the window can have more runs.
    pub(super) fn can_grow(&self, config: &ShareConfig) -> bool {
        self.runs.len() < config.runs_max && self.runs.len_max() < config.stored_ranges_max
    }

    /// Merges finished runs so that a full window can grow again. Transaction markers and rejected
    /// records alternate with acknowledged ones, so their runs would otherwise fill the window
    /// behind one slow record.
    pub(super) fn make_room(&mut self, config: &ShareConfig) {
        if !self.can_grow(config) {
            self.runs.merge_finished();
        }
    }

    /// Delivers records to a consumer. `batches` are consecutive batches of the log, starting at
    /// [`next_read`](Self::next_read). Any gaps between them are offsets that compaction has
    /// removed.
    pub fn acquire(
        &mut self,
        fetch: Acquisition<'_>,
        batches: &[ReadBatch],
        config: &ShareConfig,
        now_ms: i64,
    ) -> Vec<AcquiredRange> {
        let mut acquired = Vec::new();
        let mut left = fetch.records_max.min(config.record_locks_max.saturating_sub(self.runs.held()));
        let mut next = fetch.from;
        let mut selected = 0_i64;
        for batch in batches {
            let room = self.room(config).saturating_sub(selected);
            // The window can end in the middle of a batch. Records already in the window can be
            // delivered even if it cannot grow.
            let is_full = left <= 0 || room <= 0;
            if is_full || !self.include(batch.last, config) && batch.first.0 >= self.end {
                break;
            }
            self.skip(next, batch.first);
            next = batch.last + 1;
            if !batch.is_visible {
                self.skip(batch.first, next);
                continue;
            }
            let records_max = if fetch.is_strict { left.min(room) } else { room };
            let before = acquired.len();
            let is_complete = self.select(batch, records_max, config, &mut acquired);
            let taken = acquired.iter().skip(before).map(|it| length(it.first.0, it.last.0));
            let taken: i64 = taken.sum();
            (left, selected) = (left.saturating_sub(taken), selected.saturating_add(taken));
            if is_complete {
                break;
            }
        }
        limit_records(&mut acquired, config);
        let deadline_ms = now_ms.saturating_add(fetch.lock_duration_ms);
        let lock = Lock { owner: fetch.owner.clone(), deadline_ms };
        for range in &acquired {
            let delivered = |_: &Run| (range.delivery_count, Status::Acquired(lock.clone()));
            self.runs.change(range.first.0, range.last.0, delivered);
        }
        let start = self.start;
        self.advance_start();
        // Store the new start offset. Otherwise, the lag of an idle group would include the skipped
        // offsets.
        self.has_unsaved_start |= self.start > start;
        self.make_room(config);
        acquired
    }

    /// Finishes the records before `end` that were never delivered, because retention is waiting to
    /// delete them. Otherwise, a slow group would always hold some expired record.
    pub fn skip_expired(&mut self, end: Offset, config: &ShareConfig) {
        if end.0 <= self.start {
            return;
        }
        self.include(Offset(end.0 - 1), config);
        let last = end.0.min(self.end) - 1;
        if last < self.start {
            return;
        }
        self.runs.change(self.start, last, |run| {
            let is_new = run.is_available() && run.deliveries == 0;
            (
                run.deliveries,
                if is_new { Status::Settled(DeliveryState::Archived) } else { run.status.clone() },
            )
        });
        let start = self.start;
        self.advance_start();
        self.has_unsaved_start |= self.start > start;
    }

    /// Extends the window to an offset. Returns whether the window contains it.
    pub(super) fn include(&mut self, last: Offset, config: &ShareConfig) -> bool {
        if last.0 < self.end {
            return true;
        }
        if !self.can_grow(config) || last.0 == i64::MAX {
            return false;
        }
        self.runs.insert(self.end, Run::available(last.0, 0));
        // Merge the runs, so that small batches do not exhaust the run limit.
        self.runs.merge(self.end, last.0);
        self.end = last.0 + 1;
        true
    }

    /// Marks the available offsets in `first..end` as finished, because they hold no records for
    /// consumers. After a failover, the next fetch skips them again.
    fn skip(&mut self, first: Offset, end: Offset) {
        let first = first.0.max(self.start);
        let last = end.0.saturating_sub(1);
        if first > last {
            return;
        }
        self.runs.change(first, last, |run| {
            let skipped = Status::Settled(DeliveryState::Archived);
            (run.deliveries, if run.is_available() { skipped } else { run.status.clone() })
        });
    }

    /// Adds the available records of a batch to a delivery. Returns whether the delivery is
    /// complete, because records with a different number of failed deliveries follow.
    fn select(
        &self,
        batch: &ReadBatch,
        records_max: i64,
        config: &ShareConfig,
        selected: &mut Vec<AcquiredRange>,
    ) -> bool {
        let mut from = batch.first.0.max(self.start);
        let mut left = records_max;
        while left > 0
            && let Some(first) = self.runs.next_available(from).filter(|first| *first <= batch.last.0)
        {
            let Some((_, run)) = self.runs.overlapping(first, first).next() else { return false };
            let delivery_count = run.deliveries.saturating_add(1);
            if let Some(before) = selected.last().map(|range| range.delivery_count)
                && before != delivery_count
                && is_limited(before.max(delivery_count), config)
            {
                return true;
            }
            let count = length(first, run.last.min(batch.last.0)).min(left);
            let last = first.saturating_add(count - 1);
            selected.push(AcquiredRange { first: Offset(first), last: Offset(last), delivery_count });
            left = left.saturating_sub(count);
            from = last.saturating_add(1);
        }
        false
    }

    /// Undoes a delivery that was never sent to the client. Its records are available again, and
    /// their delivery count is restored.
    pub fn give_back(&mut self, owner: &Owner, ranges: &[AcquiredRange]) {
        for range in ranges {
            let first = range.first.0.max(self.start);
            let last = range.last.0;
            if first > last {
                continue;
            }
            self.runs.change(first, last, |run| match &run.status {
                Status::Acquired(lock) if lock.owner == *owner => {
                    (run.deliveries.saturating_sub(1).max(0), Status::Settled(DeliveryState::Available))
                }
                status => (run.deliveries, status.clone()),
            });
        }
    }
}

/// Limits a delivery of records whose earlier deliveries have failed, so that one bad record does
/// not cause its neighbors to be archived. Once half of the delivery limit is reached, the delivery
/// contains half of the records. The final delivery contains a single record.
///
/// `ranges` can belong to many batches. A per-batch limit would deliver small batches one by one,
/// and the group could fall behind the producers.
fn limit_records(ranges: &mut Vec<AcquiredRange>, config: &ShareConfig) {
    let Some(delivery_count) = ranges.first().map(|range| range.delivery_count) else { return };
    if !is_limited(delivery_count, config) {
        return;
    }
    let available: i64 = ranges.iter().map(|range| length(range.first.0, range.last.0)).sum();
    let is_last = delivery_count >= config.delivery_count_limit;
    let mut left = if is_last { 1 } else { available / 2 + available % 2 };
    ranges.retain_mut(|range| {
        let count = length(range.first.0, range.last.0).min(left);
        left -= count;
        range.last = Offset(range.first.0.saturating_add(count - 1));
        count > 0
    });
}

/// Whether a delivery with this delivery count is limited to fewer records.
fn is_limited(delivery_count: i16, config: &ShareConfig) -> bool {
    let limit = config.delivery_count_limit;
    let half = (limit / 2 + limit % 2).max(2);
    delivery_count >= half.min(limit)
}

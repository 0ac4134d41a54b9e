//! Dead letters: a record that is not delivered again is copied to another topic first, and then
//! archived. The intermediate state is stored, so that a new leader can finish the work.

use common::Offset;

use super::{
    OffsetRange, ShareConfig, SharePartition, WriteId,
    runs::{Decision, Status, length},
};
use crate::{DeliveryState, StateBatch};

/// A record whose dead letter has not been written yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadRecord {
    pub offset: Offset,
    /// The number of times it was delivered.
    pub delivery_count: i16,
}

impl SharePartition {
    /// Returns the first records whose dead letters are pending, at most `max`.
    pub fn dead_records(&self, max: usize) -> Vec<DeadRecord> {
        let records = self.runs.archiving().flat_map(|(first, run)| {
            let delivery_count = run.deliveries;
            (first..=run.last).map(move |offset| DeadRecord { offset: Offset(offset), delivery_count })
        });
        records.take(max).collect()
    }

    /// Returns the number of records whose dead letters are pending.
    pub fn count_dead(&self) -> i64 {
        self.runs.archiving().map(|(first, run)| length(first, run.last)).sum()
    }

    /// Returns the number of records that consumers hold, or whose dead letters are pending.
    pub fn count_in_progress(&self) -> i64 {
        self.runs.held()
    }

    /// Whether a record's dead letter is pending.
    pub fn is_archiving(&self, offset: Offset) -> bool {
        self.archiving_offsets(OffsetRange { first: offset, last: offset }).next().is_some()
    }

    /// Returns the records in a range whose dead letters are pending.
    pub fn archiving_offsets(&self, range: OffsetRange) -> impl Iterator<Item = Offset> {
        let first = range.first.0;
        let last = range.last.0;
        let archiving = self.runs.overlapping(first, last).filter(|(_, run)| match &run.status {
            Status::Settled(state) => *state == DeliveryState::Archiving,
            Status::Deciding(decision) => decision.state == DeliveryState::Archiving,
            Status::Acquired(_) => false,
        });
        archiving.flat_map(move |(start, run)| (start.max(first)..=run.last.min(last)).map(Offset))
    }

    /// Restores delivery counts and pending dead letters from a backup. Only available records
    /// change, so the call can be repeated. Returns the write that stores them, or `None` if the
    /// window has no room for all of them.
    pub fn restore_unfinished(&mut self, batches: &[StateBatch], config: &ShareConfig) -> Option<WriteId> {
        self.has_unsaved_start = true;
        for batch in batches {
            let first = batch.first.0.max(self.start);
            if first > batch.last.0 {
                continue;
            }
            if !self.can_grow(config) || !self.include(batch.last, config) {
                return None;
            }
            // Without a dead letter topic, a rejection would discard the record.
            let status = if batch.state == DeliveryState::Archiving && config.has_dead_letters {
                Status::Deciding(Decision { state: batch.state, lock: None, is_in_flight: false })
            } else {
                Status::Settled(DeliveryState::Available)
            };
            self.runs.change(first, batch.last.0, |run| {
                if !run.is_available() {
                    return (run.deliveries, run.status.clone());
                }
                (run.deliveries.max(batch.delivery_count).max(1), status.clone())
            });
        }
        Some(self.next_write())
    }

    /// Archives a record whose dead letter has been written.
    pub fn archive(&mut self, offset: Offset) {
        if offset.0 < self.start || offset.0 >= self.end {
            return;
        }
        self.runs.change(offset.0, offset.0, |run| {
            let status = match &run.status {
                Status::Settled(DeliveryState::Archiving) => {
                    let state = DeliveryState::Archived;
                    Status::Deciding(Decision { state, lock: None, is_in_flight: false })
                }
                status => status.clone(),
            };
            (run.deliveries, status)
        });
    }
}

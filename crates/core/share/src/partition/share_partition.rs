//! [`SharePartition`]: the window of records that a share group is processing.

use common::Offset;

use super::{
    ShareConfig,
    runs::{Decision, Owner, Run, Runs, Status},
};
use crate::{DeliveryState, StateBatch};

/// The state of a partition for one share group, at the leader of the partition.
///
/// All records before the start offset are finished. No record at or after the end offset has been
/// delivered yet. Between them, each record is available, held by one consumer, or finished.
#[derive(Debug)]
pub struct SharePartition {
    pub(super) start: i64,
    pub(super) end: i64,
    /// The runs, which cover all offsets from `start` to `end`.
    pub(super) runs: Runs,
    /// Whether the start offset has moved without a decision that would store it.
    pub(super) has_unsaved_start: bool,
    /// Held records below this offset are stored as delivered at least once.
    pub(super) stored_deliveries_end: i64,
    pub(super) is_writing: bool,
    /// The number of writes so far.
    pub(super) writes: u64,
}

impl SharePartition {
    /// Loads a stored state. Offsets that `batches` do not contain are available.
    pub fn new(start: Offset, batches: &[StateBatch]) -> Self {
        let start = start.0.max(0);
        let mut partition = Self {
            start,
            end: start,
            runs: Runs::default(),
            has_unsaved_start: false,
            stored_deliveries_end: 0,
            is_writing: false,
            writes: 0,
        };
        for batch in batches {
            let first = batch.first.0.max(partition.end);
            if batch.last.0 < first || batch.last.0 == i64::MAX {
                continue;
            }
            if first > partition.end {
                partition.runs.insert(partition.end, Run::available(first - 1, 0));
            }
            let deliveries = batch.delivery_count.max(0);
            partition
                .runs
                .insert(first, Run { last: batch.last.0, deliveries, status: Status::Settled(batch.state) });
            partition.end = batch.last.0 + 1;
        }
        partition.advance_start();
        partition
    }

    /// Returns the offset of the first record that is not finished.
    pub fn start(&self) -> Offset {
        Offset(self.start)
    }

    /// Returns the offset after the last record that was delivered.
    pub fn end(&self) -> Offset {
        Offset(self.end)
    }

    /// Returns the number of ranges that the window can reach without another delivery.
    pub fn count_ranges_max(&self) -> usize {
        self.runs.len_max()
    }

    /// Returns the time of the next [`tick`](Self::tick).
    pub fn next_deadline(&self) -> Option<i64> {
        self.runs.next_deadline().map(|(deadline_ms, _)| deadline_ms)
    }

    /// Releases the records whose locks have expired.
    pub fn tick(&mut self, config: &ShareConfig, now_ms: i64) {
        while let Some((deadline_ms, first)) = self.runs.next_deadline()
            && deadline_ms <= now_ms
        {
            let Some(last) = self.runs.get(first).map(|run| run.last) else { return };
            self.runs.change(first, last, |run| (run.deliveries, release(run, config)));
        }
    }

    /// Releases all records that a consumer holds, because its session has ended. The deliveries
    /// still count towards the limit. Its acknowledgements remain valid, even those not yet stored.
    pub fn release_owner(&mut self, owner: &Owner, config: &ShareConfig) {
        let held = self.runs.iter().filter(|(_, run)| run.owner() == Some(owner));
        let held: Vec<(i64, i64)> = held.map(|(first, run)| (first, run.last)).collect();
        for (first, last) in held {
            self.runs.change(first, last, |run| {
                let status = match &run.status {
                    Status::Deciding(decision) => {
                        Status::Deciding(Decision { lock: None, ..decision.clone() })
                    }
                    Status::Acquired(_) | Status::Settled(_) => release(run, config),
                };
                (run.deliveries, status)
            });
        }
    }

    /// Removes records that the log no longer contains. `log_start` is the log's first offset.
    pub fn move_log_start(&mut self, log_start: Offset) {
        if log_start.0 <= self.start {
            return;
        }
        self.runs.split_before(log_start.0);
        while let Some((first, _)) = self.runs.first()
            && first < log_start.0
        {
            self.runs.remove(first);
        }
        self.start = log_start.0;
        self.end = self.end.max(self.start);
        self.has_unsaved_start = true;
        self.advance_start();
    }

    /// Moves the start offset past finished records. Only this function and
    /// [`move_log_start`](Self::move_log_start) change it.
    pub(super) fn advance_start(&mut self) {
        while let Some((first, run)) = self.runs.first()
            && run.is_finished()
        {
            self.start = run.last.saturating_add(1);
            self.runs.remove(first);
        }
    }
}

/// Returns the status of a run after its consumer has released it or has lost its lock. Records
/// that were delivered too many times are archived.
pub(super) fn release(run: &Run, config: &ShareConfig) -> Status {
    let state = release_state(run.deliveries, config);
    Status::Deciding(Decision { state, lock: None, is_in_flight: false })
}

/// Returns the state of released records after this number of deliveries.
pub(super) fn release_state(deliveries: i16, config: &ShareConfig) -> DeliveryState {
    if deliveries >= config.delivery_count_limit { config.archived() } else { DeliveryState::Available }
}

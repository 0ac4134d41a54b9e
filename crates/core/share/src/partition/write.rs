//! Decisions take effect when they are stored.
//!
//! There is at most one write at a time, so writes cannot overtake each other. Each write contains
//! the whole window. After a failed write, whose outcome may be unknown, the next one therefore
//! replaces everything that the failed write may have stored.

use common::Offset;

use super::{
    ShareConfig, SharePartition,
    runs::{Decision, Run, Status},
    share_partition::release,
};
use crate::{DeliveryState, StateBatch};

/// The sequence number of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriteId(pub u64);

/// A state to store. Report the result with [`SharePartition::finish_write`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateWrite {
    /// The sequence number of the write.
    pub id: WriteId,
    pub start: Offset,
    /// All records from the start offset to the end of the window.
    pub batches: Vec<StateBatch>,
}

impl SharePartition {
    /// Returns the write that will contain the next decision.
    pub(super) fn next_write(&self) -> WriteId {
        WriteId(self.writes.saturating_add(1))
    }

    /// Stores the records that consumers hold as delivered, so that the next leader does not
    /// [skip](Self::skip_expired) them. Returns the write that does so.
    pub fn store_deliveries(&mut self) -> WriteId {
        self.stored_deliveries_end = self.end;
        self.request_write()
    }

    /// Causes a write even if no record has changed, and returns it.
    pub fn request_write(&mut self) -> WriteId {
        self.has_unsaved_start = true;
        self.next_write()
    }

    /// Returns the next state to store. `None` if nothing has changed, or if another write is in
    /// progress.
    pub fn take_write(&mut self) -> Option<StateWrite> {
        if self.is_writing || !(self.runs.has_decisions() || self.has_unsaved_start) {
            return None;
        }
        for first in self.runs.deciding() {
            if let Some(mut run) = self.runs.remove(first) {
                if let Status::Deciding(decision) = &mut run.status {
                    decision.is_in_flight = true;
                }
                self.runs.insert(first, run);
            }
        }
        let id = self.next_write();
        self.writes = id.0;
        (self.is_writing, self.has_unsaved_start) = (true, false);
        let mut start = self.start;
        let mut batches: Vec<StateBatch> = Vec::new();
        for (first, run) in self.runs.iter() {
            let batch = stored(first, run, i16::from(first < self.stored_deliveries_end));
            if batches.is_empty() && batch.state.is_finished() {
                start = run.last.saturating_add(1);
                continue;
            }
            match batches.last_mut() {
                Some(before) if before.continues_in(&batch) => before.last = batch.last,
                _ => batches.push(batch),
            }
        }
        Some(StateWrite { id, start: Offset(start), batches })
    }

    /// Reports the result of the write in progress. After a failure, consumers regain their records
    /// until their locks expire. Other changes are retried in the next write.
    pub fn finish_write(&mut self, is_stored: bool, config: &ShareConfig, now_ms: i64) {
        if !std::mem::take(&mut self.is_writing) {
            return;
        }
        // If the write failed, store the start offset again. It may have been the only change.
        self.has_unsaved_start |= !is_stored;
        for first in self.runs.deciding() {
            // An earlier step may have merged the run with the one before it.
            let Some(last) = self.runs.get(first).map(|run| run.last) else { continue };
            self.runs
                .change(first, last, |run| (run.deliveries, after_write(run, is_stored, config, now_ms)));
        }
        self.advance_start();
        self.make_room(config);
    }
}

fn after_write(run: &Run, is_stored: bool, config: &ShareConfig, now_ms: i64) -> Status {
    let Status::Deciding(decision) = &run.status else { return run.status.clone() };
    match &decision.lock {
        _ if !decision.is_in_flight => run.status.clone(),
        _ if is_stored => Status::Settled(decision.state),
        Some(lock) if lock.deadline_ms > now_ms => Status::Acquired(lock.clone()),
        Some(_) => release(run, config),
        None => Status::Deciding(Decision { is_in_flight: false, ..decision.clone() }),
    }
}

/// Returns the stored form of a run. A delivery in progress is not counted, except to reach
/// `deliveries_min`.
fn stored(first: i64, run: &Run, deliveries_min: i16) -> StateBatch {
    let (state, delivery_count) = match &run.status {
        Status::Settled(state) => (*state, run.deliveries),
        Status::Acquired(_) => {
            (DeliveryState::Available, run.deliveries.saturating_sub(1).max(deliveries_min))
        }
        Status::Deciding(decision) => (decision.state, run.deliveries),
    };
    StateBatch { first: Offset(first), last: Offset(run.last), state, delivery_count }
}

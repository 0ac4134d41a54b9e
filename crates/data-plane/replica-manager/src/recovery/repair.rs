//! Handles damaged records. They count as missing until another replica has provided them.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{Damage, FillError, Log, LogError};
use common::Offset;
use replica::Replica;

use crate::{
    partition::{Partition, PartitionError, state::Running},
    tier::range::TierRange,
};

impl Partition {
    /// Handles damage found by a read. The range is checked again, and if the damage is confirmed,
    /// its records are marked as missing and fetched from another replica. Blocks.
    pub(crate) fn report_damage(self: &Arc<Self>, damage: &Damage) {
        let mut state = self.lock();
        let Ok(running) = state.running() else { return };
        match running.log.confirm_damage(damage) {
            Ok(found) if found.is_empty() => {}
            Ok(found) => {
                tracing::error!(
                    event = "partition.damaged", partition = %self.name(), ?found,
                    "records are damaged on disk; fetching them from another replica: {damage}",
                );
                self.services.integrity.damaged(found.len());
                self.services.repairs.add(self);
            }
            Err(error) => self.storage_failed(&mut state, &error),
        }
    }

    /// Rebuilds the index of a segment after a read found it damaged. Reads work without the index.
    /// Blocks.
    pub(crate) fn rebuild_index(self: &Arc<Self>, segment: Offset) {
        let Some(job) =
            self.lock().running().ok().and_then(|running| running.log.plan_index_rebuild(segment))
        else {
            return;
        };
        // The partition serves requests while the segment is read.
        let rebuilt = job.run();
        let mut state = self.lock();
        let Ok(running) = state.running() else { return };
        match rebuilt.and_then(|rebuilt| running.log.install_index(rebuilt)) {
            Err(error @ LogError::Fenced(_)) => self.storage_failed(&mut state, &error),
            Err(error) => {
                tracing::warn!(
                    event = "partition.index", partition = %self.name(),
                    "cannot rebuild the index: {error}",
                );
            }
            Ok(_) => {}
        }
    }

    /// Returns the first range of missing records.
    pub fn missing_range(&self) -> Option<Range<Offset>> {
        self.lock().running().ok()?.log.missing().first().cloned()
    }

    /// Describes the damage to the log, or returns `None` if it is intact.
    pub fn describe_damage(&self) -> Option<String> {
        let mut state = self.peek();
        let Running { log, repair_error, .. } = state.running().ok()?;
        let first = log.missing().first()?;
        let (start, end) = (first.start, first.end.0 - 1);
        let failure =
            repair_error.as_ref().map(|error| format!(" has failed so far ({error})")).unwrap_or_default();
        let advice =
            if lacks_start(log) { "; if no replica has them, skip them with `dmq topic trim`" } else { "" };
        Some(format!(
            "records at offsets {start} to {end} are damaged on disk: \
             fetching them from another replica{failure}{advice}"
        ))
    }

    /// Stores the result of a repair for [`describe_damage`](Self::describe_damage).
    pub(crate) fn set_repair_error(&self, error: Option<String>) {
        if let Ok(running) = self.lock().running() {
            running.repair_error = error.map(Into::into);
        }
    }

    /// Returns the offset up to which the log was ever compacted, and its last stable offset, which
    /// compaction never passes. `None` if the log is not compacted.
    pub(crate) fn compaction_bounds(&self) -> Result<Option<(Offset, Offset)>, PartitionError> {
        let mut state = self.lock();
        let is_compacted = state.is_compacted();
        let log = &state.running()?.log;
        Ok(is_compacted.then(|| (log.highest_compacted(), log.last_stable(log.log_end()))))
    }

    /// Returns the first offset of the local log.
    pub(crate) fn local_start(&self) -> Option<Offset> {
        Some(self.lock().running().ok()?.log.log_start())
    }

    /// Whether the first offsets of the log are missing. After the loss of a checkpoint, only other
    /// replicas know whether their records were deleted.
    pub(crate) fn lacks_start(&self) -> bool {
        self.lock().running().is_ok_and(|running| lacks_start(&running.log))
    }

    /// Moves the start of a leader that [lacks it](Self::lacks_start) to that of a follower, which
    /// deletes only what a leader has deleted. Blocks.
    pub(crate) fn adopt_log_start(self: &Arc<Self>, start: Offset) -> Result<(), PartitionError> {
        let mut state = self.lock();
        let is_tiered = TierRange::of(&state.desired).is_used();
        let Running { log, replica: Replica::Leader(leader), .. } = state.running()? else { return Ok(()) };
        if is_tiered || !lacks_start(log) || start <= log.log_start() || start > leader.high_watermark() {
            return Ok(());
        }
        let job = log.plan_log_start(start);
        drop(state);
        self.advance_log_start(job).map(drop)
    }

    /// Restores missing records. `records` are all records that another replica has in `range`.
    /// Returns whether they were added to the log. Blocks.
    ///
    /// # Errors
    /// Returns [`PartitionError::Storage`] if these are not the missing records, or if the disk
    /// failed.
    pub fn fill(self: &Arc<Self>, range: Range<Offset>, records: Bytes) -> Result<bool, PartitionError> {
        let mut state = self.lock();
        let job = state.running()?.log.plan_fill(range, records).map_err(refused)?;
        drop(state);
        let filled = job.run();
        if let Err(LogError::Damaged(_)) = filled {
            // A read stops at the first damaged batch, but the job copies the whole segment.
            job.find_damage()?.iter().for_each(|damage| self.report_damage(damage));
        }
        let filled = filled?;
        let mut state = self.lock();
        let is_restored = state.running()?.log.install_filled(filled)?;
        drop(state);
        if is_restored {
            self.services.integrity.repaired();
            let Range { start, end } = job.range();
            tracing::info!(
                event = "partition.repaired", partition = %self.name(), %start, %end,
                "restored damaged records",
            );
            self.wake_readers();
        }
        Ok(is_restored)
    }
}

fn lacks_start(log: &Log) -> bool {
    log.missing().first().is_some_and(|first| first.start <= log.log_start())
}

fn refused(error: FillError) -> PartitionError {
    match error {
        FillError::Log(error) => error.into(),
        error => PartitionError::Storage(error.to_string()),
    }
}

//! Handles damaged records. They count as missing until another replica has provided them.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{FillError, Log, LogError};
use common::Offset;
use replica::Replica;

use crate::partition::{Partition, PartitionError, state::Running};

impl Partition {
    /// Returns the first range of missing records.
    pub fn missing_range(&self) -> Option<Range<Offset>> {
        self.lock().running().ok()?.log.missing().first().cloned()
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
        let is_tiered = state.desired.tier().is_used();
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

//! Replaces damaged records with those that `replication/repair.rs` fetches from another replica.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use commit_log::{FillError, LogError};
use common::Offset;

use crate::partition::{Partition, PartitionError, state::Running};

/// Offsets that a log cannot read.
#[derive(Debug, Clone)]
pub(crate) struct DamagedRange {
    pub(crate) range: Range<Offset>,
    /// The first offset that is needed. A deletion can end within the range.
    pub(crate) from: Offset,
    /// For a compacted log: the offset up to which it was ever compacted, and its last stable
    /// offset, which compaction never passes.
    pub(crate) compaction_bounds: Option<(Offset, Offset)>,
}

impl DamagedRange {
    /// Returns `None` if the log is intact, or if all of it will be copied again.
    pub(crate) fn first_of(partition: &Arc<Partition>) -> Option<Self> {
        let mut state = partition.lock();
        if state.is_checked_out() {
            partition.run_or_defer(&mut state, |partition, _| partition.services.repairs.add(partition));
        }
        let is_compacted = state.is_compacted();
        let log = &state.running().ok().filter(|it| it.completeness.may_follow())?.log;
        let range = log.missing().first()?.clone();
        let compaction_bounds =
            is_compacted.then(|| (log.highest_compacted(), log.last_stable(log.log_end())));
        Some(Self { from: range.start.max(log.log_start()), range, compaction_bounds })
    }
}

/// All records that another replica has in a range.
#[derive(Debug)]
pub(crate) struct Replacement {
    pub(crate) range: Range<Offset>,
    pub(crate) records: Bytes,
    /// Whether that replica lacks some of the offsets.
    pub(crate) is_compacted: bool,
}

impl Replacement {
    /// Adds the records to the log, unless it has changed in the meantime. Blocks.
    ///
    /// # Errors
    /// Returns [`PartitionError::Storage`] if these are not the missing records, or if the disk
    /// failed.
    pub(crate) fn install(self, partition: &Arc<Partition>) -> Result<(), PartitionError> {
        let Self { range, records, is_compacted } = self;
        let mut state = partition.lock_with_log();
        let Running { log, completeness, .. } = state.running()?;
        if !completeness.may_repair(&range, log.highest_compacted(), is_compacted) {
            partition.refresh_role(&mut state);
            return Ok(());
        }
        if let Some(fence) = log.fence() {
            return Err(LogError::from(fence.clone()).into());
        }
        let planned = partition.check_out(state, |running| running.log.plan_fill(range, records))?;
        let job = planned.map_err(|error| match error {
            FillError::Log(error) => error.into(),
            error => PartitionError::Storage(error.to_string()),
        })?;

        let filled = job.run();
        if let Err(LogError::Damaged(_)) = filled {
            // A read stops at the first damaged batch, but the job copies the whole segment.
            job.find_damage()?.iter().for_each(|damage| partition.report_damage(damage));
        }
        let filled = filled?;
        if partition.check_out(partition.lock_with_log(), |running| running.log.install_filled(filled))?? {
            partition.services.integrity.repairs.inc();
            let Range { start, end } = job.range();
            tracing::info!(
                event = "partition.repaired", partition = %partition.name(), %start, %end,
                "restored damaged records",
            );
        }
        Ok(())
    }
}

//! Stores a new start of a log, and deletes the segments below it.

use std::sync::Arc;

use commit_log::{LogError, LogStartJob};

use super::checkpoint::Checkpoint;
use crate::partition::{Partition, PartitionError, options::SEGMENTS_PER_PASS, state::Running};

/// The maximum number of passes. Each one deletes a few segments, and appends run between them.
const PASSES_MAX: usize = 8;

/// A new start that was planned under the lock of the partition, and is stored without it.
pub(crate) struct LogStartChange<'a> {
    pub(crate) partition: &'a Arc<Partition>,
    pub(crate) job: Result<Option<LogStartJob>, LogError>,
}

impl LogStartChange<'_> {
    /// Moves the start, and deletes some of the segments below it. Returns their number. Blocks.
    pub(crate) fn run(self) -> Result<usize, PartitionError> {
        let Self { partition, job } = self;
        let mut moved = match job {
            Ok(Some(job)) => job.run().map(|_| true),
            job => job.map(|_| false),
        };
        if matches!(moved, Ok(true))
            && let Ok(Running { log, .. }) = partition.lock_with_log().running()
            && log.log_start() == log.log_end()
        {
            moved = log.retire_last_segment().map(|()| true);
        }
        if moved.is_ok() {
            // Segments that recovery would read are not deleted.
            while Checkpoint::run_next(partition) {}
        }
        let mut deleted = 0;
        for _ in 0..PASSES_MAX {
            let mut state = partition.lock_with_log();
            let Running { log, .. } = state.running()?;
            match moved.and_then(|moved| Ok((moved, log.queue_obsolete_segments(SEGMENTS_PER_PASS)?))) {
                Ok((moved, segments)) => {
                    if moved {
                        partition.handle_log_change(&mut state);
                        partition.wake_readers();
                    }
                    deleted += segments;
                    if segments > 0 {
                        let deletion = state.running()?.log.start_write();
                        drop(state);
                        deletion
                            .run()
                            .inspect_err(|error| partition.storage_failed(&mut partition.lock(), error))?;
                    }
                    if segments < SEGMENTS_PER_PASS {
                        break;
                    }
                }
                Err(error) => {
                    partition.storage_failed(&mut state, &error);
                    return Err(error.into());
                }
            }
            moved = Ok(false);
        }
        Ok(deleted)
    }
}

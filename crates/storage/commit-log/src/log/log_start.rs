//! Advances the log start offset, for retention and DeleteRecords.
//!
//! Records below the new start become invisible to readers immediately. Then a job stores the new
//! start on disk. After that, whole segments can be deleted. Checkpoints include the new start, and
//! compactions wait until it is stored.
//!
//! **Crash safety.** A segment is deleted only if it ends below both the stored log start and the
//! stored recovery point, so recovery does not need it. A crash in between leaves obsolete
//! segments, which the next deletion removes.

use std::sync::Arc;

use common::Offset;

use super::{Log, state::JobContext};
use crate::{error::LogError, segment::Segment};

/// Stores the new log start offset on disk. If the broker crashes first, deleted records may
/// reappear.
#[derive(Debug)]
#[must_use = "deleted records may reappear after a crash until this job has run"]
pub struct LogStartJob {
    context: Arc<JobContext>,
    generation: u64,
    start: Offset,
}

impl LogStartJob {
    /// Stores the offset. Returns `false` if a truncation has canceled the job. If this fails, the
    /// log is fenced.
    pub fn run(self) -> Result<bool, LogError> {
        self.context.check()?;
        self.context.write_queued()?;
        let Self { context, generation, start } = self;
        let written =
            context.checkpoint.write_for_job(generation, || Ok(()), |next| next.advance_start(start));
        Ok(written.map_err(|error| context.fence(error))?)
    }
}

impl Log {
    /// Hides the records below `start` from readers. Returns `None` if the log already starts
    /// there. Blocks only if `start` is above the durable offset.
    pub fn plan_log_start(&mut self, start: Offset) -> Result<Option<LogStartJob>, LogError> {
        let range = self.log_start()..self.log_end();
        if start > range.end {
            return Err(LogError::OutOfRange { offset: start, range });
        }
        self.context.check()?;
        if start <= range.start {
            return Ok(None);
        }
        self.begin_changes()?;
        if start > self.durable().offset() {
            // If records are acknowledged before they are durable, a crash could leave a log that
            // ends below its start.
            self.flush()?;
        }
        self.missing.retain(|missing| missing.end > start);
        self.positions.advance_log_start(start);
        self.derived.advance_start(start);
        Ok(Some(self.log_start_job(start)))
    }

    /// Like [`Log::plan_log_start`], but returns `None` only if `start` is already stored. The job
    /// of an earlier call may still be running.
    pub fn plan_stored_log_start(&mut self, start: Offset) -> Result<Option<LogStartJob>, LogError> {
        if start <= self.context.checkpoint.current().log_start {
            return Ok(None);
        }
        Ok(self.plan_log_start(start)?.or_else(|| Some(self.log_start_job(start))))
    }

    fn log_start_job(&self, start: Offset) -> LogStartJob {
        let generation = self.context.checkpoint.generation();
        LogStartJob { context: Arc::clone(&self.context), generation, start }
    }

    /// Deletes up to `segments_max` segments below the log start offset and returns how many were
    /// deleted. Segments that recovery would read remain, so a checkpoint may be needed first. See
    /// [`Log::checkpoint_due`].
    pub fn delete_obsolete_segments(&mut self, segments_max: usize) -> Result<usize, LogError> {
        self.finish_swap()?;
        let count = self.queue_obsolete_segments(segments_max)?;
        self.context.write_queued()?;
        Ok(count)
    }

    /// Like [`Log::delete_obsolete_segments`], but the files remain until the next
    /// [write](Log::start_write). Deletes no segment while others are being replaced.
    pub fn queue_obsolete_segments(&mut self, segments_max: usize) -> Result<usize, LogError> {
        self.context.check()?;
        let current = self.context.checkpoint.current();
        if current.log_start >= self.log_start() {
            // Until this point, a crash could bring back missing offsets below the log start.
            self.forget_unapplied();
        }
        let below = current.log_start.min(current.recovery_point).min(self.log_start());
        if self.swap.is_some() {
            return Ok(0);
        }
        let bases = self.segments.iter().skip(1).map(|next| next.base);
        let count = bases.take_while(|next| *next <= below).take(segments_max).count();
        let deleted: Vec<Segment> = self.segments.drain(..count).collect();
        let first = self.segments.first().map_or(below, |segment| segment.base);
        let obsolete_snapshots = self.snapshots.retain(|base| base >= first);
        self.queue_deletion(deleted);
        self.queue_snapshot_removal(obsolete_snapshots);
        Ok(count)
    }

    /// Advances the log start offset immediately and deletes up to `segments_max` segments.
    pub fn advance_start(&mut self, start: Offset, segments_max: usize) -> Result<(), LogError> {
        if let Some(job) = self.plan_log_start(start)? {
            job.run()?;
        }
        if start > self.context.checkpoint.current().recovery_point {
            self.flush()?;
        }
        self.delete_obsolete_segments(segments_max).map(drop)
    }
}

//! Writes the [queued changes](crate::write_queue) of a log to its files.

use std::{
    io::ErrorKind,
    sync::{Arc, atomic::AtomicUsize},
};

use common::Offset;

use super::state::{JobContext, Log};
use crate::{
    checkpoint::State,
    error::{DiskError, Fence, LogError},
    options::FlushPolicy,
};

/// A write of this size is about as efficient as any larger one.
const WRITE_BYTES: usize = 256 << 10;

/// Writes all that was appended before the job was created, without a sync. Run it on any thread,
/// also during other jobs. Then pass the result to [`Log::complete_write`].
#[derive(Debug)]
pub struct WriteJob {
    context: Arc<JobContext>,
    truncations: u64,
    end: Offset,
}

/// A [`WriteJob`] that has succeeded.
#[derive(Debug)]
pub struct WriteResult(WriteJob);

impl WriteJob {
    /// Writes the files. If this fails, the log is fenced, and serves the batches from memory.
    pub fn run(self) -> Result<WriteResult, LogError> {
        self.context.write_queued()?;
        Ok(WriteResult(self))
    }

    /// Continues after a failed write, so that the log loses nothing when it is opened again. The
    /// log stays fenced. If its files were removed or replaced, the changes are discarded.
    pub fn retry(self) -> Result<(), DiskError> {
        let JobContext { writes, files, dir, .. } = &*self.context;
        let Err(error) = writes.write(files, dir, true) else { return Ok(()) };
        self.context.fence(error.clone());
        if !matches!(error.source.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) {
            return Err(error);
        }
        writes.discard(dir);
        Ok(())
    }
}

impl JobContext {
    /// Applies the queued changes. If this fails, the log is fenced.
    pub(crate) fn write_queued(&self) -> Result<(), Fence> {
        let written = self.writes.write(&self.files, &self.dir, false);
        written.map_err(|error| if self.is_dropped() { Fence(error) } else { self.fence(error) })
    }
}

impl Log {
    /// Adds the memory of this log's unwritten batches to `total` from now on, in bytes. The owner
    /// must bound that sum.
    pub fn count_unwritten_in(&self, total: Arc<AtomicUsize>) {
        self.context.writes.count_in(total);
    }

    /// Whether some changes are only in memory or in the journal.
    pub fn has_unwritten(&self) -> bool {
        !self.context.writes.is_empty()
    }

    /// Whether a producer waits for a write, or a later one would not be more efficient.
    pub fn write_due(&self) -> bool {
        match self.options.flush {
            FlushPolicy::Ack => self.context.writes.bytes() >= WRITE_BYTES,
            _ => self.positions.written() < self.log_end(),
        }
    }

    /// Creates a job after which the current content of the log survives the end of the process.
    pub fn start_write(&self) -> WriteJob {
        let truncations = self.compaction.truncations;
        WriteJob { context: Arc::clone(&self.context), truncations, end: self.log_end() }
    }

    pub fn complete_write(&mut self, WriteResult(job): WriteResult) {
        let is_current =
            Arc::ptr_eq(&job.context, &self.context) && job.truncations == self.compaction.truncations;
        if is_current && self.fence().is_none() {
            self.positions.advance_written(job.end);
        }
    }

    /// Queues a change to the files. It can be repeated after an error.
    pub(super) fn queue_change(
        &self,
        change: impl Fn(&JobContext) -> Result<(), DiskError> + Send + Sync + 'static,
    ) {
        let context = Arc::clone(&self.context);
        self.context.writes.push(move || change(&context));
    }

    /// Queues the removal of the clean-shutdown mark, which must precede the first change.
    pub(super) fn begin_changes(&mut self) -> Result<(), LogError> {
        self.context.check()?;
        if std::mem::take(&mut self.clean) {
            self.queue_change(|context| context.checkpoint.write(|next| next.state = State::Open));
        }
        Ok(())
    }
}

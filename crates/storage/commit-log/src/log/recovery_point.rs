//! Advances the recovery point, the offset at which recovery starts reading after a crash.
//!
//! This is a separate job, because it syncs several files and no request waits for it. It can run
//! at the same time as a flush.
//!
//! **Content.** All batches and frames below the recovery point must be durable, and the checkpoint
//! contains the derived state at this offset. Since batches arrive continuously, the current state
//! corresponds to an end offset that is not durable yet. Therefore, the state is captured when a
//! flush starts ([`PreparedCheckpoint`]), and the job is created when that flush is complete.
//!
//! **Concurrent changes.** Appends, flushes and compactions do not affect records below the new
//! recovery point. A truncation cancels the job. Snapshots and the checkpoint are written under a
//! lock of [`CheckpointFile`](crate::checkpoint::CheckpointFile), after checking that the job was
//! not canceled.

use std::{
    io,
    sync::{Arc, Weak},
};

use common::Offset;

use super::{Log, state::JobContext};
use crate::{
    checkpoint::{State, encode_derived_with_idle_times, write_snapshot},
    error::{DiskError, Fence, LogError},
    segment::{Segment, file_name},
};

/// The progress of checkpoints.
#[derive(Debug, Default)]
pub(super) struct RecoveryState {
    /// The next checkpoint, which can be written when its end offset is durable.
    prepared: Option<Box<PreparedCheckpoint>>,
    /// Identifies the running job.
    running: Weak<()>,
    /// Bytes appended since the log was opened, and how many of them are below the recovery point.
    appended_bytes: u64,
    checkpointed_bytes: u64,
}

impl RecoveryState {
    /// Creates the state of a log that has this many bytes after its recovery point.
    pub(super) fn behind_by(appended_bytes: u64) -> Self {
        Self { appended_bytes, ..Self::default() }
    }

    pub(super) fn bytes_behind(&self) -> u64 {
        self.appended_bytes - self.checkpointed_bytes
    }

    /// Returns the bytes that were appended after the end of a checkpoint.
    pub(super) fn bytes_after(&self, job: &CheckpointJob) -> u64 {
        self.appended_bytes.saturating_sub(job.prepared.appended_bytes)
    }

    pub(super) fn appended(&mut self, bytes: usize) {
        self.appended_bytes = self.appended_bytes.saturating_add(bytes as u64);
    }

    fn is_running(&self) -> bool {
        self.running.strong_count() > 0
    }
}

/// The derived state at the base offsets of segments. It is needed for truncations below the
/// recovery point.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// Snapshots of segments that were created since the last checkpoint, in ascending order.
    pub(super) pending: Vec<Snapshot>,
    /// Base offsets of segments that may have a snapshot file, in ascending order.
    pub(super) stored: Vec<Offset>,
}

/// The encoded [`DerivedState`](crate::derived::DerivedState) at the base offset of a segment.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub(super) base: Offset,
    pub(super) derived: Arc<[u8]>,
}

impl Snapshots {
    /// Creates an instance for existing snapshot files.
    pub(super) fn stored(bases: Vec<Offset>) -> Self {
        Self { pending: Vec::new(), stored: bases }
    }

    /// Forgets snapshots for which `is_valid` returns `false`. Returns the base offsets whose files
    /// must be removed.
    #[must_use]
    pub(super) fn retain(&mut self, is_valid: impl Fn(Offset) -> bool) -> Vec<Offset> {
        self.pending.retain(|snapshot| is_valid(snapshot.base));
        let (kept, removed) = std::mem::take(&mut self.stored).into_iter().partition(|base| is_valid(*base));
        self.stored = kept;
        removed
    }

    /// Notes that a job may write files for these snapshots from now on.
    fn mark_possibly_stored(&mut self, snapshots: &[Snapshot]) {
        for Snapshot { base, .. } in snapshots {
            if let Err(at) = self.stored.binary_search(base) {
                self.stored.insert(at, *base);
            }
        }
    }

    /// Notes that a job has written these snapshots.
    fn mark_stored(&mut self, bases: &[Offset]) {
        self.pending.retain(|snapshot| !bases.contains(&snapshot.base));
    }
}

/// The content of the next checkpoint.
#[derive(Debug)]
struct PreparedCheckpoint {
    end: Offset,
    log_start: Offset,
    /// Segments below this base offset were deleted.
    first_base: Offset,
    generation: u64,
    derived: Vec<u8>,
    snapshots: Vec<Snapshot>,
    /// All segments since the previous recovery point. Their frames are queued but not synced.
    segments: Vec<Segment>,
    appended_bytes: u64,
    /// `None` keeps the stored state.
    state: Option<State>,
}

/// Advances the recovery point. Run it on any thread, even during a flush. Then pass the result to
/// [`Log::complete_checkpoint`].
#[derive(Debug)]
pub struct CheckpointJob {
    ticket: Arc<()>,
    context: Arc<JobContext>,
    prepared: PreparedCheckpoint,
}

/// The result of a [`CheckpointJob`].
#[derive(Debug)]
#[must_use = "pass it to `Log::complete_checkpoint`"]
pub struct CheckpointResult {
    ticket: Arc<()>,
    result: Result<Option<StoredCheckpoint>, Fence>,
}

#[derive(Debug)]
struct StoredCheckpoint {
    snapshots: Vec<Offset>,
    appended_bytes: u64,
}

impl CheckpointJob {
    /// Writes the checkpoint. If this fails, the log is fenced.
    pub fn run(self) -> CheckpointResult {
        let result = self.context.check().and_then(|()| {
            let written = self.write().map_err(|error| self.context.fence(error))?;
            Ok(written.then(|| StoredCheckpoint {
                snapshots: self.prepared.snapshots.iter().map(|snapshot| snapshot.base).collect(),
                appended_bytes: self.prepared.appended_bytes,
            }))
        });
        CheckpointResult { ticket: self.ticket, result }
    }

    /// Syncs the frames, writes the snapshots, and then writes the recovery point, which depends on
    /// both. Returns `false` if a truncation has canceled the job.
    fn write(&self) -> Result<bool, DiskError> {
        let JobContext { files, dir, checkpoint, .. } = &*self.context;
        let PreparedCheckpoint { end, log_start, generation, derived, snapshots, segments, .. } =
            &self.prepared;
        match self.context.sync_deferred() {
            Err(_) if self.context.is_dropped() => return Ok(false),
            synced => synced?,
        };
        for segment in segments {
            match segment.sync_frames(files) {
                // A truncation removed the files.
                Err(error)
                    if error.source.kind() == io::ErrorKind::NotFound
                        && *generation != checkpoint.generation() =>
                {
                    return Ok(false);
                }
                synced => synced?,
            }
        }
        // New `.frames` files are created without a sync of the directory. Replacing the checkpoint
        // includes such a sync, but only after the recovery point has changed.
        files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))?;
        let before = || {
            snapshots.iter().try_for_each(|snapshot| {
                write_snapshot(files, &dir.join(file_name(snapshot.base, "snapshot")), &snapshot.derived)
            })
        };
        checkpoint.write_for_job(*generation, before, |next| {
            next.advance_start(*log_start);
            let previous = std::mem::replace(&mut next.recovery_point, *end);
            // Compaction may have replaced the other segments meanwhile.
            let grown = segments.iter().filter(|it| it.end > previous || it.base >= previous);
            next.relist(|base| base < self.prepared.first_base, grown.map(Segment::listing));
            next.derived.clone_from(derived);
            next.state = self.prepared.state.unwrap_or(next.state);
        })
    }
}

impl Log {
    /// Whether [`Log::start_checkpoint`] would return a job. Call it after each flush.
    pub fn checkpoint_due(&self) -> bool {
        let durable = self.durable().offset();
        !self.recovery.is_running()
            && match &self.recovery.prepared {
                Some(prepared) => prepared.end <= durable,
                None => durable == self.log_end() && self.needs_checkpoint(),
            }
    }

    /// Creates a job that advances the recovery point, if enough bytes have become durable since
    /// the last checkpoint, or if a new segment was created. Returns `None` if a job is running.
    pub fn start_checkpoint(&mut self) -> Result<Option<CheckpointJob>, LogError> {
        self.context.check()?;
        if !self.checkpoint_due() {
            return Ok(None);
        }
        self.prepare_checkpoint();
        Ok(self.recovery.prepared.take().map(|prepared| self.checkpoint_job(*prepared)))
    }

    pub fn complete_checkpoint(&mut self, done: CheckpointResult) -> Result<(), LogError> {
        let stored = done.result?;
        if Weak::ptr_eq(&self.recovery.running, &Arc::downgrade(&done.ticket)) {
            self.recovery.running = Weak::new();
            if let Some(stored) = stored {
                self.recovery.checkpointed_bytes = stored.appended_bytes;
                self.snapshots.mark_stored(&stored.snapshots);
            }
        }
        Ok(())
    }

    /// Captures the content of the next checkpoint if one is needed and none is running. It
    /// describes the current end of the log, which becomes durable with the flush that starts now.
    pub(super) fn prepare_checkpoint(&mut self) {
        if self.recovery.prepared.is_none() && !self.recovery.is_running() && self.needs_checkpoint() {
            self.recovery.prepared = Some(Box::new(self.prepared()));
        }
    }

    /// Advances the recovery point to the end of the log, which must be durable. Does nothing if
    /// the checkpoint is up to date.
    pub(super) fn advance_recovery_point(&mut self) -> Result<(), LogError> {
        if self.is_checkpoint_current() { Ok(()) } else { self.write_recovery_point() }
    }

    /// Like [`Log::advance_recovery_point`], and marks the shutdown as clean in the same write.
    pub(super) fn write_clean_checkpoint(&mut self) -> Result<(), LogError> {
        if self.is_checkpoint_current() {
            return self.fence_on_error(|| self.context.checkpoint.write(|next| next.state = State::Clean));
        }
        let prepared = PreparedCheckpoint { state: Some(State::Clean), ..self.prepared() };
        let job = self.checkpoint_job(prepared);
        self.complete_checkpoint(job.run())
    }

    fn is_checkpoint_current(&self) -> bool {
        let current = self.context.checkpoint.current();
        (current.recovery_point, current.log_start) == (self.log_end(), self.log_start())
            && self.snapshots.pending.is_empty()
    }

    /// Advances the recovery point to the end of the log, even if the checkpoint is up to date.
    pub(super) fn write_recovery_point(&mut self) -> Result<(), LogError> {
        let prepared = self.prepared();
        let job = self.checkpoint_job(prepared);
        self.complete_checkpoint(job.run())
    }

    /// Cancels any prepared or running checkpoint. Waits for a job that is writing.
    pub(super) fn cancel_checkpoint(&mut self) {
        self.recovery.prepared = None;
        self.recovery.running = Weak::new();
        self.context.checkpoint.invalidate_jobs();
    }

    fn needs_checkpoint(&self) -> bool {
        let bytes = self.recovery.bytes_behind();
        bytes >= self.options.checkpoint_bytes || !self.snapshots.pending.is_empty()
    }

    fn prepared(&mut self) -> PreparedCheckpoint {
        let first = self.segment_of(self.context.checkpoint.current().recovery_point);
        self.queue_frames_from(first);
        PreparedCheckpoint {
            end: self.log_end(),
            log_start: self.log_start(),
            first_base: self.segments.first().map_or(Offset(0), |first| first.base),
            generation: self.context.checkpoint.generation(),
            derived: encode_derived_with_idle_times(&self.derived),
            snapshots: self.snapshots.pending.clone(),
            segments: self.segments.iter().skip(first).cloned().collect(),
            appended_bytes: self.recovery.appended_bytes,
            state: None,
        }
    }

    fn checkpoint_job(&mut self, prepared: PreparedCheckpoint) -> CheckpointJob {
        let ticket = Arc::new(());
        self.recovery.running = Arc::downgrade(&ticket);
        self.snapshots.mark_possibly_stored(&prepared.snapshots);
        CheckpointJob { ticket, context: Arc::clone(&self.context), prepared }
    }
}

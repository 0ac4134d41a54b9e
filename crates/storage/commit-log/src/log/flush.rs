//! Flushes: syncs appended batches without blocking appends.
//!
//! Only one flush runs at a time. Batches that are appended meanwhile share the next one (group
//! commit). Therefore, the durable records are always a prefix of the log.
//!
//! Usually, a flush syncs one `.log` file. It also syncs the directory if there are new files, and
//! the frames if recovery could not validate the headers without them. `recovery_point` advances
//! the recovery point separately. A small flush can use the journal instead (`journal_flush`).

use std::sync::{Arc, Weak};

use common::Offset;

use super::{DurableOffset, Log, state::JobContext};
use crate::{
    checkpoint::State,
    error::{DiskError, Fence, LogError},
    open_files::HeldFile,
    options::FlushPolicy,
    segment::Segment,
};

/// The progress of flushes.
#[derive(Debug, Default)]
pub(super) struct FlushState {
    /// Identifies the running job.
    running: Weak<()>,
    /// Number of files created, and how many of them a directory sync has covered.
    dir_changes: u64,
    dir_changes_synced: u64,
    /// End offset of the last batch whose frame must become durable together with it.
    frames_required_end: Offset,
    /// When the oldest unsynced write was first noticed.
    unsynced_since_ms: Option<i64>,
    /// The [round](crate::OpenFiles::allow_rapid_segments) in which the log last ended a segment.
    pub(super) roll_round: Option<usize>,
}

impl FlushState {
    pub(super) fn dir_changed(&mut self) {
        self.dir_changes += 1;
    }

    /// Makes the next flush sync the frames as well, because recovery cannot predict the offset or
    /// epoch of the batch that ends at `end`.
    pub(super) fn require_frames_until(&mut self, end: Offset) {
        self.frames_required_end = end;
    }

    /// Ignores the result of the running job.
    pub(super) fn cancel_job(&mut self) {
        self.running = Weak::new();
    }

    /// Notes that everything was made durable by other means. The result of a running job is
    /// ignored.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

/// Syncs all records that were appended before the job was created. Run it on any thread, then pass
/// the result to [`Log::complete_flush`].
#[derive(Debug)]
pub struct FlushJob {
    ticket: Arc<()>,
    context: Arc<JobContext>,
    segments: Vec<Segment>,
    end: Offset,
    /// Number of directory changes when the job was created.
    dir_changes: u64,
    sync_dir: bool,
    sync_frames: bool,
}

/// The result of a [`FlushJob`].
#[derive(Debug)]
#[must_use = "pass it to `Log::complete_flush`"]
pub struct FlushResult {
    ticket: Arc<()>,
    /// `None` if the job was canceled before it ran.
    result: Result<Option<SyncedSegments>, Fence>,
}

#[derive(Debug)]
struct SyncedSegments {
    end: Offset,
    /// Base offset and synced size of each segment.
    segments: Vec<(Offset, u32)>,
    dir_changes: u64,
}

impl FlushJob {
    /// Syncs the files. If this fails, the log is fenced.
    pub fn run(self) -> FlushResult {
        if self.is_canceled() {
            // The log was truncated or reopened. If this sync failed, the files' current users
            // would not notice, and their own sync might find the pages marked as clean.
            return FlushResult { ticket: self.ticket, result: Ok(None) };
        }
        if let Err(error) = self.sync() {
            self.context.fence(error);
        }
        self.into_result()
    }

    fn sync(&self) -> Result<(), DiskError> {
        let files = &self.context.files;
        let synced = self.context.sync_deferred()?;
        for segment in self.unsynced_segments().filter(|it| !synced.contains(it.base)) {
            segment.sync_log(files)?;
        }
        if self.sync_frames {
            self.segments.iter().try_for_each(|segment| segment.sync_frames(files))?;
        }
        if self.sync_dir && !synced.dir {
            let dir = &self.context.dir;
            files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))?;
        }
        Ok(())
    }

    /// Returns the result after a sync of the files or of the journal.
    pub(crate) fn into_result(self) -> FlushResult {
        // If another operation failed meanwhile, this flush failed too.
        let result = self.context.check().map(|()| {
            let segments = self.segments.iter().map(|segment| (segment.base, segment.size)).collect();
            Some(SyncedSegments { end: self.end, segments, dir_changes: self.dir_changes })
        });
        FlushResult { ticket: self.ticket, result }
    }

    /// Leaves the syncs of this job to [`JobContext::sync_deferred`]. `active` is the file of the
    /// last segment.
    pub(super) fn defer_syncs(&self, active: Option<&HeldFile>) {
        let mut files = self.context.deferred.files();
        files.dir |= self.sync_dir;
        for segment in self.unsynced_segments() {
            let is_last = self.segments.last().is_some_and(|last| last.base == segment.base);
            let file = active.filter(|_| is_last).map(HeldFile::file);
            files.add(segment, self.sync_frames, file);
            if let Some(file) = file {
                self.context.files.write_back().add(file, segment.synced..segment.size);
            }
        }
    }

    pub(super) fn unsynced_segments(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|segment| segment.synced < segment.size)
    }

    pub(crate) fn is_canceled(&self) -> bool {
        Arc::weak_count(&self.ticket) == 0
    }

    pub(crate) fn context(&self) -> &Arc<JobContext> {
        &self.context
    }
}

impl Log {
    /// Whether the flush policy requires a flush now. `now_ms` is the monotonic clock.
    pub fn flush_due(&mut self, now_ms: i64) -> bool {
        if self.flush.running.strong_count() > 0 || self.log_end() == self.durable().offset() {
            return false;
        }
        let since = *self.flush.unsynced_since_ms.get_or_insert(now_ms);
        match self.options.flush {
            FlushPolicy::Ack => true,
            FlushPolicy::Interval { max_ms } => now_ms.saturating_sub(since) >= max_ms || self.has_backlog(),
            FlushPolicy::Os => self.has_backlog(),
        }
    }

    /// Creates a job that makes the current content of the log durable. Returns `None` if a flush
    /// is running, or if there is nothing to sync.
    pub fn start_flush(&mut self) -> Result<Option<FlushJob>, LogError> {
        self.context.check()?;
        let durable = self.durable().offset();
        let end = self.log_end();
        if end == durable || self.flush.running.strong_count() > 0 {
            return Ok(None);
        }
        let first = self.segment_of(durable);
        let sync_frames = self.flush.frames_required_end > durable;
        if sync_frames {
            self.store_frames_from(first)?;
        }
        self.prepare_checkpoint()?;
        let ticket = Arc::new(());
        self.flush.running = Arc::downgrade(&ticket);
        Ok(Some(FlushJob {
            ticket,
            context: Arc::clone(&self.context),
            segments: self.segments.iter().skip(first).map(Segment::snapshot_for_sync).collect(),
            end,
            dir_changes: self.flush.dir_changes,
            // The `.frames` file can be new too.
            sync_dir: sync_frames || self.flush.dir_changes > self.flush.dir_changes_synced,
            sync_frames,
        }))
    }

    /// Completes a flush. Returns the new durable offset.
    pub fn complete_flush(&mut self, done: FlushResult) -> Result<DurableOffset, LogError> {
        let is_expected = Weak::ptr_eq(&self.flush.running, &Arc::downgrade(&done.ticket));
        let Some(synced) = done.result?.filter(|_| is_expected) else {
            // The job was canceled, for example by a truncation.
            return Ok(self.durable());
        };
        self.flush.cancel_job();
        for (base, size) in synced.segments {
            if let Ok(index) = self.segments.binary_search_by_key(&base, |segment| segment.base)
                && let Some(segment) = self.segments.get_mut(index)
            {
                // A segment that was replaced meanwhile is already durable.
                segment.synced = segment.synced.max(size.min(segment.size));
            }
        }
        self.flush.dir_changes_synced = synced.dir_changes;
        self.flush.unsynced_since_ms = None;
        Ok(self.positions.advance_durable(synced.end))
    }

    /// Flushes all records immediately and advances the recovery point to the end of the log. The
    /// results of running jobs are ignored.
    pub fn flush(&mut self) -> Result<DurableOffset, LogError> {
        self.cancel_jobs();
        if let Some(job) = self.start_flush()? {
            self.complete_flush(job.run())?;
        }
        self.advance_recovery_point()?;
        Ok(self.durable())
    }

    /// Flushes the log and marks the shutdown as clean, so that the next open does not read any
    /// batches.
    pub fn close(mut self) -> Result<(), LogError> {
        self.finish_swap()?;
        self.flush()?;
        if self.clean || self.is_new && self.log_end() == Offset(0) {
            return Ok(());
        }
        self.fence_on_error(|| self.context.checkpoint.write(|next| next.state = State::Clean))
    }

    /// Cancels all running jobs: they do not change files, and their results are ignored. Also call
    /// this method before reopening the log. Waits for a job that is writing the checkpoint or
    /// replacing segments.
    pub fn cancel_jobs(&mut self) {
        self.flush.cancel_job();
        self.cancel_checkpoint();
        // If this fails, the log is fenced, and the next open finishes the replacement.
        let _ = self.finish_swap();
    }

    /// Writes the frames of all segments from `first` on, without syncing them.
    pub(super) fn store_frames_from(&mut self, first: usize) -> Result<(), LogError> {
        for segment in self.segments.iter_mut().skip(first) {
            segment.store_frames(&self.files, 0).map_err(|error| self.context.fence(error))?;
        }
        Ok(())
    }

    pub(super) fn unsynced_bytes(&self) -> u64 {
        let unsynced = self.segments.iter().skip(self.segment_of(self.durable().offset()));
        unsynced.map(|segment| u64::from(segment.size - segment.synced)).sum()
    }

    /// Whether too many bytes are unsynced, or a completed segment is not yet synced.
    fn has_backlog(&self) -> bool {
        let durable = self.durable().offset();
        self.unsynced_bytes() >= self.options.unsynced_bytes_max
            || self.segments.last().is_some_and(|last| last.base > durable)
    }
}

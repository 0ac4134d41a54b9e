//! Flushes: syncs appended batches without blocking appends.
//!
//! Only one flush runs at a time. Batches that are appended meanwhile share the next one (group
//! commit). Therefore, the durable records are always a prefix of the log.
//!
//! Usually, a flush syncs one `.log` file. It also syncs the directory if there are new files, and
//! the frames if recovery could not validate the headers without them. `recovery_point` advances
//! the recovery point separately. A small flush can use the journal instead (`journal_flush`).

use std::sync::Arc;

use common::Offset;

use super::{DurableOffset, Log, state::JobContext};
use crate::{
    error::{DiskError, Fence, LogError},
    options::FlushPolicy,
    segment::Segment,
};

/// The progress of flushes.
#[derive(Debug, Default)]
pub(super) struct FlushState {
    /// Shared with the running job, and reused by the next one. A canceled job owns it alone.
    ticket: Option<Arc<()>>,
    /// Number of files created, and how many of them a directory sync has covered.
    dir_changes: u64,
    dir_changes_synced: u64,
    /// End offset of the last batch whose frame must become durable together with it.
    frames_required_end: Offset,
    /// The batches below this offset must not become durable through the journal.
    pub(super) direct_end: Offset,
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
        self.ticket = None;
    }

    fn is_running(&self) -> bool {
        self.ticket.as_ref().is_some_and(|ticket| Arc::strong_count(ticket) > 1)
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
    /// Empty if the journal gets the batches.
    segments: Vec<Segment>,
    extent: FlushExtent,
    sync_dir: bool,
    sync_frames: bool,
}

/// The result of a [`FlushJob`].
#[derive(Debug)]
#[must_use = "pass it to `Log::complete_flush`"]
pub struct FlushResult {
    ticket: Arc<()>,
    /// `None` if the job was canceled before it ran.
    result: Result<Option<FlushExtent>, Fence>,
}

/// The log at the start of a flush.
#[derive(Debug, Clone, Copy)]
struct FlushExtent {
    end: Offset,
    /// Base offset and size of the last segment.
    last: (Offset, u32),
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
        for segment in self.segments.iter().filter(|it| it.synced < it.size && !synced.contains(it.base)) {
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
        let result = self.context.check().map(|()| Some(self.extent));
        FlushResult { ticket: self.ticket, result }
    }

    /// Leaves the syncs of `segment` to [`JobContext::sync_deferred`].
    pub(super) fn defer_syncs(&self, segment: &Segment) {
        let mut files = self.context.deferred.files();
        files.dir |= self.sync_dir;
        files.add(segment, self.sync_frames);
    }

    pub(crate) fn is_canceled(&self) -> bool {
        Arc::strong_count(&self.ticket) == 1
    }

    pub(crate) fn context(&self) -> &Arc<JobContext> {
        &self.context
    }
}

impl Log {
    /// Whether the flush policy requires a flush now. `now_ms` is the monotonic clock.
    pub fn flush_due(&mut self, now_ms: i64) -> bool {
        if self.flush.is_running() || self.log_end() == self.durable().offset() {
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
        Ok(self.begin_flush()?.map(|job| FlushJob {
            segments: self.unsynced_segments().iter().map(Segment::snapshot_for_sync).collect(),
            ..job
        }))
    }

    /// Returns a job without its segments.
    pub(super) fn begin_flush(&mut self) -> Result<Option<FlushJob>, LogError> {
        self.context.check()?;
        let durable = self.durable().offset();
        let end = self.log_end();
        if end == durable || self.flush.is_running() {
            return Ok(None);
        }
        let sync_frames = self.flush.frames_required_end > durable;
        if sync_frames {
            self.queue_frames_from(self.segment_of(durable));
        }
        self.prepare_checkpoint();
        let ticket = Arc::clone(self.flush.ticket.get_or_insert_default());
        let last = self.segments.last().map_or((end, 0), |last| (last.base, last.size));
        Ok(Some(FlushJob {
            ticket,
            context: Arc::clone(&self.context),
            segments: Vec::new(),
            extent: FlushExtent { end, last, dir_changes: self.flush.dir_changes },
            // The `.frames` file can be new too.
            sync_dir: sync_frames || self.flush.dir_changes > self.flush.dir_changes_synced,
            sync_frames,
        }))
    }

    /// Like [`Log::start_flush`], but replaces a running flush, whose result is then ignored.
    pub fn restart_flush(&mut self) -> Result<Option<FlushJob>, LogError> {
        self.flush.cancel_job();
        self.start_flush()
    }

    /// Completes a flush. Returns the new durable offset.
    pub fn complete_flush(&mut self, done: FlushResult) -> Result<DurableOffset, LogError> {
        let is_expected = self.flush.ticket.as_ref().is_some_and(|it| Arc::ptr_eq(it, &done.ticket));
        let Some(synced) = done.result?.filter(|_| is_expected) else {
            // The job was canceled, for example by a truncation.
            return Ok(self.durable());
        };
        let (last_base, last_size) = synced.last;
        let first = self.segment_of(self.durable().offset());
        for segment in self.segments.iter_mut().skip(first).take_while(|it| it.base <= last_base) {
            let size = if segment.base == last_base { last_size.min(segment.size) } else { segment.size };
            // A segment that was replaced meanwhile is already durable.
            segment.synced = segment.synced.max(size);
        }
        self.flush.dir_changes_synced = synced.dir_changes;
        self.flush.unsynced_since_ms = None;
        Ok(self.positions.advance_durable(synced.end))
    }

    /// Flushes all records immediately and advances the recovery point to the end of the log. The
    /// results of running jobs are ignored.
    pub fn flush(&mut self) -> Result<DurableOffset, LogError> {
        self.flush_records()?;
        self.advance_recovery_point()?;
        Ok(self.durable())
    }

    fn flush_records(&mut self) -> Result<(), LogError> {
        self.cancel_jobs();
        if let Some(job) = self.start_flush()? {
            self.complete_flush(job.run())?;
        }
        Ok(())
    }

    /// Flushes the log and marks the shutdown as clean, so that the next open does not read any
    /// batches.
    pub fn close(mut self) -> Result<(), LogError> {
        self.finish_swap()?;
        self.flush_records()?;
        if self.clean || self.is_new && self.log_end() == Offset(0) {
            self.advance_recovery_point()
        } else {
            self.write_clean_checkpoint()
        }
    }

    /// Cancels all running jobs: they do not change files, and their results are ignored. Also call
    /// this method before reopening the log. Waits for a job that is writing the checkpoint or
    /// replacing segments. Applies the queued changes.
    pub fn cancel_jobs(&mut self) {
        self.flush.cancel_job();
        self.cancel_checkpoint();
        // If these fail, the log is fenced, and the next open finishes their work.
        let _ = self.context.write_queued();
        let _ = self.finish_swap();
    }

    /// Like [`Log::cancel_jobs`] for a fenced log, but only the returned function waits.
    pub fn cancel_fenced_jobs(&mut self) -> impl FnOnce() + use<> {
        self.flush.cancel_job();
        let context = Arc::clone(&self.context);
        move || {
            context.checkpoint.invalidate_jobs();
            drop(context.pending.lock());
        }
    }

    pub(super) fn queue_frames_from(&mut self, first: usize) {
        self.segments.iter_mut().skip(first).for_each(|it| it.queue_frames(&self.context.writes, 0));
    }

    /// Returns the segments from the durable offset on.
    pub(super) fn unsynced_segments(&self) -> &[Segment] {
        self.segments.get(self.segment_of(self.durable().offset())..).unwrap_or_default()
    }

    pub(super) fn unsynced_bytes(&self) -> u64 {
        self.unsynced_segments().iter().map(|segment| u64::from(segment.size - segment.synced)).sum()
    }

    /// Whether too many bytes are unsynced, or a completed segment is not yet synced.
    fn has_backlog(&self) -> bool {
        let durable = self.durable().offset();
        self.unsynced_bytes() >= self.options.unsynced_bytes_max
            || self.segments.last().is_some_and(|last| last.base > durable)
    }
}

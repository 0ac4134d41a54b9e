//! Replaces segments with new ones, without blocking the log during the syncs.
//!
//! The owner plans a replacement, [runs](SwapJob::run) it on any thread and
//! [finishes](Log::finish_swap) it. In between, the log reads the old segments, whose files it
//! keeps open, while the disk may already contain the new ones. Any other change to these files
//! first finishes the replacement, or waits for it if it is running. Other operations therefore
//! never see this intermediate state.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::Offset;

use super::{
    Log,
    compaction::{CleanedOffsets, Leftovers},
    file_swap::FileSwap,
    state::JobContext,
};
use crate::{
    checkpoint::ListedSegment,
    error::{DiskError, Fence, LogError},
    segment::Segment,
};

/// The remaining steps of a replacement on disk, in this order.
#[derive(Debug, Default)]
pub(super) struct DiskSteps {
    /// The files to replace, and the entries of the new segments.
    swap: Option<(FileSwap, Vec<ListedSegment>)>,
    /// The segments that the log reads until the replacement is finished.
    old: Vec<Segment>,
    /// Whether transaction markers may be missing afterwards.
    is_compaction: bool,
    /// The offsets to store at the end.
    cleaned: Option<CleanedOffsets>,
}

/// Locked while the steps are performed.
pub(super) type PendingSwap = Mutex<Option<Box<DiskSteps>>>;

/// The in-memory changes to apply after the replacement on disk.
#[derive(Debug, Default)]
pub(super) struct SegmentSwap {
    pub(super) old: Vec<Segment>,
    pub(super) new: Vec<Segment>,
    /// Set if the replacement is part of a compaction.
    pub(super) step: Option<CompactionProgress>,
}

#[derive(Debug, Default)]
pub(super) struct CompactionProgress {
    /// Markers of aborted transactions that have no batches left.
    pub(super) unneeded_markers: Vec<Offset>,
    /// Set in the last step: everything below this offset was compacted.
    pub(super) cleaned: Option<(Offset, Leftovers)>,
}

/// Replaces segments on disk. Run it on any thread, then call [`Log::complete_swap`].
#[derive(Debug)]
#[must_use = "run it, then call `Log::complete_swap`"]
pub struct SwapJob {
    context: Arc<JobContext>,
}

impl SwapJob {
    /// Replaces the files, unless another thread has already done so. If this fails, the log is
    /// fenced.
    pub fn run(self) -> Result<(), LogError> {
        Ok(self.context.replace_files()?)
    }
}

impl JobContext {
    fn replace_files(&self) -> Result<(), Fence> {
        let mut pending = self.pending.lock().map_err(|_| {
            // A panic interrupted the replacement, and the steps are lost. The next open resumes it
            // from the files on disk.
            let interrupted = std::io::Error::other("a thread panicked while it replaced files");
            self.fence(DiskError::during("replace the files of", &self.dir)(interrupted))
        })?;
        // If the log is fenced, the next open finishes the replacement.
        self.check()?;
        self.write_queued()?;
        let DiskSteps { swap, old, is_compaction, cleaned } = *pending.take().unwrap_or_default();
        if swap.is_none() && cleaned.is_none() {
            return Ok(());
        }
        let write = || {
            if let Some((swap, new)) = swap {
                old.iter().try_for_each(|segment| segment.keep_open(&self.files))?;
                self.checkpoint.write(|next| {
                    next.begin_swap(&swap, new);
                    if is_compaction {
                        next.cleaned.get_or_insert_default();
                    }
                })?;
                swap.finish(&self.files, &self.dir)?;
            }
            self.checkpoint.write(|next| (next.swap, next.cleaned) = (None, cleaned.or(next.cleaned)))
        };
        write().map_err(|error: DiskError| self.fence(error))
    }

    fn pending(&self) -> MutexGuard<'_, Option<Box<DiskSteps>>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    /// Plans a replacement of consecutive segments, which must not include the log's last segment.
    /// The new segments must be durable under their temporary names. Returns `None` if the old
    /// segments no longer exist.
    pub(super) fn plan_swap(&mut self, swap: SegmentSwap) -> Result<Option<SwapJob>, LogError> {
        self.finish_swap()?;
        let SegmentSwap { old, new, step } = &swap;
        let cleaned = step
            .as_ref()
            .and_then(|step| step.cleaned)
            .map(|(until, leftovers)| self.compaction.cleaned.moved_to(until, leftovers));
        let mut steps = DiskSteps { swap: None, old: old.clone(), is_compaction: step.is_some(), cleaned };
        if let Some(first) = old.first().or_else(|| new.first()) {
            let at = self.segments.partition_point(|segment| segment.base < first.base);
            let range = at..at + old.len();
            let is_unchanged = self.segments.get(range.clone()).is_some_and(|segments| {
                segments
                    .iter()
                    .zip(old)
                    .all(|(segment, old)| segment.is_same_segment(old) && segment.base == old.base)
            });
            if !is_unchanged || range.end >= self.segments.len() {
                return Ok(None);
            }
            self.begin_changes()?;

            let bases = |segments: &[Segment]| segments.iter().map(|segment| segment.base).collect();
            let files = FileSwap { old: bases(old), new: bases(new), keep_damaged: false };
            steps.swap = Some((files, new.iter().map(Segment::listing).collect()));
        }
        *self.context.pending() = Some(Box::new(steps));
        self.swap = Some(Box::new(swap));
        Ok(Some(SwapJob { context: Arc::clone(&self.context) }))
    }

    /// Finishes a planned replacement. If its job has not run yet, performs it first.
    pub fn finish_swap(&mut self) -> Result<(), LogError> {
        if self.swap.is_none() {
            return Ok(self.context.check()?);
        }
        self.context.replace_files()?;
        self.complete_swap();
        Ok(self.context.write_queued()?)
    }

    /// Switches to the new segments, without I/O. The latest [`SwapJob`] must have succeeded.
    pub fn complete_swap(&mut self) {
        let Some(SegmentSwap { old, new, step }) = self.swap.take().map(|swap| *swap) else { return };
        if let Some(first) = old.first().or_else(|| new.first()) {
            let at = self.segments.partition_point(|segment| segment.base < first.base);
            let is_new = |base: &Offset| new.iter().any(|segment| segment.base == *base);
            let is_old = |base: &Offset| old.iter().any(|segment| segment.base == *base);
            let obsolete_snapshots = self.snapshots.retain(|base| !is_old(&base) || is_new(&base));
            self.segments.splice(at..at + old.len(), new);
            self.tail.clear();
            self.queue_snapshot_removal(obsolete_snapshots);
        }
        if let Some(CompactionProgress { unneeded_markers, cleaned }) = step {
            self.derived.transactions.remove_aborted(&unneeded_markers);
            self.compaction.was_ever_compacted |= !old.is_empty() || cleaned.is_some();
            if let Some((until, leftovers)) = cleaned {
                self.compaction.cleaned = self.compaction.cleaned.moved_to(until, leftovers);
            }
        }
    }
}

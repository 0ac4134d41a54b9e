//! Truncates and resets a log. The derived state changes in the same step.
//!
//! **Crash safety.** First, a checkpoint lowers the recovery point, and its new incarnation
//! invalidates the entries in the journal. Then segments are removed from the end,
//! the remaining ones are synced, and the last one is truncated. After that, the log accepts
//! appends. After a crash in between, the log ends somewhere between the old and the new end. The
//! caller must then truncate it again.

use std::ops::Range;

use common::Mutant;
use common::Offset;
use record_batch::Batch;

use super::{
    Log, consistency::Inconsistency, positions::Positions, read::with_index, recovery_point::Snapshots,
    start_over::OLD_SUFFIX, unapplied::UnappliedLoss,
};
use crate::write_queue::SegmentFile;
use crate::{
    checkpoint::{Checkpoint, State, decode_derived, encode_derived, read_snapshot, write_snapshot},
    derived::{BatchSummary, DerivedState},
    error::{DiskError, IndexError, LogError},
    segment::{Segment, file_name},
};

/// Number of bytes to read at a time.
const READ_BYTES: usize = 1 << 20;

impl Log {
    /// Truncates the log, keeping only the batches that end below `to`. Returns the new log end
    /// offset, which is lower than `to` if a batch or a gap spans `to`. All remaining records are
    /// durable, and the results of running flushes are ignored.
    pub fn truncate(&mut self, to: Offset) -> Result<Offset, LogError> {
        self.finish_swap()?;
        let range = self.log_start()..self.log_end();
        if to >= range.end {
            return Ok(range.end);
        }
        if to < range.start {
            return Err(LogError::OutOfRange { offset: to, range });
        }
        self.begin_changes()?;
        // No queued batch may reach a file after the truncation.
        self.context.write_queued()?;
        let late = Mutant::WriteAfterTruncation.is_active().then(|| self.plan_read(to, range.end, 1)?.read());
        self.guards.clear();
        let index = self.segment_of(to);
        let Some(segment) = self.segments.get(index) else { return Ok(range.end) };
        let mut kept = match segment.truncated_below(&self.files, to) {
            Err(IndexError::Damaged(_)) => {
                let (rebuilt, _) = segment.with_rebuilt_index(&self.files)?;
                if rebuilt.listing() != segment.listing() && to > segment.base {
                    // Nothing verifies the remaining headers, but the next checkpoint lists them.
                    self.inconsistency = Some(Inconsistency::NotAsListed(segment.base).to_string().into());
                }
                rebuilt.truncated_below(&self.files, to)
            }
            kept => kept,
        }
        .map_err(|error| segment.index_error(error))?;
        let end = kept.end;
        let (derived, unapplied) = self.derived_at(end)?;
        let first_timestamp_ms = kept.first_timestamp_ms(&self.files)?;
        self.lower_checkpoint(&kept, &derived, unapplied.as_ref())?;
        self.remove_segments_after(index, end)?;
        self.segments.truncate(index);
        self.sync_segments()?;
        self.truncate_segment(&mut kept)?;
        if self.context.checkpoint.current().state == State::Truncating {
            self.change_checkpoint(|next| next.state = State::Open)?;
        }
        for piece in late.into_iter().flatten().flat_map(|read| read.pieces) {
            self.context.writes.append(SegmentFile::Log(kept.base), kept.size.into(), piece);
        }
        self.active_since_ms = first_timestamp_ms;
        self.segments.push(kept);
        self.derived = derived;
        self.positions.truncate(end);
        self.truncating_to = None;
        self.positions.advance_durable(end);
        self.flush.reset();
        self.tail.restart(end);
        self.missing.retain(|missing| missing.start < end);
        self.unapplied = unapplied.map(Box::new).or_else(|| self.unapplied.take());
        self.forget_unapplied();
        self.context.write_queued()?;
        Ok(end)
    }

    /// Removes all records and producers, and restarts the log at `start`.
    pub fn reset(&mut self, start: Offset) -> Result<(), LogError> {
        self.reset_with_state(start, DerivedState::default())
    }

    pub(super) fn reset_with_state(&mut self, start: Offset, derived: DerivedState) -> Result<(), LogError> {
        self.empty(start, derived, |next| next.state = State::Emptying)
    }

    /// Empties the log. `commit` sets the state of the checkpoint with which this takes effect.
    pub(super) fn empty(
        &mut self,
        start: Offset,
        derived: DerivedState,
        commit: impl FnOnce(&mut Checkpoint),
    ) -> Result<(), LogError> {
        self.finish_swap()?;
        self.begin_changes()?;
        self.guards.clear();
        self.begin_incarnation(start, |_, next| {
            next.end_at(start, [], encode_derived(&derived));
            (next.log_start, next.missing, next.unapplied) = (start, Vec::new(), None);
            commit(next);
        })?;
        let keeps_copy = self.context.checkpoint.current().state == State::StartingOver;
        self.context.writes.release_file();
        let segments = std::mem::take(&mut self.segments);
        let snapshots = self.snapshots.retain(|_| false);
        self.fence_on_error(|| {
            for segment in segments.iter().rev() {
                segment.retire(&self.files)?;
                if keeps_copy {
                    segment.rename_files(&self.files, OLD_SUFFIX)?;
                } else {
                    segment.remove_files(&self.files)?;
                }
            }
            if keeps_copy {
                // The next segment must not become part of the old copy.
                self.sync_dir()?;
                self.context.checkpoint.write(|next| next.state = State::Emptying)?;
            }
            self.remove_snapshots(&snapshots)
        })?;
        self.positions = Positions::synced(start, start);
        self.truncating_to = None;
        self.derived = derived;
        self.missing.clear();
        self.unapplied = None;
        self.tail.restart(start);
        self.roll(start);
        self.snapshots = Snapshots::default();
        if self.derived.producers.len() > 0 {
            // A later truncation cannot derive these producers from batches.
            let path = self.dir.join(file_name(start, "snapshot"));
            self.fence_on_error(|| write_snapshot(&self.files, &path, &encode_derived(&self.derived)))?;
            self.snapshots = Snapshots::stored(vec![start]);
        }
        self.fence_on_error(|| {
            self.sync_dir()?;
            self.context.checkpoint.write(|next| next.state = State::Open)
        })?;
        self.flush.reset();
        Ok(())
    }

    /// Returns the derived state at `end`. It is computed from the nearest earlier stored state and
    /// the batches that follow it. If some of these batches are missing, also returns the stored
    /// state.
    fn derived_at(&self, end: Offset) -> Result<(DerivedState, Option<UnappliedLoss>), LogError> {
        let known = self.unapplied.as_deref().filter(|unapplied| unapplied.from <= end);
        let (from, derived) = match known {
            Some(UnappliedLoss { from, derived }) => (*from, derived.clone()),
            None => self.stored_state_before(end)?,
        };
        let lacks_some = self.missing.iter().any(|missing| missing.end > from && missing.start < end);
        let unapplied = lacks_some.then(|| UnappliedLoss { from, derived: derived.clone() });
        Ok((self.derived_since(from, derived, end)?, unapplied))
    }

    /// Returns the latest stored state at or before `end`, with its offset.
    fn stored_state_before(&self, end: Offset) -> Result<(Offset, DerivedState), LogError> {
        let current = self.context.checkpoint.current();
        let pending = self.snapshots.pending.iter().rev().map(|pending| (pending.base, &pending.derived[..]));
        let checkpoint = (current.recovery_point, &current.derived[..]);
        // Both are newer than all snapshot files since the last truncation.
        for (from, derived) in pending.chain([checkpoint]).filter(|(from, _)| *from <= end) {
            if let Some(derived) = decode_derived(derived) {
                return Ok((from, derived));
            }
        }
        // An outdated file can lie before deleted batches, or follow truncated ones.
        let first = self.segments.first().map_or(end, |first| first.base).min(self.log_start());
        for base in self.snapshots.stored.iter().rev().filter(|base| (first..=end).contains(base)) {
            if let Some(derived) = read_snapshot(&self.files, &self.dir.join(file_name(*base, "snapshot")))?
                && self
                    .epoch_at(Offset(base.0 - 1))
                    .is_none_or(|epoch| derived.epochs.latest() == Some(epoch))
                && derived.epochs.latest() <= self.epoch_at(self.log_start().max(*base))
            {
                return Ok((*base, derived));
            }
        }
        Ok((Offset(0), DerivedState::default()))
    }

    /// Applies the batches of a segment in this range. Skips damaged batches.
    pub(super) fn replay(
        &self,
        segment: &Segment,
        range: Range<Offset>,
        derived: &mut DerivedState,
    ) -> Result<(), LogError> {
        let files = &self.files;
        let mut segment = segment.clone();
        let mut next = range.start;
        let mut max_bytes = READ_BYTES;
        loop {
            let located = with_index(files, &mut segment, &mut Vec::new(), |segment| {
                segment.locate(files, next, range.end, max_bytes)
            });
            let located = match located {
                Ok(Some(located)) => located,
                // Neither the index nor the batches show which offsets are affected.
                Ok(None) | Err(LogError::Damaged(_)) => return Ok(()),
                Err(error) => return Err(error),
            };
            match segment.read(files, &located) {
                Ok(bytes) => {
                    for batch in Batch::all(&bytes).flatten() {
                        let applied = BatchSummary::of(&batch).ok();
                        if let Some(applied) = applied.filter(|new| new.header.base_offset >= range.start) {
                            derived.apply(&applied);
                        }
                    }
                }
                // One of the batches is damaged. Read them one at a time until it is reached.
                Err(LogError::Damaged(_)) if max_bytes > 1 => {
                    max_bytes = 1;
                    continue;
                }
                Err(LogError::Damaged(_)) => max_bytes = READ_BYTES,
                Err(error) => return Err(error),
            }
            next = located.end();
        }
    }

    /// Writes the checkpoint that precedes the removal of the batches from `end` on. Entries of the
    /// journal and running jobs no longer apply afterwards.
    fn begin_incarnation(
        &mut self,
        end: Offset,
        change: impl FnOnce(&Self, &mut Checkpoint),
    ) -> Result<(), LogError> {
        self.cancel_jobs();
        self.compaction.truncations += 1;
        self.is_new = false;
        self.fence_on_error(|| self.context.sync_deferred())?;
        self.truncating_to = Some(end);
        self.change_checkpoint(|next| {
            next.begin_incarnation(end);
            change(self, next);
        })?;
        self.compaction.cleaned = self.compaction.cleaned.truncated(end);
        if let Some(journal) = &mut self.journal {
            journal.incarnation = self.context.checkpoint.current().incarnation;
        }
        Ok(())
    }

    /// Lowers the recovery point before the batches after `kept` are removed.
    fn lower_checkpoint(
        &mut self,
        kept: &Segment,
        derived: &DerivedState,
        unapplied: Option<&UnappliedLoss>,
    ) -> Result<(), LogError> {
        let end = kept.end;
        self.begin_incarnation(end, |log, next| {
            next.missing = log.missing.iter().filter(|missing| missing.start < end).cloned().collect();
            next.log_start = log.log_start().min(end);
            next.unapplied = unapplied.cloned().map(Box::new).or_else(|| next.unapplied.take());
            next.inconsistency.clone_from(&log.inconsistency);
            if next.recovery_point > end {
                let before = log.segments.iter().take_while(|segment| segment.base < kept.base);
                next.end_at(end, before.chain([kept]), encode_derived(derived));
                if next.cleaned.is_some() {
                    next.state = State::Truncating;
                }
            }
        })
    }

    fn remove_segments_after(&mut self, index: usize, end: Offset) -> Result<(), LogError> {
        self.context.writes.release_file();
        let gone = self.snapshots.retain(|base| base <= end);
        self.fence_on_error(|| {
            self.remove_snapshots(&gone)?;
            self.sync_dir()?;
            for segment in self.segments.iter().skip(index + 1).rev() {
                segment.retire(&self.files)?;
                segment.remove_files(&self.files)?;
                // Remove segments strictly from the end. Otherwise, a crash would leave a gap that
                // looks like a loss.
                self.sync_dir()?;
            }
            Ok(())
        })
    }

    /// Syncs all segments. A durable size recorded in a segment's frames also proves that all
    /// earlier segments were durable, including the frames that recovery needs to validate headers.
    fn sync_segments(&mut self) -> Result<(), LogError> {
        for segment in self.segments.iter_mut().filter(|segment| segment.synced < segment.size) {
            let synced = segment
                .store_frames(&self.files)
                .and_then(|()| segment.sync_frames(&self.files))
                .and_then(|()| segment.sync_log(&self.files));
            synced.map_err(|error| self.context.fence(error))?;
            segment.synced = segment.size;
        }
        Ok(())
    }

    fn truncate_segment(&self, kept: &mut Segment) -> Result<(), LogError> {
        let path = kept.log_path();
        self.fence_on_error(|| {
            // Remove the frames first. A frame without its batch would look like damage.
            kept.replace_frames(&self.files)?;
            kept.sync_frames(&self.files)?;
            self.sync_dir()?;
            let file = kept.open_log(&self.files)?;
            file.truncate(u64::from(kept.size)).map_err(DiskError::during("truncate", &path))?;
            file.sync().map_err(DiskError::during("sync", &path))?;
            kept.synced = kept.size;
            Ok(())
        })
    }

    pub(super) fn queue_snapshot_removal(&self, bases: Vec<Offset>) {
        for base in bases {
            let path = self.dir.join(file_name(base, "snapshot"));
            self.queue_change(move |context| {
                context.files.remove(&path).map_err(DiskError::during("remove", &path))
            });
        }
    }

    pub(super) fn remove_snapshots(&self, bases: &[Offset]) -> Result<(), DiskError> {
        for base in bases {
            let path = self.dir.join(file_name(*base, "snapshot"));
            self.files.remove(&path).map_err(DiskError::during("remove", &path))?;
        }
        Ok(())
    }

    fn sync_dir(&self) -> Result<(), DiskError> {
        self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))
    }
}

//! Repairs bit rot. Damaged batches are first recorded as *missing*. Then they are replaced with
//! the batches of another replica.
//!
//! **Crash safety.** A missing range is stored durably before it is reported. It is removed only
//! after its batches are in place. After a crash in between, the range is filled again.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use common::Offset;
use record_batch::{Batch, BatchError};

use super::{
    Log,
    ranges::{add_ranges, uncovered},
    segment_swap::SegmentSwap,
    state::JobContext,
};
use crate::{
    error::{Damage, DiskError, LogError},
    segment::{Segment, SegmentWriter},
};

/// Number of bytes to copy at a time.
const COPY_BYTES: usize = 1 << 20;

/// The reason why batches cannot fill a missing range. The log is unchanged.
#[derive(Debug, Clone, thiserror::Error)]
pub enum FillError {
    /// The range does not begin at the start of a missing range, or extends beyond it.
    #[error("offsets {} to {} are not the start of a missing range", .0.start, .0.end)]
    NotMissing(Range<Offset>),
    #[error(transparent)]
    Corrupt(#[from] BatchError),
    /// A batch is outside the range, or overlaps the batch before it.
    #[error("the batch at offsets {base} to {end} does not fit into the range {} to {}", range.start, range.end)]
    Outside {
        /// Base offset of the batch.
        base: Offset,
        /// Offset after the batch.
        end: Offset,
        range: Range<Offset>,
    },
    /// A log operation failed.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Merges the batches of another replica with the existing ones, without access to the log.
#[derive(Debug)]
pub struct FillJob {
    context: Arc<JobContext>,
    truncations: u64,
    range: Range<Offset>,
    records: Bytes,
    /// The segments that overlap the range. The first may have batches before it, and the last may
    /// have batches after it.
    old: Vec<Segment>,
    /// The ranges of valid batches before and after the range.
    front: Vec<Range<Offset>>,
    back: Vec<Range<Offset>>,
    /// Base offset of a separate segment for the batches after the range, if a gap remains before
    /// them.
    back_base: Option<Offset>,
}

/// The result of a [`FillJob`].
#[derive(Debug)]
#[must_use = "pass it to `Log::install_filled`"]
pub struct FilledRange {
    truncations: u64,
    range: Range<Offset>,
    old: Vec<Segment>,
    new: Vec<Segment>,
}

impl FillJob {
    /// Writes new segments. An error does not affect the log. After [`LogError::Damaged`], confirm
    /// the results of [`find_damage`](Self::find_damage), or each further job fails again.
    pub fn run(&self) -> Result<FilledRange, LogError> {
        self.context.check()?;
        let base = self.old.first().map_or(self.range.start, |old| old.base.min(self.range.start));
        let mut new = Vec::new();
        if !(self.old.is_empty() && self.records.is_empty()) {
            let mut writer = self.writer(base)?;
            self.copy(&mut writer, self.old.first(), &self.front)?;
            for batch in Batch::all(&self.records) {
                let batch = batch.map_err(|error| self.unreadable(&error))?;
                writer.push(&batch)?;
            }
            if let Some(back_base) = self.back_base {
                let mut after = self.writer(back_base)?;
                self.copy(&mut after, self.old.last(), &self.back)?;
                new.push(after.finish()?);
            } else {
                self.copy(&mut writer, self.old.last(), &self.back)?;
            }
            new.insert(0, writer.finish()?);
            let dir = &self.context.dir;
            self.context.files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))?;
        }
        Ok(FilledRange {
            truncations: self.truncations,
            range: self.range.clone(),
            old: self.old.clone(),
            new,
        })
    }

    /// Returns all damage in the existing batches that the job copies. Adjacent ranges are merged,
    /// because a lost disk block contains many batches.
    pub fn find_damage(&self) -> Result<Vec<Damage>, LogError> {
        let mut all: Vec<Damage> = Vec::new();
        for (old, ranges) in [(self.old.first(), &self.front), (self.old.last(), &self.back)] {
            let Some(old) = old else { continue };
            for range in ranges {
                for damage in old.check_between(&self.context.files, range.start, range.end)? {
                    match all.last_mut() {
                        Some(last) if last.range.end == damage.range.start => {
                            last.range.end = damage.range.end
                        }
                        _ => all.push(damage),
                    }
                }
            }
        }
        Ok(all)
    }

    fn writer(&self, base: Offset) -> Result<SegmentWriter, DiskError> {
        SegmentWriter::create(&self.context.files, Arc::clone(&self.context.dir), base)
    }

    fn copy(
        &self,
        writer: &mut SegmentWriter,
        old: Option<&Segment>,
        ranges: &[Range<Offset>],
    ) -> Result<(), LogError> {
        let Some(old) = old else { return Ok(()) };
        let files = &self.context.files;
        for range in ranges {
            let mut next = range.start;
            while let Some(located) =
                old.locate(files, next, range.end, COPY_BYTES).map_err(|error| old.index_damage(error))?
            {
                let bytes = old.read(files, &located)?;
                for batch in Batch::all(&bytes) {
                    let batch = batch.map_err(|error| self.unreadable(&error))?;
                    if batch.header().base_offset >= next {
                        writer.push(&batch)?;
                    }
                }
                next = located.end();
            }
        }
        Ok(())
    }

    fn unreadable(&self, error: &BatchError) -> Damage {
        Damage { segment: self.range.start, range: self.range.clone(), reason: error.to_string() }
    }
}

impl Log {
    /// Rechecks offsets that a read or a scrub reported as damaged. If the damage is confirmed,
    /// they are marked as missing: reads return an error, and [`Log::plan_fill`] can repair them.
    /// Returns the ranges that were not missing before.
    ///
    /// Nothing changes if the offsets are not damaged, for example because the log was truncated
    /// meanwhile.
    pub fn confirm_damage(&mut self, damage: &Damage) -> Result<Vec<Range<Offset>>, LogError> {
        self.finish_swap()?;
        let durable = self.durable().offset();
        let until = damage.range.end.min(durable);
        if until > self.context.checkpoint.current().recovery_point {
            // Recovery validates the batches after the recovery point again and might treat the
            // damage as a torn tail.
            self.flush()?;
        }
        let mut found = Vec::new();
        let first = self.segment_of(damage.range.start);
        let bases: Vec<Offset> = self.segments.iter().skip(first).map(|segment| segment.base).collect();
        for base in bases.into_iter().filter(|base| *base < until) {
            found.extend(self.recheck(base, damage.range.start.max(base)..until)?);
        }
        let known = |range: &Range<Offset>| {
            self.missing.iter().any(|missing| missing.start <= range.start && range.end <= missing.end)
        };
        found.retain(|range| !known(range));
        if !found.is_empty() {
            self.set_missing(add_ranges(&self.missing, found.iter().cloned()))?;
        }
        Ok(found)
    }

    /// Returns the damaged ranges of a segment.
    fn recheck(&mut self, base: Offset, range: Range<Offset>) -> Result<Vec<Range<Offset>>, LogError> {
        let Ok(index) = self.segments.binary_search_by_key(&base, |segment| segment.base) else {
            return Ok(Vec::new());
        };
        let all_frames = self.segments.get(index).is_none_or(|segment| segment.has_valid_index(&self.files));
        if !all_frames {
            match self.rebuild_index(base) {
                // A fill has failed, because it needs the index to copy the earlier batches.
                Err(LogError::Damaged(damage))
                    if range.start < damage.range.start
                        && uncovered(&self.missing, damage.range.clone()).is_empty() =>
                {
                    let whole = base..damage.range.end;
                    return Ok(vec![whole]);
                }
                Err(LogError::Damaged(damage)) => return Ok(vec![damage.range]),
                result => result?,
            }
        }
        let Some(segment) = self.segments.get(index) else { return Ok(Vec::new()) };
        let damages = segment.check_between(&self.files, range.start, range.end.min(segment.end))?;
        Ok(damages.into_iter().map(|damage| damage.range).collect())
    }

    /// Creates a job that fills missing offsets. `records` contains all batches that another
    /// replica has in `range`, which must begin at the start of a missing range. Fill a large range
    /// in parts of a few MiB.
    ///
    /// Do not fill a compacted log; [reset](Log::reset) it and refetch it in full instead. The
    /// other replica may still have records whose tombstones were removed here.
    pub fn plan_fill(&mut self, range: Range<Offset>, records: Bytes) -> Result<FillJob, FillError> {
        self.finish_swap()?;
        let whole =
            self.missing.iter().find(|missing| missing.start == range.start && range.end <= missing.end);
        let Some(whole) = whole.filter(|_| !range.is_empty()).cloned() else {
            return Err(FillError::NotMissing(range));
        };
        check_records(&range, &records)?;
        self.begin_changes()?;
        if self.segments.last().is_some_and(|last| last.base < range.end) {
            // Only the last segment accepts appends, and only the others can be replaced.
            self.roll(self.log_end())?;
        }
        self.flush()?;
        let across = self.segments.iter().skip(self.segment_of(range.start));
        let old: Vec<Segment> = across
            .filter(|old| old.base < range.end && (old.base >= range.start || old.end > range.start))
            .cloned()
            .collect();
        let base = old.first().map_or(range.start, |old| old.base);
        let end = old.last().map_or(range.start, |old| old.end);
        let back = uncovered(&self.missing, whole.end..end.max(whole.end));
        Ok(FillJob {
            context: Arc::clone(&self.context),
            truncations: self.compaction.truncations,
            front: uncovered(&self.missing, base.min(range.start)..range.start),
            back_base: (range.end < whole.end && !back.is_empty()).then_some(whole.end),
            back,
            old,
            range,
            records,
        })
    }

    /// Installs the batches that fill a missing range. Returns `false` if the log has changed in
    /// the meantime and they no longer fit.
    pub fn install_filled(&mut self, filled: FilledRange) -> Result<bool, LogError> {
        let FilledRange { truncations, range, old, new } = filled;
        let at =
            self.missing.iter().position(|missing| missing.start == range.start && range.end <= missing.end);
        let current = truncations == self.compaction.truncations;
        let Some(at) = at.filter(|_| current) else {
            self.fence_on_error(|| new.iter().try_for_each(|segment| segment.remove_new(&self.files)))?;
            return Ok(false);
        };
        if self.plan_swap(SegmentSwap { old, new: new.clone(), step: None })?.is_none() {
            self.fence_on_error(|| new.iter().try_for_each(|segment| segment.remove_new(&self.files)))?;
            return Ok(false);
        }
        self.finish_swap()?;
        let mut missing = self.missing.clone();
        if let Some(whole) = missing.get_mut(at) {
            whole.start = range.end;
        }
        missing.retain(|missing| !missing.is_empty());
        self.reapply_after_fill(&missing)?;
        self.set_missing(missing)?;
        self.forget_unapplied()?;
        Ok(true)
    }

    fn set_missing(&mut self, missing: Vec<Range<Offset>>) -> Result<(), LogError> {
        self.begin_changes()?;
        self.fence_on_error(|| {
            self.context.checkpoint.write(|next| {
                // Forget missing offsets below the log start.
                next.advance_start(self.log_start());
                next.missing.clone_from(&missing);
            })
        })?;
        self.missing = missing;
        Ok(())
    }
}

/// Validates the CRC, the order and the range of the batches.
fn check_records(range: &Range<Offset>, records: &[u8]) -> Result<(), FillError> {
    let mut next = range.start;
    for batch in Batch::all(records) {
        let batch = batch?;
        batch.check_crc()?;
        let header = batch.header();
        header.check_offsets()?;
        let (base, end) = (header.base_offset, header.next_offset());
        if base < next || end > range.end {
            return Err(FillError::Outside { base, end, range: range.clone() });
        }
        next = end;
    }
    Ok(())
}

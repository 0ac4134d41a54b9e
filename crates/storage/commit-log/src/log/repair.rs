//! Repairs bit rot. Damaged batches are first recorded as *missing*. Then they are replaced with
//! the batches of another replica.
//!
//! **Crash safety.** A missing range is stored durably before it is reported. It is removed only
//! after its batches are in place. After a crash in between, the range is filled again.
//!
//! **Compacted logs.** The other replica may be compacted less far or further than this one. This
//! is safe because tombstones and markers remain until all replicas are compacted beyond them:
//!
//! - If it provides a deleted record, this log still has the tombstone. The next compaction begins
//!   at the start of the log, so it removes the record before the tombstone.
//! - If it no longer has a tombstone, this log no longer has the deleted records.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder, BatchError, BatchHeader, encode_placeholder};

use super::{
    Log,
    compaction::forget_transactions_without_marker,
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

/// The number of offsets that fit into a segment, whose index stores them in 31 bits.
const SEGMENT_OFFSETS_MAX: i64 = 1 << 31;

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
    /// Both jobs would write the same temporary files.
    #[error("a compaction is still running; retry")]
    Compacting,
    /// The first batch does not fit into the segment of the batch that it replaces.
    #[error("offsets {} to {} do not fit into one segment", .0.start, .0.end)]
    TooWide(Range<Offset>),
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
    /// Base offset of the new segment.
    base: Offset,
    records: Bytes,
    /// An empty batch for the last offset of the range, unless `records` ends there. Without it,
    /// the next start could mistake the gap for a lost segment.
    placeholder: Vec<u8>,
    /// The segments that overlap the range. The first may have batches before it, and the last may
    /// have batches after it.
    old: Vec<Segment>,
    /// The ranges of valid batches before and after the range.
    front: Vec<Range<Offset>>,
    back: Vec<Range<Offset>>,
    /// Base offset of a separate segment for the batches after the range, if a gap remains before
    /// them or they do not fit.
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
    /// Returns the offsets that the job fills.
    pub fn range(&self) -> Range<Offset> {
        self.range.clone()
    }

    /// Writes new segments. An error does not affect the log. After [`LogError::Damaged`], confirm
    /// the results of [`find_damage`](Self::find_damage), or each further job fails again.
    pub fn run(&self) -> Result<FilledRange, LogError> {
        self.context.check()?;
        let mut new = Vec::new();
        let mut writer = self.writer(self.base)?;
        self.copy(&mut writer, self.old.first(), &self.front)?;
        for batch in Batch::all(&self.records).chain(Batch::all(&self.placeholder)) {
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
    /// in parts of a few MiB. The job fills only as many offsets as fit into one segment.
    ///
    /// For a compacted log, `records` must not contain aborted records below the last stable
    /// offset, because this log may have forgotten their transactions.
    pub fn plan_fill(&mut self, range: Range<Offset>, records: Bytes) -> Result<FillJob, FillError> {
        self.finish_swap()?;
        let whole =
            self.missing.iter().find(|missing| missing.start == range.start && range.end <= missing.end);
        let Some(whole) = whole.filter(|_| !range.is_empty()).cloned() else {
            return Err(FillError::NotMissing(range));
        };
        let start = self.fill_start(&range, &records);
        let headers = check_records(&(start..range.end), &records)?;
        let around = self.segments.get(self.segment_of(start)).filter(|old| old.end > start);
        let base = around.map_or(start, |old| old.base.min(start));
        let limit = Offset(base.0.saturating_add(SEGMENT_OFFSETS_MAX));
        let fitting = headers.iter().take_while(|header| header.next_offset() <= limit);
        let records = records.slice(..fitting.clone().map(BatchHeader::size_bytes).sum::<usize>());
        let last = fitting.last().copied();
        let until = match last {
            _ if range.end <= limit => range.end,
            Some(last) => last.next_offset(),
            None => headers.first().map_or(limit, |first| first.base_offset.min(limit)),
        };
        if until <= range.start {
            return Err(FillError::TooWide(base..range.end));
        }
        let range = range.start..until;
        if self.compaction.is_running() {
            return Err(FillError::Compacting);
        }
        self.begin_changes()?;
        if self.compacted_until() > range.start {
            // Not `range.start`: the rule for markers assumes that later records replaced none.
            self.set_cleaned(self.compaction.cleaned.moved_to(Offset(0), super::Leftovers::default()))?;
        }
        if self.segments.last().is_some_and(|last| last.base < range.end) {
            // Only the last segment accepts appends, and only the others can be replaced.
            self.roll(self.log_end());
        }
        self.flush()?;
        let across = self.segments.iter().skip(self.segment_of(start));
        let old: Vec<Segment> = across
            .filter(|old| old.base < range.end && (old.base >= start || old.end > start))
            .cloned()
            .collect();
        let end = old.last().map_or(range.start, |old| old.end);
        let back = uncovered(&self.missing, whole.end..end.max(whole.end));
        Ok(FillJob {
            placeholder: self.placeholder(&range, last)?,
            context: Arc::clone(&self.context),
            truncations: self.compaction.truncations,
            front: uncovered(&self.missing, base..start),
            back_base: ((range.end < whole.end || end > limit) && !back.is_empty()).then_some(whole.end),
            base,
            back,
            old,
            range,
            records,
        })
    }

    /// Returns the lowest offset that `records` may have. The log can start within a batch.
    fn fill_start(&self, range: &Range<Offset>, records: &[u8]) -> Offset {
        let first = BatchHeader::parse(records).ok().filter(|first| {
            range.start <= self.log_start()
                && first.check_offsets().is_ok()
                && first.next_offset() > range.start
        });
        first.map_or(range.start, |first| first.base_offset.min(range.start))
    }

    /// Encodes the batch that must follow `last`, the last batch in `range`, if one is needed.
    fn placeholder(&self, range: &Range<Offset>, last: Option<BatchHeader>) -> Result<Vec<u8>, FillError> {
        if last.is_some_and(|last| last.next_offset() == range.end) {
            return Ok(Vec::new());
        }
        let offset = Offset(range.end.0 - 1);
        // Epochs must not decrease, and the derived state can lack those of restored batches.
        let before = last.or_else(|| self.header_before(range.start));
        let epoch = before.map(|it| it.leader_epoch).max(self.epoch_at(offset)).unwrap_or(LeaderEpoch(0));
        let timestamp_ms = before.map_or(0, |it| it.max_timestamp_ms);
        let failed = |error: record_batch::BuildError| {
            LogError::from(Damage { segment: range.start, range: range.clone(), reason: error.to_string() })
        };
        let batch =
            BatchBuilder::default().leader_epoch(epoch).record(timestamp_ms, None, None).build(offset);
        Ok(encode_placeholder(&BatchHeader::parse(&batch.map_err(failed)?)?).map_err(failed)?)
    }

    /// Returns the header of the batch that ends at `end`, if there is a readable one.
    fn header_before(&self, end: Offset) -> Option<BatchHeader> {
        let last = Offset(end.0 - 1);
        let segment =
            self.segments.get(self.segment_of(last)).filter(|it| (it.base..it.end).contains(&last))?;
        let index = segment.find_offset(&self.files, last).ok()?;
        let bytes = segment.read_one(&self.files, index).ok()?.ok()?;
        BatchHeader::parse(&bytes).ok().filter(|header| header.next_offset() == end)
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
        if self.was_ever_compacted() {
            let elsewhere = [Offset(0)..range.start, range.end..Offset(i64::MAX)];
            forget_transactions_without_marker(&self.files, &self.segments, &elsewhere, &mut self.derived)?;
        }
        self.reapply_after_fill(&missing)?;
        self.set_missing(missing)?;
        self.forget_unapplied();
        self.context.write_queued()?;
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

/// Validates the CRC, the order and the range of the batches. Returns their headers.
fn check_records(range: &Range<Offset>, records: &[u8]) -> Result<Vec<BatchHeader>, FillError> {
    let mut next = range.start;
    let mut headers = Vec::new();
    for batch in Batch::all(records) {
        let batch = batch?;
        batch.check_crc()?;
        let header = batch.header();
        header.check_offsets()?;
        let base = header.base_offset;
        let end = header.next_offset();
        if base < next || end > range.end {
            return Err(FillError::Outside { base, end, range: range.clone() });
        }
        next = end;
        headers.push(*header);
    }
    Ok(headers)
}

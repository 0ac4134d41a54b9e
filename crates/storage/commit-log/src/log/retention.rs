//! Deletes old segments, by age and by size, with a limit per pass.
//!
//! **Age.** As in Kafka, the age depends on timestamps that clients set. These can be missing or
//! wrong, and the index contains only the timestamps of batch headers. Therefore, a segment expires
//! only if both its newest timestamp and its last write are too old.
//!
//! If only the timestamp is too old, the records may really be old, for example in a copied topic.
//! An [`AgeCheck`] then reads the records. If any of them has no plausible timestamp, the time of
//! the last write is used instead.

use std::{path::PathBuf, sync::Arc};

use common::Offset;
use record_batch::Batch;

use super::{Log, LogStartJob};
use crate::write_queue::SegmentFile;
use crate::{
    checkpoint::ListedSegment,
    error::{DiskError, LogError},
    open_files::OpenFiles,
    segment::Segment,
};

/// Maximum size of a batch after decompression, when its timestamps are read.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// Number of bytes to read at a time.
const READ_BYTES: usize = 1 << 20;

/// The expected maximum delay, in ms, between a segment's newest timestamp and its last write. One
/// percent of the retention time is also allowed. Within this margin, the log waits until both have
/// expired, because that is cheaper than reading the records.
const DELIVERY_MS: i64 = 60_000;

/// The retention settings of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionOptions {
    /// Maximum age of records in ms (`retention.ms`). `None` keeps them forever.
    pub max_age_ms: Option<i64>,
    /// The oldest segments are deleted while the remaining ones total at least this size
    /// (`retention.bytes`). `None` means no limit.
    pub max_bytes: Option<u64>,
    /// Maximum number of segments that are deleted in one pass. It limits the damage that a wrong
    /// setting can do and the load on the disk.
    pub segments_per_pass: usize,
}

/// Information about the age of segments that their indexes do not contain.
#[derive(Debug, Default)]
pub(super) struct SegmentAges {
    /// The result of the last [`AgeCheck`].
    checked: Option<AgeCheckResult>,
    /// The result of the last [`WriteTimeLookup`].
    written: WriteTimes,
}

/// Reads the modification times of segments, without access to the log.
#[derive(Debug)]
pub struct WriteTimeLookup {
    files: Arc<OpenFiles>,
    known: WriteTimes,
    unknown: Vec<(ListedSegment, PathBuf)>,
}

/// The last writes to segments in Unix ms, if the disk records them. Sorted by base offset.
#[derive(Debug, Default)]
pub struct WriteTimes(Vec<(ListedSegment, Option<i64>)>);

impl WriteTimes {
    /// Returns `None` if the segment has changed since the lookup.
    fn find(&self, segment: &Segment) -> Option<&(ListedSegment, Option<i64>)> {
        let index = self.0.binary_search_by_key(&segment.base, |(listed, _)| listed.base).ok()?;
        self.0.get(index).filter(|(listed, _)| *listed == segment.listing())
    }
}

impl WriteTimeLookup {
    /// Reads the times. Pass them to [`Log::set_write_times`]. `clock_behind_ms` is the last time
    /// at which the wall clock was behind. Any earlier modification time may be wrong, and is
    /// replaced with it.
    pub fn run(self, clock_behind_ms: i64) -> Result<WriteTimes, LogError> {
        let Self { files, mut known, unknown } = self;
        for (listed, path) in unknown {
            match files.disk().written_ms(&path) {
                Ok(written_ms) => known.0.push((listed, written_ms.map(|ms| ms.max(clock_behind_ms)))),
                // The segment was deleted or replaced meanwhile.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(DiskError::during("read the modification time of", &path)(error).into());
                }
            }
        }
        known.0.sort_unstable_by_key(|(listed, _)| listed.base);
        Ok(known)
    }
}

/// Whether the newest timestamp of a segment shows that it has not expired.
fn is_recent(segment: &Segment, max_age_ms: i64, now_ms: i64) -> bool {
    (now_ms.saturating_sub(max_age_ms).max(FIRST_PLAUSIBLE_MS)..=now_ms).contains(&segment.max_timestamp_ms)
}

/// Reads the timestamps of a segment's records, without access to the log.
#[derive(Debug)]
pub struct AgeCheck {
    files: Arc<OpenFiles>,
    segment: Segment,
    /// The expiry cutoff in Unix ms. Older records have expired.
    since_ms: i64,
}

/// The result of an [`AgeCheck`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AgeCheckResult {
    base: Offset,
    end: Offset,
    /// All records are older than this, in Unix ms. `None` if some are newer or have no plausible
    /// timestamp.
    all_before_ms: Option<i64>,
}

/// Whether a segment has expired by age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expiry {
    Expired,
    Kept,
    /// The segment's records must be read to decide.
    Unknown,
}

impl AgeCheck {
    /// Reads the records up to the first one that has not expired.
    ///
    /// # Errors
    /// Returns an error if the segment is damaged or was deleted, or if the disk failed.
    pub fn run(self) -> Result<AgeCheckResult, LogError> {
        let Self { files, segment, since_ms } = self;
        let base = segment.base;
        let end = segment.end;
        let mut next = base;
        while let Some(located) =
            segment.locate(&files, next, end, READ_BYTES).map_err(|error| segment.index_damage(error))?
        {
            for batch in Batch::all(&segment.read(&files, &located)?) {
                let batch = batch.map_err(|error| segment.unreadable(&error))?;
                if !has_expired(&batch, since_ms) {
                    return Ok(AgeCheckResult { base, end, all_before_ms: None });
                }
            }
            next = located.end();
        }
        Ok(AgeCheckResult { base, end, all_before_ms: Some(since_ms) })
    }
}

/// The lowest plausible timestamp. Clients that do not set one send -1 or 0.
const FIRST_PLAUSIBLE_MS: i64 = 1;

/// Whether each record of a batch has a plausible timestamp. Otherwise, its age counts from its
/// write. Decompresses the batch.
pub fn has_timestamps(batch: &Batch<'_>) -> bool {
    has_expired(batch, i64::MAX)
}

/// Whether all records of a batch have a plausible timestamp before `since_ms`.
fn has_expired(batch: &Batch<'_>, since_ms: i64) -> bool {
    let header = batch.header();
    if header.attributes.is_control() {
        return header.max_timestamp_ms < since_ms;
    }
    let Ok(mut records) = batch.stream(DECOMPRESSED_BYTES_MAX) else { return false };
    let plausible = FIRST_PLAUSIBLE_MS..since_ms;
    std::iter::from_fn(|| records.next_position())
        .all(|record| record.is_ok_and(|record| plausible.contains(&record.timestamp_ms)))
}

impl Log {
    /// Plans to look up the last writes to the segments that may be older than `max_age_ms`. Until
    /// then, they do not expire by age. Returns `None` if all are known.
    pub fn plan_write_times(&self, max_age_ms: i64, now_ms: i64) -> Option<WriteTimeLookup> {
        let mut known = WriteTimes::default();
        let mut unknown = Vec::new();
        for segment in self.segments.iter().filter(|it| !it.is_empty() && !is_recent(it, max_age_ms, now_ms))
        {
            match self.ages.written.find(segment) {
                Some(entry) => known.0.push(*entry),
                None if self.context.writes.has_appends(SegmentFile::Log(segment.base)) => {}
                None => unknown.push((segment.listing(), segment.log_path())),
            }
        }
        (!unknown.is_empty()).then(|| WriteTimeLookup { files: Arc::clone(&self.files), known, unknown })
    }

    pub fn set_write_times(&mut self, times: WriteTimes) {
        self.ages.written = times;
    }

    /// Advances the log start offset according to the retention settings, but not above
    /// `high_watermark`. Returns `None` if the start offset does not change. Segments can be
    /// deleted once the job has run.
    ///
    /// `now_ms` is the wall clock, or `None` if it may be wrong. In that case, only the size limit
    /// applies. Can block only if `high_watermark` is above the durable offset.
    pub fn plan_retention(
        &mut self,
        retention: &RetentionOptions,
        now_ms: Option<i64>,
        high_watermark: Offset,
    ) -> Result<Option<LogStartJob>, LogError> {
        let count = self.expired(retention, now_ms, high_watermark);
        if count == self.segments.len() {
            self.retire_last_segment()?;
        }
        let Some(first_kept) = self.segments.get(count).or_else(|| self.segments.last()) else {
            return Ok(None);
        };
        // Missing records after the expired segments may be new, and other replicas may have them.
        let last_expired = count.checked_sub(1).and_then(|index| self.segments.get(index));
        let expired_end = last_expired.map_or_else(|| self.log_start(), |segment| segment.end);
        let missing = self.missing.iter().find(|missing| missing.end > expired_end);
        let limit = missing.map_or(first_kept.base, |missing| missing.start.max(expired_end));
        let limit = limit.min(high_watermark.max(self.durable().offset()));
        self.plan_log_start(first_kept.base.min(limit).max(self.log_start()))
    }

    /// Starts an empty segment for the next records, so that all others can be deleted.
    pub fn retire_last_segment(&mut self) -> Result<(), LogError> {
        if self.segments.last().is_some_and(|segment| !segment.is_empty()) {
            self.begin_changes()?;
            self.roll(self.log_end());
        }
        Ok(())
    }

    /// Applies the retention settings immediately. Returns the number of deleted segments.
    pub fn apply_retention(
        &mut self,
        retention: &RetentionOptions,
        now_ms: Option<i64>,
        high_watermark: Offset,
    ) -> Result<usize, LogError> {
        if let Some(lookup) = retention
            .max_age_ms
            .zip(now_ms)
            .and_then(|(age_ms, now_ms)| self.plan_write_times(age_ms, now_ms))
        {
            self.set_write_times(lookup.run(0)?);
        }
        if let Some(job) = self.plan_retention(retention, now_ms, high_watermark)? {
            job.run()?;
        }
        if self.log_start() > self.context.checkpoint.current().recovery_point {
            self.flush()?;
        }
        self.delete_obsolete_segments(retention.segments_per_pass)
    }

    /// Returns the end offset of the last segment that exceeds the retention limits. If there is
    /// none, returns the log start offset. Takes the same arguments as [`Log::plan_retention`].
    pub fn expired_end(
        &self,
        retention: &RetentionOptions,
        now_ms: Option<i64>,
        high_watermark: Offset,
    ) -> Offset {
        let retention = RetentionOptions { segments_per_pass: usize::MAX, ..*retention };
        let count = self.expired(&retention, now_ms, high_watermark);
        let last = count.checked_sub(1).and_then(|index| self.segments.get(index));
        last.map_or_else(|| self.log_start(), |segment| segment.end)
    }

    /// Creates a check of the first segment, if its records must be read to decide whether it has
    /// expired. Pass the result to [`Log::complete_age_check`], then plan retention again.
    pub fn plan_age_check(&self, retention: &RetentionOptions, now_ms: i64) -> Option<AgeCheck> {
        let (segment, max_age_ms) = self.segments.first().zip(retention.max_age_ms)?;
        let is_unknown = self.expiry(segment, max_age_ms, now_ms) == Expiry::Unknown;
        is_unknown.then(|| AgeCheck {
            files: Arc::clone(&self.files),
            segment: segment.clone(),
            since_ms: now_ms.saturating_sub(max_age_ms),
        })
    }

    /// Stores the result of a check.
    pub fn complete_age_check(&mut self, checked: AgeCheckResult) {
        self.ages.checked = Some(checked);
    }

    /// Returns the number of expired segments at the start of the log.
    fn expired(&self, retention: &RetentionOptions, now_ms: Option<i64>, high_watermark: Offset) -> usize {
        let mut bytes = self.size_bytes();
        let mut count = 0;
        for segment in self.segments.iter().take(retention.segments_per_pass) {
            bytes = bytes.saturating_sub(u64::from(segment.size));
            if segment.end > high_watermark || segment.is_empty() {
                break;
            }
            let exceeds_size = retention.max_bytes.is_some_and(|max_bytes| bytes >= max_bytes);
            let exceeds_age = match (retention.max_age_ms, now_ms) {
                (Some(max_age_ms), Some(now_ms)) if !exceeds_size => {
                    self.expiry(segment, max_age_ms, now_ms) == Expiry::Expired
                }
                _ => false,
            };
            if !(exceeds_age || exceeds_size) {
                break;
            }
            count += 1;
        }
        count
    }

    fn expiry(&self, segment: &Segment, max_age_ms: i64, now_ms: i64) -> Expiry {
        let is_old = |time_ms: i64| now_ms.saturating_sub(time_ms) > max_age_ms;
        let newest_ms = segment.max_timestamp_ms;
        // A timestamp in the future says nothing about the age.
        let has_time = (FIRST_PLAUSIBLE_MS..=now_ms).contains(&newest_ms);
        if is_recent(segment, max_age_ms, now_ms) {
            return Expiry::Kept;
        }
        let written_ms = match self.ages.written.find(segment) {
            Some(&(_, Some(ms))) => ms,
            Some((_, None)) if has_time => return Expiry::Expired,
            _ => return Expiry::Kept,
        };
        let known =
            self.ages.checked.filter(|checked| (checked.base, checked.end) == (segment.base, segment.end));
        if is_old(written_ms) {
            Expiry::Expired
        } else if !has_time || written_ms.saturating_sub(newest_ms) <= DELIVERY_MS.max(max_age_ms / 100) {
            Expiry::Kept
        } else {
            match known {
                Some(AgeCheckResult { all_before_ms: Some(before_ms), .. })
                    if is_old(before_ms.saturating_sub(1)) =>
                {
                    Expiry::Expired
                }
                Some(AgeCheckResult { all_before_ms: None, .. }) => Expiry::Kept,
                _ => Expiry::Unknown,
            }
        }
    }
}

//! Opens a log and recovers it after a crash.
//!
//! After a clean shutdown, only the ends of the indexes are read. After a crash, all batches after
//! the recovery point are read and validated.
//!
//! **Torn tail or bit rot.** Damaged bytes count as a torn tail if nothing shows that they were
//! ever durable: they lie beyond the recovery point and beyond every durable size recorded in the
//! frames. A torn tail is truncated. All other damage is bit rot: the valid batches are kept, the
//! others are reported as missing, and the damaged file is renamed.
//! Bit rot in the last sync passes for a torn tail. Only another replica can show that.
//!
//! **Missing files.** Each segment ends where the next one begins. Offsets between two segments, or
//! before the first one, belonged to a lost file and are missing. A batch that extends into the
//! next segment is damaged. [`consistency`] has the rules for files from different times.

pub(super) mod format_1;
pub(super) mod intact;
mod journal;
mod listing;
mod ownership;

use std::{
    collections::BTreeMap,
    ops::Range,
    path::Path,
    sync::{Arc, OnceLock},
};

use common::Offset;
use record_batch::BatchHeader;

use super::{
    Log,
    compaction::{CompactionState, forget_transactions_without_marker},
    consistency::{self, Inconsistency},
    deferred_syncs::DeferredSyncs,
    deleted_files::DeletedFiles,
    file_swap::FileSwap,
    flush::FlushState,
    positions::Positions,
    ranges::{add_ranges, push_range, uncovered},
    recovery_point::{RecoveryState, Snapshots},
    replay::Replay,
    retention::SegmentAges,
    salvage,
    segment_marks::SegmentMark,
    segment_swap::PendingSwap,
    state::{FENCED_NAME, JobContext, mark_fenced},
    tail::Tail,
    transaction_guards::TransactionGuards,
    unapplied::UnappliedLoss,
};
use crate::{
    checkpoint::{
        Checkpoint, CheckpointFile, State, encode_derived, encode_derived_with_idle_times, write_snapshot,
    },
    derived::{BatchSummary, DerivedState, EpochLink},
    error::{Damage, DiskError, IndexError, LogError},
    journal::JournalLink,
    open_files::OpenFiles,
    options::LogOptions,
    segment::{ScanEnd, Segment, file_name},
};

/// The result of opening a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// The log was cleanly shut down, so no batches were read.
    pub clean: bool,
    /// The log was not closed, but needed no change. See [`Log::open_known`].
    pub intact: bool,
    /// Size of the batches that were read and validated.
    pub scanned_bytes: u64,
    /// Size of the torn tail that was truncated. Nothing shows that it was durable.
    pub cut_bytes: u64,
    /// Size of the batches that were restored from the journal.
    pub replayed_bytes: u64,
    /// Segments whose index was rebuilt.
    pub indexes_rebuilt: Vec<Offset>,
    /// Segments that the checkpoint does not list. They were renamed to `.damaged`.
    pub set_aside: Vec<Offset>,
    /// Damage to durable records. Their offsets are now in [`Log::missing`].
    pub damage: Vec<Damage>,
}

/// Sizes of the files of a segment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sizes {
    pub(super) log: Option<u64>,
    frames: u64,
    pub(super) has_frames: bool,
}

/// The part of a segment that a scan reads.
#[derive(Debug, Clone, Copy)]
struct ScanRange {
    /// The position at which it ends.
    bytes: u64,
    /// The offset at which it ends, because the journal has the following batches.
    until: Option<Offset>,
    /// Whether the checksum of the journal has verified the offsets and epochs.
    is_verified: bool,
}

/// The progress of opening a log.
pub(super) struct LogRecovery {
    dir: Arc<Path>,
    files: Arc<OpenFiles>,
    checkpoint: Checkpoint,
    derived: DerivedState,
    segments: Vec<Segment>,
    snapshots: Vec<Offset>,
    marks: Vec<SegmentMark>,
    report: RecoveryReport,
    /// The log was fenced. Unsynced data may exist only in the page cache, in pages that may be
    /// marked as clean.
    was_fenced: bool,
    has_old_copy: bool,
    /// Files of [`format_1`], which are removed after the next checkpoint.
    small_files: Vec<String>,
    has_empty_checkpoint: bool,
    /// The directory has only the [`intact::NEW_LOG_FILES`], so it need not be read.
    is_new: bool,
    /// All files are durable, and no segment has been changed so far.
    is_synced: bool,
    replay: Replay,
    /// The changes are temporary, so batches do not have to be copied.
    pub(super) is_temporary: bool,
}

impl Log {
    /// Opens the log in `dir`. Creates an empty log at offset 0 if there is none.
    pub fn open(
        dir: &Path,
        files: Arc<OpenFiles>,
        options: LogOptions,
    ) -> Result<(Self, RecoveryReport), LogError> {
        files.disk().create_dir(dir).map_err(DiskError::during("create", dir))?;
        LogRecovery::new(dir, files, None)?.run(options)
    }

    /// Like [`open`](Self::open), but returns an error if the directory does not exist. A missing
    /// directory means that its disk was removed, and creating an empty log would hide that.
    ///
    /// A log that has used a journal must always be opened with it.
    pub fn open_existing(
        dir: &Path,
        files: Arc<OpenFiles>,
        options: LogOptions,
        journal: Option<JournalLink>,
    ) -> Result<(Self, RecoveryReport), LogError> {
        files.disk().list(dir).map_err(DiskError::during("list", dir))?;
        LogRecovery::new(dir, files, journal)?.run(options)
    }

    /// Opens a log on a temporary layer over its disk. The journal keeps the log's entries.
    pub(crate) fn preview(
        dir: &Path,
        files: Arc<OpenFiles>,
        journal: Option<JournalLink>,
    ) -> Result<(Self, RecoveryReport), LogError> {
        LogRecovery::new(dir, files, journal)?.recover_all(LogOptions::default())
    }
}

impl LogRecovery {
    fn run(self, options: LogOptions) -> Result<(Log, RecoveryReport), LogError> {
        let files = Arc::clone(&self.files);
        let dir = Arc::clone(&self.dir);
        let release = |(log, _): &(Log, _)| log.journal_link().into_iter().for_each(JournalLink::release);
        self.recover_all(options).inspect(release).inspect_err(|error| {
            if let LogError::Disk(error) = error {
                mark_fenced(&files, &dir, error);
            }
        })
    }

    pub(super) fn new(
        dir: &Path,
        files: Arc<OpenFiles>,
        journal: Option<JournalLink>,
    ) -> Result<Self, DiskError> {
        let checkpoint = CheckpointFile::read(&files, dir)?.unwrap_or_default();
        Ok(Self { checkpoint, ..Self::unread(dir, files, journal) })
    }

    fn unread(dir: &Path, files: Arc<OpenFiles>, journal: Option<JournalLink>) -> Self {
        Self {
            dir: dir.into(),
            checkpoint: Checkpoint::default(),
            files,
            derived: DerivedState::default(),
            segments: Vec::new(),
            snapshots: Vec::new(),
            marks: Vec::new(),
            report: RecoveryReport::default(),
            was_fenced: false,
            has_old_copy: false,
            small_files: Vec::new(),
            has_empty_checkpoint: false,
            is_new: false,
            is_synced: false,
            replay: Replay::new(journal),
            is_temporary: false,
        }
    }

    pub(super) fn recover_all(mut self, options: LogOptions) -> Result<(Log, RecoveryReport), LogError> {
        let mut segment_files = self.find_segments()?;
        self.prepare_replay(&mut segment_files)?;
        self.recover_segments(&segment_files)?;
        self.finish(options)
    }

    fn remove(&self, name: &str) -> Result<(), DiskError> {
        let path = self.dir.join(name);
        self.files.remove(&path).map_err(DiskError::during("remove", &path))
    }

    /// Whether the checkpoint was lost, so that the state at the start of the scan is a guess.
    fn lacks_checkpoint(&self) -> bool {
        self.checkpoint.segments.is_none() && self.checkpoint.inconsistency.is_some()
    }

    /// Stores the checkpoint before the recovery is complete.
    fn store_checkpoint(&mut self) -> Result<(), DiskError> {
        if self.checkpoint.state == State::Clean {
            self.checkpoint.state = State::Open;
        }
        (self.report.clean, self.is_synced) = (false, false);
        self.checkpoint.store(&self.files, &self.dir)
    }

    /// Stores the first inconsistency at once, because the next steps can destroy its evidence.
    fn note(&mut self, found: Option<Inconsistency>) -> Result<(), DiskError> {
        let Some(found) = found.filter(|_| self.checkpoint.inconsistency.is_none()) else { return Ok(()) };
        self.checkpoint.inconsistency = Some(found.to_string().into());
        self.store_checkpoint()
    }

    fn recover_segments(&mut self, segment_files: &BTreeMap<Offset, Sizes>) -> Result<(), LogError> {
        let mut bases = segment_files.iter().peekable();
        // Offset where the next segment should begin.
        let mut expected = self.checkpoint.log_start;
        if segment_files.is_empty() {
            self.report_gap(expected..self.checkpoint.recovery_point);
        }
        while let Some((base, sizes)) = bases.next() {
            self.report_gap(expected..*base);
            let next = bases.peek().map(|(base, _)| **base);
            let segment = Segment::empty(Arc::clone(&self.dir), *base);
            let log_bytes = sizes.log.unwrap_or_default();
            let ends_before = next.is_some_and(|next| next <= self.checkpoint.recovery_point);
            if ends_before || (next.is_none() && self.checkpoint.state == State::Clean) {
                let indexed = segment.clone().load_from_index(&self.files, log_bytes, sizes.frames);
                match indexed {
                    Ok(segment)
                        if next.map_or(segment.end == self.checkpoint.recovery_point, |next| {
                            segment.end <= next
                        }) && consistency::is_as_listed(&self.checkpoint, &segment) =>
                    {
                        expected = expected.max(segment.end);
                        self.segments.push(segment);
                        continue;
                    }
                    Err(IndexError::Disk(error)) => return Err(error.into()),
                    Ok(_) | Err(IndexError::Damaged(_)) => self.report.clean = false,
                }
            }
            self.report.clean = false;
            // Without a checkpoint, any batch may have been durable.
            let was_durable = ends_before
                || self.lacks_checkpoint()
                || next.is_some_and(|next| {
                    self.was_checkpointed_before(next) || next <= self.replay.durable_end()
                })
                || self.any_synced(bases.clone())?;
            if !self.recover(segment, *sizes, next, was_durable)? {
                return self.remove_segments(bases.map(|(base, sizes)| (*base, *sizes)));
            }
            expected = expected.max(self.segments.last().map_or(expected, |segment| segment.end));
        }
        Ok(())
    }

    /// Adds offsets without a file to the missing ranges.
    fn report_gap(&mut self, gap: Range<Offset>) {
        let lost = uncovered(&self.checkpoint.missing, gap);
        if lost.is_empty() {
            return;
        }
        self.report.clean = false;
        self.report_missing(lost, |lost| Damage {
            segment: lost.start,
            range: lost.clone(),
            reason: "its file is missing".to_owned(),
        });
    }

    /// Reports damage and adds it to the next checkpoint. If some of the lost batches were never
    /// applied to the derived state, saves the state before them.
    fn report_missing(&mut self, lost: Vec<Range<Offset>>, damage: impl Fn(&Range<Offset>) -> Damage) {
        let from = self.checkpoint.recovery_point;
        let derived = self.checkpoint.derived().unwrap_or_default();
        let unapplied = UnappliedLoss { from, derived };
        if unapplied.affects(&lost) {
            self.checkpoint.unapplied.get_or_insert_with(|| Box::new(unapplied));
        }
        self.report.damage.extend(lost.iter().map(damage));
        self.checkpoint.missing = add_ranges(&self.checkpoint.missing, lost);
    }

    /// Whether the index of any of these segments proves that part of that segment was durable. If
    /// so, all earlier segments were durable too.
    fn any_synced<'a>(
        &self,
        mut segments: impl Iterator<Item = (&'a Offset, &'a Sizes)>,
    ) -> Result<bool, DiskError> {
        segments.try_fold(false, |any, (base, sizes)| {
            let segment = Segment::empty(Arc::clone(&self.dir), *base);
            Ok(any || segment.load_valid_frames(&self.files, sizes.frames)?.synced > 0)
        })
    }

    /// Loads the valid frames of a segment. If they do not describe the listed batches, but the
    /// `.log` file has them, returns a new index instead.
    fn load_index(
        &mut self,
        mut segment: Segment,
        sizes: Sizes,
        next: Option<Offset>,
    ) -> Result<Segment, DiskError> {
        let base = segment.base;
        let point = self.checkpoint.recovery_point;
        let described = segment.clone().load_valid_frames(&self.files, sizes.frames)?;
        if let Some(listed) = self.checkpoint.listed(base)
            && self.truncated_below(&described, point)?.listing() != listed
        {
            let file = segment.open_log(&self.files)?;
            let bytes = sizes.log.unwrap_or(0);
            segment.extend_from_log(file, bytes.min(listed.size.into()), |_, _| Ok(Ok(())))?;
            // An empty file is the same as a missing one.
            if segment.listing() == listed || bytes == 0 {
                self.report.scanned_bytes += u64::from(segment.size);
                self.report.indexes_rebuilt.push(base);
                return Ok(segment);
            }
            self.note(Some(Inconsistency::NotAsListed(base)))?;
        }
        self.note(consistency::judge_frames(&self.checkpoint, &described, next))?;
        let link = self.check_frames_owner(&described)?;
        if base >= point && base > Offset(0) {
            self.note(consistency::judge_link(link, self.derived.epochs.latest(), base))?;
        }
        Ok(described)
    }

    /// Validates the batches of a segment after the recovery point, or all batches if its index is
    /// damaged. Returns `false` if the segment has a torn tail, which makes later segments
    /// obsolete.
    ///
    /// `next` is the base offset of the next segment. `was_durable` rules out a torn tail.
    fn recover(
        &mut self,
        segment: Segment,
        sizes: Sizes,
        next: Option<Offset>,
        was_durable: bool,
    ) -> Result<bool, LogError> {
        let log_bytes = sizes.log.unwrap_or_default();
        let recovery_point = self.checkpoint.recovery_point;
        let described = self.load_index(segment, sizes, next)?;
        let indexed = self.truncated_below(&described, next.unwrap_or(described.end))?;
        let trusted = self.truncated_below(&indexed, recovery_point)?;
        let durable_bytes = described.synced.max(trusted.size);
        let mut segment = if u64::from(trusted.size) <= log_bytes {
            trusted
        } else {
            Segment::empty(Arc::clone(&self.dir), indexed.base)
        };
        self.restore_snapshot(segment.base)?;
        if segment.base >= recovery_point {
            segment.link = EpochLink::after(self.derived.epochs.latest());
            segment.owner = self.owner_tag();
        }
        if segment.end < recovery_point.min(next.unwrap_or(recovery_point)) {
            self.report.indexes_rebuilt.push(segment.base);
            self.report.indexes_rebuilt.dedup();
        }
        let (end, log_bytes) = self.scan_and_replay(&mut segment, &indexed, log_bytes, next)?;
        let short = segment.size < durable_bytes
            || segment.end < self.replay.durable_end_of(segment.base)
            || (next.is_none() && segment.end < recovery_point);
        // The file may end exactly at a batch boundary although the next segment exists.
        let noted_end =
            self.checkpoint.missing.last().map_or(segment.end, |missing| missing.end.max(segment.end));
        let gap = next.is_some_and(|next| noted_end < next);
        // The segment with the recovery point may be lost.
        let was_durable = was_durable || segment.end < recovery_point;
        let (torn, rot) = match end {
            ScanEnd::Done if !short => (gap && !was_durable, None),
            ScanEnd::Invalid(_) if !short && !was_durable => (true, None),
            ScanEnd::Invalid(reason) => (false, Some(reason)),
            ScanEnd::Done => (false, Some(format!("the file ends at position {}", segment.size))),
        };
        self.is_synced &= !torn && rot.is_none() && next.is_none();
        match rot {
            Some(reason) => segment = self.salvage(&segment, &indexed, log_bytes, next, reason)?,
            None => segment.adopt_stored_frames(&indexed),
        }
        if self.is_intact(&segment, sizes) {
            (segment.synced, self.report.intact) = (segment.size, true);
            self.segments.push(segment);
            return Ok(true);
        }
        if torn {
            self.truncate_tail(&segment, log_bytes)?;
        }
        if self.was_fenced && !self.is_temporary {
            salvage::rewrite(&self.files, &segment)?;
            segment.load_all_frames(&self.files)?;
        }
        segment.replace_frames(&self.files)?;
        // The whole segment is synced at the end of the recovery.
        segment.synced = 0;
        let end = segment.end;
        self.segments.push(segment);
        // Offsets are never reused, not even those of lost records.
        let lost_end = self.checkpoint.missing.last().map_or(end, |missing| missing.end);
        if next.is_none() && lost_end > end {
            self.begin_segment(lost_end)?;
        }
        Ok(!torn)
    }

    /// Writes the snapshot of a segment that a crash before the next checkpoint may have prevented.
    fn restore_snapshot(&mut self, base: Offset) -> Result<(), DiskError> {
        let recovery_point = self.checkpoint.recovery_point;
        let is_stored = self.is_synced && base == recovery_point && self.snapshots.contains(&base);
        if base >= recovery_point && base > Offset(0) && !is_stored {
            let path = self.dir.join(file_name(base, "snapshot"));
            write_snapshot(&self.files, &path, &encode_derived(&self.derived))?;
            self.snapshots.push(base);
        }
        Ok(())
    }

    /// Returns the segment with only the batches that end below `offset`. Returns an empty segment
    /// if its index is damaged.
    fn truncated_below(&self, segment: &Segment, offset: Offset) -> Result<Segment, DiskError> {
        match segment.truncated_below(&self.files, offset) {
            Ok(truncated) => Ok(truncated),
            Err(IndexError::Disk(error)) => Err(error),
            Err(IndexError::Damaged(_)) => Ok(Segment::empty(Arc::clone(&self.dir), segment.base)),
        }
    }

    /// Scans a segment, and restores the batches that the journal has. Also returns the new size of
    /// the file.
    fn scan_and_replay(
        &mut self,
        segment: &mut Segment,
        indexed: &Segment,
        log_bytes: u64,
        next: Option<Offset>,
    ) -> Result<(ScanEnd, u64), LogError> {
        let mut all = ScanRange { bytes: log_bytes, until: None, is_verified: false };
        self.replay.after_damage.clear();
        for copy in self.replay.take_copies(segment.base) {
            let start = copy.offsets.start;
            if segment.end < start && self.replay.after_damage.is_empty() {
                self.scan(segment, indexed, ScanRange { until: Some(start), ..all }, next)?;
            }
            if segment.end < start {
                self.replay.after_damage.push(copy);
                continue;
            }
            if segment.end == start && start >= self.checkpoint.recovery_point {
                self.note(consistency::judge_link(copy.link, self.derived.epochs.latest(), segment.base))?;
            }
            let (bytes, was_written) = copy.write_after(&self.files, segment)?;
            if was_written {
                self.report.replayed_bytes += bytes - u64::from(segment.size);
                self.replay.needs_sync = true;
            }
            all.bytes = all.bytes.max(bytes);
            self.scan(segment, indexed, ScanRange { bytes, until: None, is_verified: true }, next)?;
        }
        Ok((self.scan(segment, indexed, all, next)?, all.bytes))
    }

    /// Validates the batches after those that `segment` already contains.
    fn scan(
        &mut self,
        segment: &mut Segment,
        indexed: &Segment,
        range: ScanRange,
        next: Option<Offset>,
    ) -> Result<ScanEnd, LogError> {
        let from = segment.size;
        if self.is_synced && range.bytes == u64::from(from) {
            return Ok(ScanEnd::Done);
        }
        let files = Arc::clone(&self.files);
        let end = segment.extend_from_log(segment.open_log(&files)?, range.bytes, |segment, batch| {
            if range.until.is_some_and(|until| segment.end >= until) {
                return Ok(Err("the journal has the next batch".to_owned()));
            }
            let applied = match (segment.check_header(&files, indexed, batch)?, BatchSummary::of(batch)) {
                (Ok(()), Ok(applied)) => applied,
                (Err(reason), _) => {
                    self.note(range.is_verified.then_some(Inconsistency::OtherHistory(segment.base)))?;
                    return Ok(Err(reason));
                }
                (Ok(()), Err(error)) => return Ok(Err(error.to_string())),
            };
            let header = &applied.header;
            let lacks_proof =
                segment.frame_count() >= indexed.frame_count() && !self.is_predictable(segment, header)?;
            self.replay.needs_sync |= lacks_proof && range.is_verified;
            if lacks_proof && !range.is_verified {
                return Ok(Err(format!(
                    "the offset or epoch of the batch after offset {} cannot be verified",
                    segment.end
                )));
            }
            if let Some(next) = next.filter(|next| header.next_offset() > *next) {
                self.note(Some(Inconsistency::Overlap(segment.base)))?;
                return Ok(Err(format!(
                    "the batch at offset {} extends into the next segment, which begins at {next}",
                    header.base_offset
                )));
            }
            if header.base_offset >= self.checkpoint.recovery_point {
                self.derived.apply(&applied);
            }
            Ok(Ok(()))
        })?;
        self.report.scanned_bytes += u64::from(segment.size - from);
        Ok(end)
    }

    /// Whether the next batch of `segment` is valid without a frame. Kafka's CRC covers neither the
    /// offset nor the epoch. If they were not predictable, the flush would have synced the frame.
    fn is_predictable(&mut self, segment: &Segment, header: &BatchHeader) -> Result<bool, DiskError> {
        let offset = header.base_offset;
        let point = self.checkpoint.recovery_point;
        if offset != segment.end || offset < point || self.lacks_checkpoint() {
            return Ok(offset == segment.end);
        }
        // Format 1 did not sync these frames. Its checkpoint can be empty in the first segment.
        if consistency::is_compacted(header) && self.checkpoint.segments.is_some() && segment.base > Offset(0)
        {
            return Ok(false);
        }
        let latest = self.derived.epochs.predict(offset);
        let epoch = Some(header.leader_epoch);
        // The epoch may have begun in a lost batch.
        let follows_loss =
            offset > point && self.checkpoint.missing.iter().any(|missing| missing.end == offset);
        if follows_loss && latest < epoch {
            self.note(Some(Inconsistency::OtherHistory(segment.base)))?;
            return Ok(true);
        }
        Ok(latest == epoch)
    }

    fn begin_segment(&mut self, base: Offset) -> Result<(), LogError> {
        let segment = Segment::empty(Arc::clone(&self.dir), base);
        let path = segment.log_path();
        self.files.create(&path).map_err(DiskError::during("create", &path))?;
        self.segments.push(segment);
        Ok(())
    }

    fn truncate_tail(&mut self, segment: &Segment, log_bytes: u64) -> Result<(), LogError> {
        self.report.cut_bytes += log_bytes - u64::from(segment.size);
        let path = segment.log_path();
        segment
            .open_log(&self.files)?
            .truncate(u64::from(segment.size))
            .map_err(DiskError::during("truncate", &path))?;
        Ok(())
    }

    /// Removes segments after a torn tail, which were never durable.
    fn remove_segments(&mut self, gone: impl Iterator<Item = (Offset, Sizes)>) -> Result<(), LogError> {
        for (base, sizes) in gone {
            self.report.cut_bytes += sizes.log.unwrap_or_default();
            Segment::empty(Arc::clone(&self.dir), base).remove_files(&self.files)?;
        }
        Ok(())
    }

    /// Copies the valid batches of a damaged segment. The missing offsets are stored before any
    /// file is replaced.
    fn salvage(
        &mut self,
        good: &Segment,
        indexed: &Segment,
        log_bytes: u64,
        next: Option<Offset>,
        reason: String,
    ) -> Result<Segment, LogError> {
        let end = indexed.end.max(self.checkpoint.recovery_point).max(self.replay.durable_end());
        let end = next.unwrap_or(end);
        let saved = salvage::copy_valid(
            &self.files,
            good,
            indexed,
            log_bytes,
            &self.replay.after_damage,
            self.checkpoint.recovery_point..end,
        )?;
        let end = end.max(saved.segment.end);
        let mut ranges = saved.missing;
        // Offsets at the end of the segment may be absent because of either compaction or damage.
        // Report them as missing to be safe.
        push_range(&mut ranges, saved.segment.end.max(good.end)..end);
        let damage = |range: &Range<Offset>| Damage {
            segment: good.base,
            range: range.clone(),
            reason: reason.clone(),
        };
        if ranges.is_empty() {
            // No records are lost, but report the reason why the file is renamed.
            self.report.damage.push(damage(&(end..end)));
        }
        self.report_missing(ranges, damage);
        for batch in &saved.applied {
            if batch.header.base_offset >= self.checkpoint.recovery_point {
                if batch.header.base_offset >= saved.framed_end
                    && self.checkpoint.missing.iter().any(|it| it.end == batch.header.base_offset)
                {
                    self.note(consistency::judge_after_loss(
                        &batch.header,
                        self.derived.epochs.latest(),
                        good.base,
                    ))?;
                }
                self.derived.apply(batch);
            }
        }
        let swap = FileSwap { old: vec![good.base], new: vec![good.base], keep_damaged: true };
        self.files.disk().sync_dir(&self.dir).map_err(DiskError::during("sync", &self.dir))?;
        self.checkpoint.begin_swap(&swap, [saved.listed]);
        self.store_checkpoint()?;
        swap.finish(&self.files, &self.dir)?;
        self.checkpoint.swap = None;
        self.store_checkpoint()?;
        Ok(saved.segment)
    }

    /// Removes snapshots above the end of the log. They must not be used for a later segment with
    /// the same base offset.
    fn remove_snapshots_above(&mut self, end: Offset) -> Result<(), DiskError> {
        self.snapshots.sort();
        self.snapshots.dedup();
        for base in self.snapshots.extract_if(.., |base| *base > end).collect::<Vec<_>>() {
            self.remove(&file_name(base, "snapshot"))?;
        }
        Ok(())
    }

    /// Makes sure that the last segment reaches the log start.
    fn ensure_active_segment(&mut self, start: Offset) -> Result<(), LogError> {
        if self.segments.is_empty() {
            self.begin_segment(start.max(self.checkpoint.recovery_point))?;
            self.report.clean = false;
        }
        if self.segments.last().is_some_and(|segment| segment.end < start) {
            // All remaining records were deleted.
            let gone = std::mem::take(&mut self.segments);
            self.remove_segments(gone.iter().map(|segment| (segment.base, Sizes::default())))?;
            self.begin_segment(start)?;
        }
        Ok(())
    }

    fn finish(mut self, options: LogOptions) -> Result<(Log, RecoveryReport), LogError> {
        let start = self.checkpoint.log_start;
        self.ensure_active_segment(start)?;
        let end = self.segments.last().map_or(start, |segment| segment.end);
        let last = self.report.damage.last().map_or(end, |damage| damage.segment);
        self.note(consistency::judge_end(&self.checkpoint, end, last))?;
        self.remove_snapshots_above(end)?;
        let active = self.segments.last();
        let since = active.map(|segment| segment.first_timestamp_ms(&self.files)).transpose()?.flatten();
        let missing = self.checkpoint.missing.clone();
        self.derived.advance_start(start.min(end));
        if self.checkpoint.cleaned.is_some() || self.checkpoint.inconsistency.is_some() {
            forget_transactions_without_marker(&self.files, &self.segments, &missing, &mut self.derived)?;
        }
        let incarnation = self.replay.next_incarnation(self.checkpoint.incarnation, end);
        self.report.clean &= incarnation == self.checkpoint.incarnation;
        let checkpoint =
            CheckpointFile::new(Arc::clone(&self.files), &self.dir, std::mem::take(&mut self.checkpoint));
        if !self.report.clean && !self.report.intact {
            make_durable(&self.files, &self.dir, &mut self.segments)?;
            if self.was_fenced {
                self.remove(FENCED_NAME)?;
            }
            let derived = encode_derived_with_idle_times(&self.derived);
            checkpoint.write(|next| {
                (next.state, next.incarnation) = (State::Open, incarnation);
                next.cleaned = next.cleaned.map(|cleaned| cleaned.truncated(end));
                next.end_at(end, &self.segments, derived);
            })?;
            self.small_files.iter().try_for_each(|name| self.remove(name))?;
        }
        Ok(self.into_log(options, checkpoint, start..end, since))
    }

    fn into_log(
        mut self,
        options: LogOptions,
        checkpoint: CheckpointFile,
        offsets: Range<Offset>,
        since: Option<i64>,
    ) -> (Log, RecoveryReport) {
        let Range { start, end } = offsets;
        let stored = checkpoint.current();
        self.segments.shrink_to_fit();
        let context = Arc::new(JobContext {
            files: Arc::clone(&self.files),
            dir: Arc::clone(&self.dir),
            fence: OnceLock::new(),
            checkpoint,
            pending: PendingSwap::default(),
            deferred: DeferredSyncs::default(),
            writes: Arc::default(),
        });
        let log = Log {
            dir: self.dir,
            positions: Positions::synced(start, end),
            truncating_to: None,
            tail: Tail::new(end, options.tail_bytes),
            options,
            segments: self.segments,
            derived: self.derived,
            guards: TransactionGuards::default(),
            restored_in: None,
            active_since_ms: since,
            missing: stored.missing.clone(),
            unapplied: stored.unapplied.clone(),
            inconsistency: stored.inconsistency.clone(),
            has_old_copy: self.has_old_copy,
            loss_accepted: false,
            flush: FlushState::default(),
            journal: self.replay.into_use(&context),
            recovery: RecoveryState::behind_by(if self.report.intact {
                self.report.scanned_bytes
            } else {
                0
            }),
            snapshots: Snapshots::stored(self.snapshots),
            marks: self.marks,
            compaction: CompactionState::new(stored.cleaned, end),
            swap: None,
            idle: (end, None),
            ages: SegmentAges::default(),
            stored_batch: std::sync::Weak::new(),
            producers_expired_ms: None,
            deleted: DeletedFiles::default(),
            clean: self.report.clean,
            is_new: self.has_empty_checkpoint && self.report.intact,
            files: self.files,
            context,
        };
        (log, self.report)
    }
}

/// Syncs the data that survived the crash, because it may exist only in the page cache.
fn make_durable(files: &OpenFiles, dir: &Path, segments: &mut [Segment]) -> Result<(), DiskError> {
    for segment in segments.iter_mut().filter(|segment| segment.synced < segment.size || segment.is_empty()) {
        segment.sync_log(files)?;
        segment.sync_frames(files)?;
        segment.synced = segment.size;
    }
    files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))
}

//! Compacts a log. [`crate::compact`] decides which records remain.
//!
//! The owner plans a compaction, runs it step by step without access to the log, and installs the
//! result of each step, which is one group of segments.
//!
//! **Crash safety.** The new segments of a group replace the old ones atomically (see `file_swap`).
//! The groups are replaced in order from the start of the log, so a tombstone is never removed
//! before the records that it deletes. At the end, the checkpoint gets the offset. If that is
//! lost, the next compaction merely processes more records.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Weak},
};

use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchError, BatchHeader, ProducerId, encode_placeholder};

use super::{
    Log, SwapJob,
    segment_swap::{CompactionProgress, SegmentSwap},
    state::JobContext,
};
use crate::{
    compact::{CleanError, CleanedBatch, Cleaner, OffsetMap, TransactionCleaner, lacks_memory, stream},
    derived::{AbortedTransaction, BatchSummary, DerivedState, LastProducerBatch},
    error::{DiskError, IndexError, LogError},
    open_files::OpenFiles,
    segment::{Segment, SegmentWriter},
};

/// Number of bytes to read at a time.
const READ_BYTES: usize = 1 << 20;

/// The compaction settings of a topic. Settings with a Kafka name behave like Kafka's.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CompactionOptions {
    /// How long tombstones remain after the first compaction that processes them, in ms
    /// (`delete.retention.ms`).
    pub delete_retention_ms: i64,
    /// Minimum age of a record before it can be compacted, in ms (`min.compaction.lag.ms`).
    pub min_lag_ms: i64,
    /// Maximum time in ms that a record remains uncompacted, regardless of the dirty ratio
    /// (`max.compaction.lag.ms`). The active segment is never compacted, so `segment_ms` should not
    /// exceed this value.
    pub max_lag_ms: i64,
    /// Minimum fraction of the log, from 0 to 1, that must be uncompacted to trigger a compaction
    /// (`min.cleanable.dirty.ratio`).
    pub min_dirty_ratio: f64,
    /// Memory for the key-to-offset map, in bytes (`log.cleaner.dedupe.buffer.size`). Each key
    /// takes about 27 bytes.
    pub buffer_bytes: usize,
}

impl Default for CompactionOptions {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        Self {
            delete_retention_ms: 24 * 3_600_000,
            min_lag_ms: 0,
            max_lag_ms: i64::MAX,
            min_dirty_ratio: 0.5,
            buffer_bytes: 128 << 20,
        }
    }
}

/// How far the log was compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CleanedOffsets {
    /// All records below this offset were compacted.
    pub(crate) until: Offset,
    /// The highest value of `until` so far. Only a truncation lowers it.
    pub(crate) highest: Offset,
    /// The leftovers below `until`.
    pub(crate) leftovers: Leftovers,
}

/// The tombstones, markers and empty batches that a compaction had to keep.
///
/// They count as uncompacted once they have expired. Otherwise, a log that consists of them would
/// wait longer for each compaction, and grow forever.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Leftovers {
    pub(crate) bytes: u64,
    /// The time from which a compaction can remove them, in Unix ms.
    pub(crate) expire_ms: i64,
}

impl Leftovers {
    fn expired_bytes(self, now_ms: Option<i64>) -> u64 {
        if now_ms >= Some(self.expire_ms) { self.bytes } else { 0 }
    }
}

impl CleanedOffsets {
    pub(super) fn moved_to(self, until: Offset, leftovers: Leftovers) -> Self {
        Self { until, highest: self.highest.max(until), leftovers }
    }

    pub(crate) fn truncated(self, end: Offset) -> Self {
        Self { until: self.until.min(end), highest: self.highest.min(end), ..self }
    }
}

/// The progress of compaction.
#[derive(Debug, Default)]
pub(super) struct CompactionState {
    pub(super) cleaned: CleanedOffsets,
    /// Whether the log has ever been compacted.
    pub(super) was_ever_compacted: bool,
    /// The number of truncations so far. Steps of a job planned before the latest truncation are
    /// not installed.
    pub(super) truncations: u64,
    /// Identifies the running job.
    running: Weak<()>,
}

/// A planned compaction. It needs no access to the log. Drop it to cancel the compaction.
#[derive(Debug)]
pub struct CompactionJob {
    context: Arc<JobContext>,
    settings: CompactionOptions,
    now_ms: Option<i64>,
    /// Maximum size of a new segment.
    segment_bytes: u32,
    /// The disk space that one step may take.
    output_bytes_max: u64,
    truncations: u64,
    /// All segments that may be compacted, beginning at the start of the log.
    segments: Vec<Segment>,
    first_dirty: Offset,
    /// The size of the expired [`Leftovers`] below `first_dirty`.
    expired_bytes: u64,
    /// The offset up to which all replicas are compacted.
    compacted_everywhere: Offset,
    /// Each producer's last batch as of the recovery point. Later batches may not survive a crash.
    producers: BTreeMap<ProducerId, LastProducerBatch>,
    aborted: Vec<AbortedTransaction>,
    /// Set after the first pass.
    cleaner: Option<Cleaner>,
    /// Number of segments that the second pass has processed.
    processed: usize,
    done: bool,
    _running: Arc<()>,
}

/// The result of one step of a [`CompactionJob`], for [`Log::start_swap`].
#[derive(Debug)]
#[must_use = "pass it to `Log::start_swap`"]
pub struct CompactionStep {
    /// The number of truncations when the job was planned. `None` if the step is cancelled.
    truncations: Option<u64>,
    /// The old segments and the one that replaces them.
    swap: Option<(Vec<Segment>, Segment)>,
    /// Markers of aborted transactions that have no batches left.
    unneeded_markers: Vec<Offset>,
    /// Set in the last step: everything below this offset was compacted.
    cleaned: Option<(Offset, Leftovers)>,
    /// Size of the batches that were read.
    pub read_bytes: u64,
    /// Size of the batches that were kept.
    pub kept_bytes: u64,
}

impl CompactionStep {
    /// Makes the step obsolete. [`Log::start_swap`] then queues the removal of its files.
    pub fn cancel(&mut self) {
        self.truncations = None;
    }
}

impl CompactionJob {
    /// Returns the job if the dirty ratio or the maximum lag requires it. Reads indexes.
    pub fn if_due(self) -> Result<Option<Self>, LogError> {
        if dirty_ratio(&self.segments, self.first_dirty, self.expired_bytes)
            >= Some(self.settings.min_dirty_ratio)
        {
            return Ok(Some(self));
        }
        let Some(now_ms) = self.now_ms else { return Ok(None) };
        for segment in self.segments.iter().filter(|segment| segment.end > self.first_dirty) {
            let since_ms = segment.first_timestamp_ms(&self.context.files)?;
            if since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) > self.settings.max_lag_ms) {
                return Ok(Some(self));
            }
        }
        Ok(None)
    }

    /// Returns the offset from which the job changes no record.
    pub fn end(&self) -> Offset {
        self.segments.last().map_or(self.first_dirty, |segment| segment.end)
    }

    /// Keeps the tombstones and markers that other replicas may still need. `compacted_until` is
    /// the lowest [`Log::compacted_for_replicas`] among them. Call this before the first step.
    pub fn keep_for_replicas(&mut self, compacted_until: Offset) {
        // A batch that was copied from another log can have a delete horizon before its first
        // compaction here.
        self.compacted_everywhere = compacted_until.min(self.first_dirty);
    }

    /// Makes the next steps fail before their new segment exceeds `bytes_max`.
    pub fn limit_output(&mut self, bytes_max: u64) {
        self.output_bytes_max = bytes_max;
    }

    /// Performs the next step. Returns `None` after the last one. An error ends the job and does
    /// not affect the log. Pass damage to [`Log::confirm_damage`], which also rebuilds damaged
    /// indexes.
    pub fn next_step(&mut self) -> Option<Result<CompactionStep, LogError>> {
        if std::mem::replace(&mut self.done, true) {
            return None;
        }
        let step = self.step();
        self.done = step.as_ref().map_or(true, |step| step.cleaned.is_some());
        Some(step)
    }

    fn step(&mut self) -> Result<CompactionStep, LogError> {
        self.context.check()?;
        // The removal of an obsolete step's files must not hit the new ones.
        self.context.write_queued()?;
        let mut cleaner = match self.cleaner.take() {
            Some(cleaner) => cleaner,
            None => self.collect_keys()?,
        };
        let end = cleaner.map.end();
        let group = self.next_group(end);
        let mut step = CompactionStep {
            truncations: Some(self.truncations),
            swap: None,
            unneeded_markers: Vec::new(),
            cleaned: None,
            read_bytes: group.iter().map(|segment| u64::from(segment.size)).sum(),
            kept_bytes: 0,
        };
        if group.is_empty() {
            let expire_ms = self.now_ms.unwrap_or(0).saturating_add(self.settings.delete_retention_ms);
            step.cleaned = Some((end, Leftovers { bytes: cleaner.leftover_bytes, expire_ms }));
            return Ok(step);
        }
        self.processed += group.len();
        let (new, changed) = self.clean_group(&mut cleaner, &group).inspect_err(|_| {
            // Partial files would keep a full disk full. If this fails, the next attempt retries.
            let _ = group.first().map(|first| first.remove_new(&self.context.files));
        })?;
        step.kept_bytes = u64::from(new.size);
        step.unneeded_markers = cleaner.transactions.take_unneeded_markers();
        if changed {
            step.swap = Some((group, new));
        } else {
            new.remove_new(&self.context.files)?;
        }
        self.cleaner = Some(cleaner);
        Ok(step)
    }

    /// Performs the first pass: adds the last offset of each key to the map, until the map is full.
    fn collect_keys(&self) -> Result<Cleaner, LogError> {
        let offsets = usize::try_from(self.end() - self.first_dirty).unwrap_or(usize::MAX);
        let mut map = OffsetMap::new(self.settings.buffer_bytes, offsets, self.first_dirty);
        let mut transactions = TransactionCleaner::new(self.aborted_since(self.first_dirty));
        'segments: for segment in self.segments.iter().filter(|segment| segment.end > self.first_dirty) {
            let mut next = self.first_dirty.max(segment.base);
            while let Some((bytes, end)) = self.read(segment, next)? {
                for batch in Batch::all(&bytes) {
                    let batch = batch.map_err(|error| segment.unreadable(&error))?;
                    if !add_keys(&mut map, &mut transactions, &batch)
                        .map_err(|error| paused(segment, &error))?
                    {
                        break 'segments;
                    }
                }
                next = end;
            }
            map.set_end(segment.end);
        }
        // Any record below `first_dirty` may have replaced the records of a transaction here. A
        // replica that is not compacted as far may still have them.
        let may_remove_markers = self.compacted_everywhere >= self.first_dirty;
        Ok(Cleaner {
            keep_tombstones_from: self.compacted_everywhere,
            keep_markers_from: if may_remove_markers { self.compacted_everywhere } else { Offset(0) },
            leader_epoch: LeaderEpoch::default(),
            leftover_bytes: 0,
            map,
            transactions: TransactionCleaner::new(self.aborted.clone()),
            producers: self.producers.clone(),
            now_ms: self.now_ms,
            delete_retention_ms: self.settings.delete_retention_ms,
        })
    }

    fn aborted_since(&self, from: Offset) -> Vec<AbortedTransaction> {
        self.aborted.iter().filter(|aborted| aborted.last >= from).copied().collect()
    }

    /// Returns consecutive segments that fit into one, so that small segments are merged.
    fn next_group(&self, end: Offset) -> Vec<Segment> {
        let left = self.segments.iter().skip(self.processed).take_while(|segment| segment.base < end);
        let mut group = Vec::new();
        let mut bytes = 0_u64;
        for segment in left {
            let base = group.first().map_or(segment.base, |first: &Segment| first.base);
            bytes += u64::from(segment.size);
            let fits = bytes <= u64::from(self.segment_bytes).min(self.output_bytes_max)
                && i32::try_from(segment.end - base).is_ok();
            if !fits && !group.is_empty() {
                break;
            }
            group.push(segment.clone());
        }
        group
    }

    /// Performs the second pass for a group: writes the remaining batches. Also returns whether
    /// anything has changed.
    fn clean_group(&self, cleaner: &mut Cleaner, group: &[Segment]) -> Result<(Segment, bool), LogError> {
        let base = group.first().map_or(Offset(0), |segment| segment.base);
        let files = &self.context.files;
        let mut writer = SegmentWriter::create(files, Arc::clone(&self.context.dir), base)?;
        (writer.bytes_max, writer.is_compaction) = (self.output_bytes_max, true);
        let mut changed = group.len() > 1;
        let mut last_gone: Option<BatchHeader> = None;
        for segment in group {
            let mut next = segment.base;
            while let Some((bytes, end)) = self.read(segment, next)? {
                for batch in Batch::all(&bytes) {
                    let batch = batch.map_err(|error| segment.unreadable(&error))?;
                    changed |= last_gone.take().is_some();
                    let cleaned = cleaner.clean(&batch).map_err(|error| match error {
                        CleanError::Read(error) => paused(segment, &error),
                        CleanError::Build(error) => segment.unreadable(&error).into(),
                    });
                    match cleaned? {
                        CleanedBatch::Unchanged => writer.push(&batch)?,
                        CleanedBatch::Replaced(bytes) => {
                            changed = true;
                            push(&mut writer, segment, &bytes)?;
                        }
                        CleanedBatch::Removed => last_gone = Some(*batch.header()),
                    }
                }
                next = end;
            }
        }
        if let (Some(segment), Some(last)) = (group.last(), last_gone) {
            let bytes = encode_placeholder(&last).map_err(|error| segment.unreadable(&error))?;
            // An earlier compaction may already have replaced it.
            changed |= BatchHeader::parse(&bytes).as_ref() != Ok(&last);
            push(&mut writer, segment, &bytes)?;
        }
        let new = writer.finish()?;
        let dir = &self.context.dir;
        files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir))?;
        Ok((new, changed))
    }

    /// Reads and validates the batches starting at `from`. Also returns their end offset.
    fn read(&self, segment: &Segment, from: Offset) -> Result<Option<(Vec<u8>, Offset)>, LogError> {
        let files = &self.context.files;
        let located = segment.locate(files, from, segment.end, READ_BYTES);
        match located.map_err(|error| segment.index_damage(error))? {
            Some(located) => Ok(Some((segment.read(files, &located)?, located.end()))),
            None => Ok(None),
        }
    }
}

/// Returns the fraction of the bytes that is not compacted or has expired. `None` if all are
/// compacted, so that an idle log causes no work.
#[allow(clippy::cast_precision_loss, reason = "the ratio does not have to be exact")]
fn dirty_ratio(segments: &[Segment], first_dirty: Offset, expired_bytes: u64) -> Option<f64> {
    let size = |segment: &Segment| u64::from(segment.size);
    let dirty: u64 = segments.iter().filter(|segment| segment.end > first_dirty).map(size).sum();
    let total: u64 = segments.iter().map(size).sum();
    (dirty > 0).then(|| dirty.saturating_add(expired_bytes).min(total) as f64 / total as f64)
}

/// Returns the error for a batch that the broker [lacks the memory](lacks_memory) to compact.
fn paused(segment: &Segment, error: &BatchError) -> LogError {
    let reason = format!("{error}; compaction continues when the broker has a higher memory limit");
    LogError::Format { path: segment.log_path(), reason }
}

/// Adds the keys of a batch to the map, unless its transaction was aborted. Returns `false` if the
/// map is full.
///
/// The keys of a batch are added only if all of them fit. The exception is a first batch with more
/// keys than the whole map can hold: the map then ends within the batch, and the next compaction
/// resumes there. If a batch cannot be read completely, the keys before the error are added, and
/// [`Cleaner::clean`] leaves the batch unchanged.
fn add_keys(
    map: &mut OffsetMap,
    transactions: &mut TransactionCleaner,
    batch: &Batch<'_>,
) -> Result<bool, BatchError> {
    let header = batch.header();
    let is_unneeded = BatchSummary::of(batch).is_ok_and(|applied| transactions.is_unneeded(&applied));
    if !map.is_empty() && !map.has_room(usize::try_from(header.record_count).unwrap_or(usize::MAX)) {
        return Ok(false);
    }
    if !is_unneeded && !header.attributes.is_control() {
        match add_record_keys(map, batch) {
            Ok(Some(full_at)) => {
                map.set_end(full_at);
                return Ok(false);
            }
            Err(error) if lacks_memory(&error) => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    map.set_end(header.next_offset());
    Ok(true)
}

/// Returns the offset of the first record whose key does not fit into the map.
fn add_record_keys(map: &mut OffsetMap, batch: &Batch<'_>) -> Result<Option<Offset>, BatchError> {
    let mut records = stream(batch)?;
    records.skip_to(map.end())?;
    while let Some(record) = records.next() {
        let record = record?;
        if let Some(key) = record.key
            && !map.put(key, record.offset)
        {
            return Ok(Some(record.offset));
        }
    }
    Ok(None)
}

fn push(writer: &mut SegmentWriter, segment: &Segment, bytes: &[u8]) -> Result<(), LogError> {
    let (batch, _) = Batch::split_first(bytes).map_err(|error| segment.unreadable(&error))?;
    Ok(writer.push(&batch)?)
}

impl Log {
    /// Plans a compaction if the settings require one and none is running. Only records that are
    /// durable, replicated and not part of an open transaction are compacted. The active segment is
    /// excluded, and nothing is compacted while offsets are [missing](Log::missing).
    ///
    /// `now_ms` is the wall clock, or `None` if it may be wrong. In that case, tombstones remain,
    /// and nothing is compacted if the topic has a minimum lag.
    pub fn plan_compaction(
        &mut self,
        settings: &CompactionOptions,
        now_ms: impl Into<Option<i64>>,
        high_watermark: Offset,
    ) -> Result<Option<CompactionJob>, LogError> {
        self.finish_swap()?;
        self.propose_compaction(settings, now_ms.into(), high_watermark)?
            .map_or(Ok(None), CompactionJob::if_due)
    }

    /// The part of [`Log::plan_compaction`] without I/O. Call [`CompactionJob::if_due`] next.
    pub fn propose_compaction(
        &mut self,
        settings: &CompactionOptions,
        now_ms: Option<i64>,
        high_watermark: Offset,
    ) -> Result<Option<CompactionJob>, LogError> {
        self.context.check()?;
        if self.swap.is_some() || self.compaction.is_running() || !self.missing.is_empty() {
            return Ok(None);
        }
        let checkpoint = self.context.checkpoint.current();
        if checkpoint.log_start < self.log_start() {
            // A crash could restore records below the log start, and their aborted transactions are
            // no longer known.
            return Ok(None);
        }
        let recovery_point = checkpoint.recovery_point;
        // A transaction counts as ended only if its marker is also durable on this replica.
        let limit = self.last_stable(high_watermark.min(recovery_point));
        let newest_ms = now_ms.map_or(i64::MIN, |now_ms| now_ms.saturating_sub(settings.min_lag_ms));
        let before_active = self.segments.split_last().map_or(&[][..], |(_, before)| before);
        let segments: Vec<Segment> = before_active
            .iter()
            .take_while(|segment| segment.end <= limit)
            .take_while(|segment| settings.min_lag_ms <= 0 || segment.max_timestamp_ms <= newest_ms)
            .cloned()
            .collect();
        let first_dirty =
            self.compacted_until().max(self.segments.first().map_or(Offset(0), |first| first.base));
        let has_max_lag = settings.max_lag_ms < i64::MAX;
        let expired_bytes = self.compaction.cleaned.leftovers.expired_bytes(now_ms);
        if !dirty_ratio(&segments, first_dirty, expired_bytes)
            .is_some_and(|ratio| ratio >= settings.min_dirty_ratio || has_max_lag)
        {
            return Ok(None);
        }
        let running = Arc::new(());
        self.compaction.running = Arc::downgrade(&running);
        Ok(Some(CompactionJob {
            context: Arc::clone(&self.context),
            settings: *settings,
            now_ms,
            segment_bytes: self.options.segment_bytes,
            output_bytes_max: u64::MAX,
            truncations: self.compaction.truncations,
            aborted: self.derived.transactions.aborted(&(Offset(0)..limit)),
            producers: checkpoint.derived().unwrap_or_default().producers.last_batches(),
            segments,
            first_dirty,
            expired_bytes,
            compacted_everywhere: Offset(i64::MAX),
            cleaner: None,
            processed: 0,
            done: false,
            _running: running,
        }))
    }

    /// Creates a job that installs a compaction step. Returns `None` if the log has changed in the
    /// meantime, making the step obsolete.
    pub fn start_swap(&mut self, step: CompactionStep) -> Result<Option<SwapJob>, LogError> {
        let (old, new) = step.swap.map_or((Vec::new(), None), |(old, new)| (old, Some(new)));
        let mut job = None;
        if step.truncations == Some(self.compaction.truncations) {
            let CompactionStep { unneeded_markers, cleaned, .. } = step;
            let step = Some(CompactionProgress { unneeded_markers, cleaned });
            job = self.plan_swap(SegmentSwap { old, new: new.iter().cloned().collect(), step })?;
        }
        if let Some(new) = new.filter(|_| job.is_none()) {
            self.context.check()?;
            self.queue_change(move |context| new.remove_new(&context.files));
        }
        Ok(job)
    }

    /// Installs a step of a compaction immediately. Returns `false` if the step is obsolete.
    pub fn install_compacted(&mut self, step: CompactionStep) -> Result<bool, LogError> {
        let installed = self.start_swap(step)?.is_some();
        self.finish_swap()?;
        self.context.write_queued()?;
        Ok(installed)
    }

    /// Notes that another log has compacted the batches that are appended next, up to `end`.
    pub(super) fn mark_compacted(&mut self, end: Offset) {
        self.compaction.was_ever_compacted = true;
        self.queue_change(|context| {
            context.checkpoint.write(|next| next.cleaned = Some(next.cleaned.unwrap_or_default()))
        });
        // The journal would make the batches durable without the mark.
        self.flush.direct_end = end;
    }

    /// Stores the offset up to which the log was compacted.
    pub(super) fn set_cleaned(&mut self, cleaned: CleanedOffsets) -> Result<(), LogError> {
        self.change_checkpoint(|next| next.cleaned = Some(cleaned))?;
        (self.compaction.cleaned, self.compaction.was_ever_compacted) = (cleaned, true);
        Ok(())
    }

    /// Returns the offset up to which the log was compacted (Kafka's cleaner checkpoint).
    pub fn compacted_until(&self) -> Offset {
        self.compaction.cleaned.until
    }

    /// Returns the highest offset that a compaction has reached. A repair does not lower it.
    pub fn highest_compacted(&self) -> Offset {
        self.compaction.cleaned.highest
    }

    /// Returns the offset below which other replicas may remove tombstones and markers. A damaged
    /// log needs them all, because its repair can restore the records that they apply to.
    pub fn compacted_for_replicas(&self) -> Offset {
        if self.missing.is_empty() { self.compacted_until() } else { Offset(0) }
    }

    /// Whether a compaction has ever processed this log, or batches that it has copied.
    pub fn was_ever_compacted(&self) -> bool {
        self.compaction.was_ever_compacted
    }
}

/// Removes aborted transactions from the derived state if compaction has removed their markers. The
/// stored state may predate that compaction. A consumer that is notified of such a transaction
/// would skip all later records of the producer. Markers in `skipped` are not checked.
pub(super) fn forget_transactions_without_marker(
    files: &OpenFiles,
    segments: &[Segment],
    skipped: &[Range<Offset>],
    derived: &mut DerivedState,
) -> Result<(), LogError> {
    let mut gone = Vec::new();
    for aborted in derived.transactions.aborted(&(Offset(0)..Offset(i64::MAX))) {
        let marker = aborted.last;
        if !skipped.iter().any(|range| range.contains(&marker)) && !has_marker(files, segments, marker)? {
            gone.push(marker);
        }
    }
    derived.transactions.remove_aborted(&gone);
    Ok(())
}

/// Whether there is a control batch with a record at this offset. A damaged batch counts as one.
/// Compaction leaves an empty batch behind if that batch carries the producer's epoch.
fn has_marker(files: &OpenFiles, segments: &[Segment], marker: Offset) -> Result<bool, LogError> {
    let index = segments.partition_point(|segment| segment.base <= marker);
    let Some(segment) = index.checked_sub(1).and_then(|index| segments.get(index)) else { return Ok(false) };
    if marker >= segment.end {
        return Ok(false);
    }
    match segment.find_offset(files, marker).and_then(|index| segment.read_one(files, index)) {
        Ok(Ok(bytes)) => Ok(BatchHeader::parse(&bytes).is_ok_and(|header| {
            header.last_offset() == marker && header.attributes.is_control() && header.record_count > 0
        })),
        Ok(Err(LogError::Damaged(_))) | Err(IndexError::Damaged(_)) => Ok(true),
        Ok(Err(error)) => Err(error),
        Err(IndexError::Disk(error)) => Err(error.into()),
    }
}

impl CompactionState {
    pub(super) fn is_running(&self) -> bool {
        self.running.strong_count() > 0
    }

    /// Creates the state from that in the checkpoint.
    pub(super) fn new(cleaned: Option<CleanedOffsets>, end: Offset) -> Self {
        Self {
            cleaned: cleaned.unwrap_or_default().truncated(end),
            was_ever_compacted: cleaned.is_some(),
            ..Self::default()
        }
    }
}

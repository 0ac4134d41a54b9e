//! The state of a log, and the methods that need no I/O.

use std::{
    ops::Range,
    path::Path,
    sync::{Arc, OnceLock, Weak},
};

use common::{LeaderEpoch, Offset};
use record_batch::ProducerId;

use super::{
    DurableOffset, StoredBatch,
    compaction::CompactionState,
    deferred_syncs::DeferredSyncs,
    deleted_files::DeletedFiles,
    flush::FlushState,
    journal_flush::JournalUse,
    positions::Positions,
    recovery_point::{RecoveryState, Snapshots},
    retention::SegmentAges,
    segment_marks::SegmentMark,
    segment_swap::{PendingSwap, SegmentSwap},
    tail::Tail,
    transaction_guards::TransactionGuards,
    unapplied::UnappliedLoss,
};
use crate::write_queue::WriteQueue;
use crate::{
    checkpoint::{Checkpoint, CheckpointFile},
    derived::{
        AbortedTransaction, AbortedTransactions, DerivedState, EpochEnd, OpenTransaction, ProducerState,
    },
    error::{DiskError, Fence, LogError},
    open_files::OpenFiles,
    options::{FlushPolicy, LogOptions},
    segment::Segment,
};

/// The log of one partition. Its owner makes all changes. Rare states are boxed, because a broker
/// can have very many logs.
#[derive(Debug)]
pub struct Log {
    pub(super) dir: Arc<Path>,
    pub(super) files: Arc<OpenFiles>,
    pub(super) options: LogOptions,
    /// Sorted by base offset. Each segment ends at or before the base offset of the next one. There
    /// is always at least one, and only the last one grows.
    pub(super) segments: Vec<Segment>,
    pub(super) positions: Positions,
    /// The new end of a truncation or reset that has started. It stays set if the change fails.
    pub(super) truncating_to: Option<Offset>,
    /// The state at the end of the log.
    pub(super) derived: DerivedState,
    pub(super) guards: TransactionGuards,
    /// See [`Log::set_restored_in`].
    pub(super) restored_in: Option<LeaderEpoch>,
    /// See [`Log::set_stored_batch`].
    pub(super) stored_batch: Weak<StoredBatch>,
    /// The latest batches.
    pub(super) tail: Tail,
    /// Maximum timestamp of the first batch in the last segment that has a timestamp.
    pub(super) active_since_ms: Option<i64>,
    /// Offsets that were lost to damage, in ascending order.
    pub(super) missing: Vec<Range<Offset>>,
    /// Set if some missing batches were never applied to `derived`.
    pub(super) unapplied: Option<Box<UnappliedLoss>>,
    /// Whether the loss was accepted because no other replica can restore the missing batches.
    pub(super) loss_accepted: bool,
    pub(super) flush: FlushState,
    /// `None` if all flushes sync the log's own files.
    pub(super) journal: Option<JournalUse>,
    pub(super) recovery: RecoveryState,
    pub(super) snapshots: Snapshots,
    pub(super) marks: Vec<SegmentMark>,
    pub(super) compaction: CompactionState,
    /// Segments that are being replaced.
    pub(super) swap: Option<Box<SegmentSwap>>,
    /// The log end offset and when it last changed. The time is `None` once memory has been
    /// released.
    pub(super) idle: (Offset, Option<i64>),
    /// See [`Log::inconsistency`].
    pub(super) inconsistency: Option<Box<str>>,
    pub(super) has_old_copy: bool,
    /// Information about the age of segments.
    pub(super) ages: SegmentAges,
    /// When idle producers were last expired, in ms on the monotonic clock.
    pub(super) producers_expired_ms: Option<i64>,
    /// Files of deleted segments that are kept for a while.
    pub(super) deleted: DeletedFiles,
    /// The clean-shutdown mark is still on disk. Nothing has changed since.
    pub(super) clean: bool,
    /// The checkpoint file was still empty after the log was opened, and no truncation followed.
    pub(super) is_new: bool,
    pub(super) context: Arc<JobContext>,
}

/// The cache would otherwise keep the files of a deleted log open, and so occupy their disk space.
impl Drop for Log {
    fn drop(&mut self) {
        self.context.detach();
        for segment in &self.segments {
            self.files.forget(&segment.log_path());
            self.files.forget(&segment.frames_path());
        }
    }
}

/// Name of the marker file that is created after a failed sync, or after a write that failed for a
/// reason other than lack of space.
pub(super) const FENCED_NAME: &str = "fenced";

/// The part of the log's state that jobs use.
#[derive(Debug)]
pub(crate) struct JobContext {
    pub(super) files: Arc<OpenFiles>,
    pub(super) dir: Arc<Path>,
    pub(super) fence: OnceLock<Fence>,
    pub(super) checkpoint: CheckpointFile,
    pub(super) pending: PendingSwap,
    pub(super) deferred: DeferredSyncs,
    pub(super) writes: Arc<WriteQueue>,
}

/// Creates a file that tells the next open not to trust the page cache, if `error` requires it. The
/// file does not have to be durable, because a restart of the machine empties the cache. If the
/// disk was merely full, the cache is correct, and there would be no space for the copies that the
/// next open makes.
pub(super) fn mark_fenced(files: &OpenFiles, dir: &Path, error: &DiskError) {
    if !error.leaves_cache_in_doubt() {
        return;
    }
    // If this fails too, nothing else can be done.
    let _ = files.disk().create(&dir.join(FENCED_NAME));
}

impl JobContext {
    /// Rejects all changes from now on. The first error is kept as the reason.
    pub(super) fn fence(&self, error: DiskError) -> Fence {
        self.note_error(&error);
        mark_fenced(&self.files, &self.dir, &error);
        self.fence.get_or_init(|| Fence(error)).clone()
    }

    pub(super) fn check(&self) -> Result<(), Fence> {
        self.fence.get().map_or(Ok(()), |fence| Err(fence.clone()))
    }
}

impl Log {
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the log start offset, which is the offset of the first readable record.
    pub fn log_start(&self) -> Offset {
        self.positions.log_start()
    }

    /// Returns the log end offset, which will be assigned to the next record.
    pub fn log_end(&self) -> Offset {
        self.positions.end()
    }

    /// Returns the offset below which all records survive a power cut.
    pub fn durable(&self) -> DurableOffset {
        self.positions.durable()
    }

    /// Returns the offset below which appends may be acknowledged. It depends on the flush policy.
    pub fn acknowledged(&self) -> Offset {
        match self.options.flush {
            FlushPolicy::Ack => self.durable().offset(),
            _ => self.positions.written(),
        }
    }

    /// Returns the offset that this log must still reach after it was fenced and opened again. That
    /// is [`acknowledged`](Self::acknowledged), unless a truncation or reset has failed halfway.
    pub fn required_end(&self) -> Offset {
        let acknowledged = self.acknowledged();
        self.truncating_to.map_or(acknowledged, |end| end.min(acknowledged))
    }

    pub fn options(&self) -> &LogOptions {
        &self.options
    }

    /// Changes the settings for future operations.
    pub fn set_options(&mut self, options: LogOptions) {
        self.tail.set_max(options.tail_bytes);
        self.options = options;
    }

    /// Returns the reason why the log does not accept changes, if it is fenced.
    pub fn fence(&self) -> Option<&Fence> {
        self.context.fence.get()
    }

    /// Returns the size of all segments.
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| u64::from(segment.size)).sum()
    }

    /// Returns the size of the segments that begin at `offset` or later.
    pub fn size_from(&self, offset: Offset) -> u64 {
        let later = self.segments.iter().filter(|segment| segment.base >= offset);
        later.map(|segment| u64::from(segment.size)).sum()
    }

    /// Returns the number of segments, which is at least 1.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the offsets that were lost to damage and must be fetched from another replica.
    pub fn missing(&self) -> &[Range<Offset>] {
        &self.missing
    }

    /// Returns the leader epoch of the last record.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.derived.epochs.latest()
    }

    /// Returns the leader epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.derived.epochs.at(offset)
    }

    /// Returns all leader epochs with their first offsets, in ascending order.
    pub fn epochs(&self) -> &[(LeaderEpoch, Offset)] {
        self.derived.epochs.entries()
    }

    /// Returns the end of `epoch` (OffsetForLeaderEpoch). Returns `None` if the log does not
    /// contain it.
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.derived.epochs.end_of(epoch, self.log_end())
    }

    /// Returns the last stable offset, up to which `read_committed` consumers can read. It is at
    /// most `high_watermark`.
    ///
    /// While the markers of some transactions are [lost](Log::awaits_restore), it does not advance
    /// past the first lost batch.
    pub fn last_stable(&self, high_watermark: Offset) -> Offset {
        let last_stable = self.derived.transactions.last_stable(high_watermark);
        match self.unapplied.as_deref().filter(|_| self.awaits_restore()) {
            Some(UnappliedLoss { from, derived }) => {
                last_stable.min(derived.transactions.last_stable(high_watermark.min(*from)))
            }
            None => last_stable,
        }
    }

    /// Notes that all replicas have the records below `high_watermark`. This discards the
    /// information about transactions that ended there.
    pub fn note_replicated(&mut self, high_watermark: Offset) {
        self.derived.transactions.remove_replicated(high_watermark);
    }

    /// Returns the aborted transactions with records in the range, sorted by first offset.
    pub fn aborted_transactions(&self, range: &Range<Offset>) -> Vec<AbortedTransaction> {
        self.derived.transactions.aborted(range)
    }

    /// Returns the aborted transactions that a read in this range may need. Later changes to the
    /// log do not affect the result.
    pub fn aborted_in_plan(&self, range: &Range<Offset>) -> AbortedTransactions {
        self.derived.transactions.all_aborted().part(range)
    }

    pub fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.derived.producers.open_transactions().collect()
    }

    /// Returns the state of all producers, sorted by id.
    pub fn producers(&self) -> Vec<ProducerState> {
        self.derived.producers.states().collect()
    }

    /// Returns the state of one producer, or `None` if it is unknown.
    pub fn producer(&self, id: ProducerId) -> Option<ProducerState> {
        self.derived.producers.state(id)
    }

    /// Returns the number of known producers.
    pub fn producer_count(&self) -> usize {
        self.derived.producers.len()
    }

    /// Removes producers that have been idle for longer than `max_idle_ms`
    /// (`producer.id.expiration.ms`) and have no open transaction. Call this method every few
    /// minutes. Removal is delayed by at most the interval between calls.
    ///
    /// `now_ms` is the monotonic clock, so an incorrect wall clock or incorrect timestamps have no
    /// effect.
    pub fn expire_producers(&mut self, now_ms: i64, max_idle_ms: i64) {
        let last_ms = self.producers_expired_ms.replace(now_ms).unwrap_or(now_ms);
        self.derived.expire_producers(now_ms.saturating_sub(last_ms), max_idle_ms);
        self.guards.expire();
    }

    /// [Releases memory](Log::release_memory) if nothing was appended for `idle_ms`. Call this
    /// method regularly. `now_ms` is the monotonic clock.
    pub fn release_memory_if_idle(&mut self, now_ms: i64, idle_ms: i64) -> Option<impl Sized + use<>> {
        let end = self.log_end();
        match self.idle {
            (last_end, _) if last_end != end => self.idle = (end, Some(now_ms)),
            (_, Some(since_ms)) if now_ms.saturating_sub(since_ms) >= idle_ms => {
                self.idle.1 = None;
                return self.release_memory();
            }
            _ => {}
        }
        None
    }

    /// Removes the acknowledged batches from the cache, for a log without readers.
    pub fn release_acknowledged(&mut self) {
        self.tail.remove_below(self.acknowledged());
    }

    /// Releases the memory and the open files that an idle log does not need. Dropping the result
    /// closes the files, which can wait for the disk.
    pub fn release_memory(&mut self) -> Option<impl Sized + use<>> {
        self.tail.clear();
        for segment in &mut self.segments {
            segment.release_memory();
        }
        self.segments.shrink_to_fit();
        let last = self.segments.last().filter(|_| self.durable().offset() == self.positions.end())?;
        let cached = [last.log_path(), last.frames_path()].map(|path| self.files.forget(&path));
        Some((self.context.writes.release_file(), cached))
    }

    pub(crate) fn segments(&self) -> &[Segment] {
        &self.segments
    }

    pub(crate) fn files(&self) -> &OpenFiles {
        &self.files
    }

    /// Returns the index of the segment that contains `offset`, or would contain it.
    pub(super) fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// Changes the checkpoint durably. If that fails, the log is fenced.
    pub(super) fn change_checkpoint(&self, change: impl FnOnce(&mut Checkpoint)) -> Result<(), LogError> {
        self.fence_on_error(|| self.context.checkpoint.write(change))
    }

    /// Performs a change on disk, after the queued ones. If it fails, the log is fenced.
    pub(super) fn fence_on_error<T>(
        &self,
        change: impl FnOnce() -> Result<T, DiskError>,
    ) -> Result<T, LogError> {
        self.context.check()?;
        self.context.write_queued()?;
        change().map_err(|error| self.context.fence(error).into())
    }
}

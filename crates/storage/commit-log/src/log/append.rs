//! Appends batches: validates each one, assigns its offsets, and queues its write.

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchError, BatchHeader, HEADER_BYTES, InvalidBatch, LeaderTime, RecordCheck, TimestampType,
    encode_placeholder, validate, validate_header,
};

use super::{Log, TransactionGuard, consistency::is_compacted, recovery_point::Snapshot, tail::EncodedBatch};
use crate::{
    checkpoint::encode_derived,
    derived::{Admission, BatchSummary, EpochLink, ProducerError, TransactionVersion},
    error::LogError,
    options::LogOptions,
    segment::{OwnerTag, Segment},
};

/// Records up to this size are copied into the same buffer as their header. Larger ones are written
/// from their original buffer.
const COPY_BYTES_MAX: usize = 32 * 1024;

/// A new segment gets no snapshot while the unwritten ones have this size. Producers can begin a
/// segment with each batch, and a truncation can also start at an earlier snapshot.
const PENDING_SNAPSHOT_BYTES_MAX: usize = 64 * 1024;

/// After this many rounds, a log may end a small segment even if other logs use up the allowance.
const RAPID_ROUNDS: usize = 60;

/// The largest distance between the base of a segment and one of its offsets.
const OFFSET_DELTA_MAX: i64 = i32::MAX as i64;

/// The most offsets that one append may skip. They take 4,096 segments.
const GAP_MAX: i64 = 1 << 43;

/// Prepares a batch for [`Log::append`] that is a slice of a buffer with `buffer_bytes`. The log
/// caches a large batch without a copy, which would keep the whole buffer in memory.
pub fn detach_batch(batch: Bytes, buffer_bytes: usize) -> Bytes {
    if keeps_buffer(&batch) && buffer_bytes > batch.len() + batch.len() / 4 {
        Bytes::copy_from_slice(&batch)
    } else {
        batch
    }
}

/// Whether a batch is written and cached from its original buffer.
fn keeps_buffer(batch: &[u8]) -> bool {
    batch.len() >= HEADER_BYTES + COPY_BYTES_MAX
}

/// The origin of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A client. The batch is validated, including its sequence number.
    Client,
    /// A client whose batch already passed [`validate`] with at least this record check. Only its
    /// header is validated again, because the settings may have changed.
    Validated(RecordCheck),
    /// The coordinator that stores its state in this log. It can write as part of a producer's
    /// transaction. All of these batches begin at sequence number 0, so only epochs and guards are
    /// checked.
    Coordinator,
    /// The leader itself. Only batches that would damage the log or have an outdated epoch are
    /// refused.
    Internal,
}

impl Origin {
    fn is_client(self) -> bool {
        matches!(self, Self::Client | Self::Validated(_))
    }
}

/// The position of an appended batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedBatch {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Offset of the last record. The batch is durable when the durable offset is higher.
    pub last_offset: Offset,
    /// The timestamp that the leader set, in ms; -1 if it set none.
    pub log_append_time_ms: i64,
    /// Whether the batch is a retry that the log already contained.
    pub duplicate: bool,
}

/// The reason why a batch is not appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RejectedBatch {
    /// The batch violates a rule.
    #[error(transparent)]
    Invalid(#[from] InvalidBatch),
    /// The producer is not allowed to write this batch.
    #[error(transparent)]
    Producer(#[from] ProducerError),
    /// The epoch of the append is older than the latest one in the log.
    #[error("leader epoch {epoch} is outdated: the log has records of epoch {latest}")]
    OldEpoch {
        /// Epoch of the append.
        epoch: LeaderEpoch,
        /// Latest epoch in the log.
        latest: LeaderEpoch,
    },
}

/// The reason why batches from the leader do not fit this log. None of them was appended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReplicaError {
    #[error(transparent)]
    Corrupt(#[from] BatchError),
    /// A batch begins before the end of the log, or before the end of the previous batch.
    #[error("the batch at offset {base} does not follow offset {end}")]
    NotNext {
        /// Base offset of the batch.
        base: Offset,
        /// Smallest valid offset.
        end: Offset,
    },
    /// A batch begins too far after the end of the log.
    #[error("the batch at offset {base} is too far after offset {end}; the maximum is {GAP_MAX} offsets")]
    TooFar {
        /// Base offset of the batch.
        base: Offset,
        /// End offset of the log.
        end: Offset,
    },
    /// A batch has an older epoch than a record before it.
    #[error("the batch at offset {base} has leader epoch {epoch}, but an earlier record has epoch {latest}")]
    EpochWentBack {
        /// Base offset of the batch.
        base: Offset,
        epoch: LeaderEpoch,
        /// Highest epoch before it.
        latest: LeaderEpoch,
    },
    /// A log operation failed.
    #[error(transparent)]
    Log(#[from] LogError),
}

impl Log {
    /// Appends batches as the leader of `epoch`. Each batch is accepted or rejected individually.
    /// The results are in the order of the batches. `now` is the wall clock.
    ///
    /// Accepted batches are only in memory. See [`Log::acknowledged`].
    ///
    /// # Errors
    /// Returns an error if the log is fenced.
    pub fn append(
        &mut self,
        batches: &[Bytes],
        epoch: LeaderEpoch,
        origin: Origin,
        now: impl Into<LeaderTime>,
    ) -> Result<Vec<Result<AppendedBatch, RejectedBatch>>, LogError> {
        let now = now.into();
        batches.iter().map(|batch| self.append_guarded(batch, epoch, origin, None, now)).collect()
    }

    /// Appends one batch like [`Log::append`]. With a valid `guard`, it can begin a transaction.
    ///
    /// # Errors
    /// Returns an error if the log is fenced. The batch is then not in the log.
    pub fn append_guarded(
        &mut self,
        batch: &Bytes,
        epoch: LeaderEpoch,
        origin: Origin,
        guard: Option<&TransactionGuard>,
        now: impl Into<LeaderTime>,
    ) -> Result<Result<AppendedBatch, RejectedBatch>, LogError> {
        self.begin_changes()?;
        Ok(self.prepare_batch(batch, epoch, origin, guard, now.into()).map(|prepared| match prepared {
            PreparedBatch::Known(appended) => appended,
            PreparedBatch::New(applied) => {
                let header = &applied.header;
                self.push_batch(&applied, stored(header, batch));
                let stamped = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
                AppendedBatch {
                    base_offset: header.base_offset,
                    last_offset: header.last_offset(),
                    log_append_time_ms: if stamped { header.max_timestamp_ms } else { -1 },
                    duplicate: false,
                }
            }
        }))
    }

    /// Appends batches that a follower fetched, exactly as the leader stored them. A truncated
    /// batch at the end is ignored. Returns the new end of the log.
    ///
    /// The leader's log can start within a batch, if records were deleted. If this log is empty and
    /// its end offset falls within the first batch, the log begins with that batch. Its start
    /// offset is then lower than before until the owner advances it.
    pub fn append_replicated(&mut self, records: &Bytes) -> Result<Offset, ReplicaError> {
        // One copy serves all small batches. It stays until the cache evicts the last one.
        let is_shared = records.len() <= COPY_BYTES_MAX.min(self.options.tail_bytes / 4);
        let copy = is_shared.then(|| Bytes::copy_from_slice(records));
        let records = copy.as_ref().unwrap_or(records);
        let mut lacks_batches = false;
        let begins_at = self.begins_within(records);
        let first_end = begins_at.unwrap_or_else(|| self.log_end());
        let mut end = first_end;
        let mut latest = self.latest_epoch();
        for batch in Batch::all(records) {
            let batch = match batch {
                Err(BatchError::Truncated { .. }) => break,
                batch => batch?,
            };
            batch.check_crc()?;
            let header = batch.header();
            header.check_offsets()?;
            let base = header.base_offset;
            if base < end {
                return Err(ReplicaError::NotNext { base, end });
            }
            if base - first_end > GAP_MAX {
                return Err(ReplicaError::TooFar { base, end: first_end });
            }
            if let Some(latest) = latest.filter(|latest| header.leader_epoch < *latest) {
                return Err(ReplicaError::EpochWentBack { base, epoch: header.leader_epoch, latest });
            }
            lacks_batches |= base > end || (header.record_count == 0 && !header.attributes.is_control());
            end = header.next_offset();
            latest = latest.max(Some(header.leader_epoch));
            BatchSummary::of(&batch)?;
        }
        if let Some(start) = begins_at {
            self.reset_keeping_producers(start)?;
        }
        self.guards.invalidate();
        self.begin_changes()?;
        if lacks_batches && !self.was_ever_compacted() {
            // A repair must know that aborted transactions may be gone, under any later policy.
            self.mark_compacted(end);
        }
        let mut has_large = false;
        for batch in Batch::all(records).map_while(Result::ok) {
            self.bridge_gap(batch.header())?;
            let bytes = batch.bytes();
            let is_large = keeps_buffer(bytes);
            has_large |= is_large;
            let head = if is_shared || is_large { records.slice_ref(bytes) } else { bytes.to_vec().into() };
            let encoded = EncodedBatch { end: batch.header().next_offset(), head, body: Bytes::new() };
            self.push_batch(&BatchSummary::of(&batch)?, encoded);
        }
        // The cache would keep the leader's whole response in memory. Few consumers read from a
        // follower, so a copy is not worth its time.
        if has_large {
            self.tail.clear();
        }
        Ok(self.log_end())
    }

    /// Appends empty batches until `next` fits into a segment that begins at the log end. A gap
    /// between segments would mean that a file was lost. Only imports have such distances.
    fn bridge_gap(&mut self, next: &BatchHeader) -> Result<(), ReplicaError> {
        while let end = self.log_end()
            && next.last_offset() - end > OFFSET_DELTA_MAX
        {
            let base_offset = Offset((end.0 + OFFSET_DELTA_MAX).min(next.base_offset.0 - 1));
            let bytes = encode_placeholder(&BatchHeader { base_offset, last_offset_delta: 0, ..*next });
            let head = Bytes::from(bytes.map_err(|_| ReplicaError::TooFar { base: next.base_offset, end })?);
            let summary = BatchSummary::of(&Batch::split_first(&head)?.0)?;
            self.push_batch(&summary, EncodedBatch { end: base_offset + 1, head, body: Bytes::new() });
        }
        Ok(())
    }

    /// Returns the first batch's base offset if this log is empty and its end offset falls within
    /// that batch. Only then does [`Log::append_replicated`] block.
    pub fn begins_within(&self, records: &Bytes) -> Option<Offset> {
        let end = self.log_end();
        let (first, _) = Batch::split_first(records).ok()?;
        let header = first.header();
        let is_within = header.base_offset < end && end < header.next_offset();
        (self.log_start() == end && is_within).then_some(header.base_offset)
    }

    fn prepare_batch(
        &self,
        bytes: &Bytes,
        epoch: LeaderEpoch,
        origin: Origin,
        guard: Option<&TransactionGuard>,
        now: LeaderTime,
    ) -> Result<PreparedBatch, RejectedBatch> {
        if let Some(latest) = self.latest_epoch().filter(|latest| epoch < *latest) {
            return Err(RejectedBatch::OldEpoch { epoch, latest });
        }
        let (batch, rest) = Batch::split_first(bytes).map_err(InvalidBatch::from)?;
        if !rest.is_empty() {
            return Err(InvalidBatch::Malformed("it contains more than one batch").into());
        }
        let rules = &self.options.rules;
        match origin {
            Origin::Validated(records) if records >= rules.records => validate_header(&batch, rules, now)?,
            Origin::Client | Origin::Validated(_) => validate(&batch, rules, now)?,
            Origin::Coordinator | Origin::Internal => batch.check_crc().map_err(InvalidBatch::from)?,
        }
        let mut applied = BatchSummary::of(&batch).map_err(InvalidBatch::from)?;
        if let Some(known) = self.check_origin(bytes, &applied, origin, guard)? {
            return Ok(PreparedBatch::Known(known));
        }
        let header = &mut applied.header;
        header.base_offset = self.log_end();
        header.leader_epoch = epoch;
        header.check_offsets().map_err(InvalidBatch::from)?;
        if origin.is_client() && rules.timestamp_type == TimestampType::LogAppendTime {
            header.attributes = header.attributes.with_log_append_time();
            header.max_timestamp_ms = now.ms;
            header.crc = header.compute_crc(bytes.get(HEADER_BYTES..).unwrap_or_default());
        }
        Ok(PreparedBatch::New(applied))
    }

    /// Checks the producer of a batch. Returns its position if the log already contains it.
    fn check_origin(
        &self,
        bytes: &[u8],
        batch: &BatchSummary,
        origin: Origin,
        guard: Option<&TransactionGuard>,
    ) -> Result<Option<AppendedBatch>, ProducerError> {
        let header = &batch.header;
        let Some(producer) = header.producer() else { return Ok(None) };
        if let Some(control) = batch.control {
            self.derived.producers.check_marker(producer, control, TransactionVersion::V1)?;
        } else if origin.is_client() {
            if let Admission::Duplicate { base_offset, last_offset, timestamp_ms } =
                self.check_producer(bytes, header, guard)?
            {
                let log_append_time_ms = match self.options.rules.timestamp_type {
                    TimestampType::LogAppendTime => timestamp_ms,
                    TimestampType::CreateTime => -1,
                };
                return Ok(Some(AppendedBatch {
                    base_offset,
                    last_offset,
                    log_append_time_ms,
                    duplicate: true,
                }));
            }
        } else if origin == Origin::Coordinator {
            self.check_transaction(producer, guard)?;
        } else {
            self.derived.producers.check_epoch(producer.id, producer.epoch)?;
        }
        Ok(None)
    }

    /// Adds a batch to the last segment.
    fn push_batch(&mut self, applied: &BatchSummary, batch: EncodedBatch) {
        let header = &applied.header;
        if !self.fits_last_segment(header) {
            self.roll(self.log_end());
        }
        self.mark_new_segment(header);
        let is_predictable = self.log_end() == header.base_offset
            && self.derived.epochs.predict(header.base_offset) == Some(header.leader_epoch);
        if let Some(active) = self.segments.last_mut() {
            if active.is_empty() {
                active.link = EpochLink::after(self.derived.epochs.latest());
                active.owner = self.journal.as_ref().and_then(|journal| OwnerTag::of(journal.link.log));
            }
            active.queue_batch(&self.context.writes, header, &batch.head, &batch.body);
            if !is_predictable || is_compacted(header) {
                active.queue_frames(&self.context.writes, 0);
                self.flush.require_frames_until(header.next_offset());
            }
        }
        if header.max_timestamp_ms >= 0 {
            self.active_since_ms.get_or_insert(header.max_timestamp_ms);
        }
        match (header.producer(), applied.control) {
            (Some(producer), Some(_)) => self.guards.end_transaction(producer.id),
            (Some(producer), None) => self.guards.remove(producer.id),
            (None, _) => {}
        }
        self.derived.apply(applied);
        self.positions.advance_end(batch.end);
        self.recovery.appended(batch.len());
        self.tail.push(batch);
    }

    fn fits_last_segment(&self, header: &BatchHeader) -> bool {
        const SMALL_BYTES: u32 = 16 << 20;
        let Some(last) = self.segments.last() else { return false };
        let LogOptions { segment_bytes, index_bytes, .. } = self.options;
        (self.fits_time_limit(header) && last.has_room(header, segment_bytes, index_bytes))
            || (last.has_room(header, SMALL_BYTES, SMALL_BYTES) && !self.admit_small_segment())
    }

    /// Whether the last segment may end although it is small. Each segment needs a checkpoint.
    /// Its syncs compete with those of the journal.
    fn admit_small_segment(&self) -> bool {
        let round = self.files.round();
        let is_rapid = self.flush.roll_round.is_some_and(|last| round.wrapping_sub(last) < RAPID_ROUNDS);
        !self.has_many_segments() && (!is_rapid || self.files.take_rapid_segment())
    }

    /// Whether the last segment can take the batch without exceeding `segment.ms`.
    fn fits_time_limit(&self, header: &BatchHeader) -> bool {
        let (Some(since), Some(active)) = (self.active_since_ms, self.segments.last()) else { return true };
        let segment_ms = self.options.segment_ms_of(&self.dir, active.base);
        header.max_timestamp_ms.saturating_sub(since) <= segment_ms
    }

    /// Begins a new segment. It becomes durable with the next flush.
    pub(super) fn roll(&mut self, base: Offset) {
        if let Some(full) = self.segments.last_mut() {
            full.queue_frames(&self.context.writes, 0);
            full.release_memory();
            self.flush.roll_round = Some(self.files.round());
        }
        self.active_since_ms = None;
        self.segments.push(Segment::queued(self.dir.clone(), base, &self.context.writes));
        let pending_bytes: usize = self.snapshots.pending.iter().map(|snapshot| snapshot.derived.len()).sum();
        if pending_bytes < PENDING_SNAPSHOT_BYTES_MAX {
            self.snapshots.pending.push(Snapshot { base, derived: encode_derived(&self.derived).into() });
        }
        self.flush.dir_changed();
    }
}

enum PreparedBatch {
    New(BatchSummary),
    Known(AppendedBatch),
}

fn stored(header: &BatchHeader, bytes: &Bytes) -> EncodedBatch {
    let head = header.encode();
    let body = bytes.get(HEADER_BYTES..).unwrap_or_default();
    let end = header.next_offset();
    if keeps_buffer(bytes) {
        EncodedBatch { end, head: Bytes::copy_from_slice(&head), body: bytes.slice_ref(body) }
    } else {
        EncodedBatch { end, head: [&head, body].concat().into(), body: Bytes::new() }
    }
}

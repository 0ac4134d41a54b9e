//! Test helpers: a log on a simulated disk, and a simple model of its expected content.

use std::{ops::Range, path::Path, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchBuilder, Compression, ControlRecord, ProducerId, ProducerStamp, TransactionResult,
};

use super::compaction_rules::{self, CompactionAttempt};
use crate::{
    Log, LogError, LogOptions, OpenFiles, Origin, RecoveryReport, RetentionOptions,
    derived::DerivedState,
    disk::sim::{Random, SimDisk},
};

pub(super) const DIR: &str = "log";

/// Small segments, so that each test creates several.
pub(super) fn options() -> LogOptions {
    LogOptions {
        segment_bytes: 4_000,
        checkpoint_bytes: 6_000,
        tail_bytes: 2_000,
        segment_ms: i64::MAX,
        ..LogOptions::default()
    }
}

pub(super) fn open(disk: &SimDisk, options: LogOptions) -> Result<(Log, RecoveryReport), LogError> {
    Log::open(Path::new(DIR), Arc::new(OpenFiles::new(Arc::new(disk.clone()), 64)), options)
}

/// Creates a batch whose content depends only on `seed`.
pub(super) fn batch(seed: u64) -> Bytes {
    let mut random = Random::new(seed);
    let id = ProducerId(i64::try_from(random.below(3)).unwrap());
    let sequence = i32::try_from(random.below(1_000)).unwrap();
    let stamp = ProducerStamp { id, epoch: 0, base_sequence: sequence };
    let timestamp_ms = i64::try_from(1_000 + random.below(5_000)).unwrap();
    let builder = match random.below(6) {
        0 => {
            let result =
                if random.below(2) == 0 { TransactionResult::Abort } else { TransactionResult::Commit };
            let control = ControlRecord { result, coordinator_epoch: 0 };
            BatchBuilder::end_transaction(stamp, control, timestamp_ms)
        }
        kind => {
            let mut builder = BatchBuilder::default();
            if kind > 2 {
                builder = builder.producer(stamp);
            }
            if kind == 3 {
                builder = builder.transactional();
            }
            for record in 0..=random.below(4) {
                let value = vec![u8::try_from(record).unwrap() ^ 0x5a; random.below(500)];
                let timestamp_ms = timestamp_ms + i64::try_from(random.below(100)).unwrap();
                builder.record(timestamp_ms, Some(b"key"), Some(&value));
            }
            builder
        }
    };
    builder.build(Offset(0)).unwrap().into()
}

/// Creates a batch with a few different keys and some tombstones. Its content depends only on
/// `seed`.
pub(super) fn keyed_batch(seed: u64) -> Bytes {
    let mut random = Random::new(seed);
    let id = ProducerId(i64::try_from(random.below(3)).unwrap());
    let stamp = ProducerStamp { id, epoch: 0, base_sequence: i32::try_from(random.below(1_000)).unwrap() };
    let codecs = [Compression::None, Compression::None, Compression::Lz4, Compression::Zstd];
    let mut builder = BatchBuilder::new(codecs[random.below(codecs.len())]);
    let kind = random.below(6);
    if kind > 1 {
        builder = builder.producer(stamp);
    }
    if kind > 3 {
        builder = builder.transactional();
    }
    for record in 0..=random.below(4) {
        let key = [b'a' + u8::try_from(random.below(6)).unwrap()];
        let value = vec![u8::try_from(record).unwrap() ^ 0x5a; random.below(300)];
        let value = (random.below(4) > 0).then_some(&value[..]);
        let timestamp_ms = i64::try_from(1_000 + random.below(5_000)).unwrap();
        builder.record(timestamp_ms, Some(&key), value);
    }
    builder.build(Offset(0)).unwrap().into()
}

/// Creates markers that end all transactions of [`batch`] and [`keyed_batch`].
pub(super) fn commit_markers() -> Vec<Bytes> {
    let commit = |id| {
        let stamp = ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: -1 };
        let control = ControlRecord { result: TransactionResult::Commit, coordinator_epoch: 0 };
        BatchBuilder::end_transaction(stamp, control, 0).build(Offset(0)).unwrap().into()
    };
    (0..3).map(commit).collect()
}

/// The expected content of a log.
#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    pub(super) batches: Vec<(Range<Offset>, Bytes)>,
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// The expected derived state at an offset. Earlier batches may have been compacted.
    pub(super) derived: (Offset, DerivedState),
    /// A truncation below this offset may have been interrupted.
    pub(super) state_unknown: bool,
    /// A compaction that may have been interrupted.
    pub(super) compacting: Option<CompactionAttempt>,
}

impl Model {
    pub(super) fn append(&mut self, batch: &Bytes, epoch: LeaderEpoch) {
        let (parsed, _) = Batch::split_first(batch).unwrap();
        let mut header = *parsed.header();
        (header.base_offset, header.leader_epoch) = (self.end, epoch);
        let stored = [&header.encode()[..], &batch[record_batch::HEADER_BYTES..]].concat();
        self.end = header.next_offset();
        self.batches.push((header.base_offset..self.end, stored.into()));
    }

    pub(super) fn truncate(&mut self, to: Offset) {
        self.batches.retain(|(range, _)| range.end <= to);
        self.end = self.batches.last().map_or(Offset(0), |(range, _)| range.end);
    }

    /// Returns the stored bytes from the batch that contains `from` on.
    pub(super) fn bytes_from(&self, from: Offset) -> Vec<u8> {
        let readable = self.batches.iter().filter(|(range, _)| range.end > from);
        readable.flat_map(|(_, bytes)| bytes.iter().copied()).collect()
    }

    pub(super) fn derived(&self) -> DerivedState {
        self.derived_until(self.end)
    }

    /// After a truncation of compacted batches, the model cannot compute the derived state. Takes
    /// it from the log instead.
    pub(super) fn adopt_state_after_truncation(&mut self, log: &Log) {
        if std::mem::take(&mut self.state_unknown) || self.end < self.derived.0 {
            self.derived = (self.end, log.derived.clone());
        }
    }
}

/// Appends batches and writes them.
pub(super) fn append(log: &mut Log, batches: &[Bytes], epoch: LeaderEpoch) -> Result<(), LogError> {
    append_in_memory(log, batches, epoch)?;
    write(log)
}

pub(super) fn append_in_memory(log: &mut Log, batches: &[Bytes], epoch: LeaderEpoch) -> Result<(), LogError> {
    for result in log.append(batches, epoch, Origin::Internal, 0)? {
        result.unwrap();
    }
    Ok(())
}

/// Writes the queued changes, without a sync.
pub(super) fn write(log: &mut Log) -> Result<(), LogError> {
    log.start_write().run().map(|done| log.complete_write(done))
}

/// Applies the retention settings, after computing the expected log start offset.
pub(super) fn retain(
    log: &mut Log,
    model: &mut Model,
    retention: &RetentionOptions,
    now_ms: i64,
) -> Result<usize, LogError> {
    write(log)?;
    let mut left = log.size_bytes();
    let mut segments = log.segments.iter().take(retention.segments_per_pass).peekable();
    let mut start = log.segments[0].base;
    while let Some(segment) = segments.next_if(|segment| {
        left -= u64::from(segment.size);
        let age_ms = now_ms - segment.max_timestamp_ms;
        let is_old =
            retention.max_age_ms.is_some_and(|max_ms| segment.max_timestamp_ms >= 0 && age_ms > max_ms);
        !segment.is_empty() && (is_old || retention.max_bytes.is_some_and(|max_bytes| left >= max_bytes))
    }) {
        start = segment.end;
    }
    model.start = model.start.max(start);
    let end = log.log_end();
    log.apply_retention(retention, Some(now_ms), end)
}

/// Reads all records from `from` on, with at most `max_bytes` per read.
pub(super) fn read_all(log: &Log, from: Offset, max_bytes: usize) -> Result<Vec<u8>, LogError> {
    let mut bytes = Vec::new();
    let mut next = from;
    while next < log.log_end() {
        let read = log.plan_read(next, log.log_end(), max_bytes)?.read()?;
        assert!(read.next > next, "a read at {next} of a log that ends at {} found nothing", log.log_end());
        bytes.extend(read.pieces.iter().flatten());
        next = read.next;
    }
    Ok(bytes)
}

/// Compares the content and the derived state of the log with the model.
pub(super) fn check(log: &Log, model: &Model) {
    assert_eq!((log.log_start(), log.log_end()), (model.start, model.end));
    for max_bytes in [1, 1_500, 1 << 20] {
        assert!(
            read_all(log, model.start, max_bytes).unwrap() == model.bytes_from(model.start),
            "reads of {max_bytes} bytes differ from the model"
        );
    }
    let mut derived = log.derived.clone();
    let mut expected = model.derived();
    derived.advance_start(model.start);
    let first = log.segments[0].base;
    model.remove_aborted_without_batches(&mut derived, first);
    model.remove_aborted_without_batches(&mut expected, first);
    assert_eq!(derived, expected);
    for segment in &log.segments {
        assert_eq!(segment.check_between(&log.files, segment.base, segment.end).unwrap(), []);
    }
    compaction_rules::check_committed(log, model);
}

/// Checks a log after a crash: it contains a prefix of the model, including all durable records.
/// Truncates the model accordingly.
pub(super) fn check_recovered(log: &Log, recovered: &RecoveryReport, model: &mut Model, durable: Offset) {
    assert_eq!(recovered.damage, [], "a crash must not be reported as damage");
    assert_eq!((log.inconsistency(), &recovered.set_aside[..]), (None, &[][..]));
    // Frames below the recovery point are durable, except those of a segment that is being deleted.
    let kept = |base: &&Offset| {
        log.segments.iter().any(|segment| segment.base == **base && segment.end > log.log_start())
    };
    assert_eq!(recovered.indexes_rebuilt.iter().find(kept), None);
    assert!(log.log_end() >= durable, "the log ends at {}, but {durable} was durable", log.log_end());
    assert!(
        log.log_end() <= model.end,
        "the log ends at {}, but only {} was appended: {recovered:?}",
        log.log_end(),
        model.end
    );
    model.truncate(log.log_end());
    assert_eq!(model.end, log.log_end(), "the log must end between two batches");
    model.adopt_state_after_truncation(log);
    compaction_rules::finish_compaction(log, model);
    check(log, model);
}

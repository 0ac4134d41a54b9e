//! Checks a compaction against its rules, without repeating it: compares the log before and after,
//! record by record.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use common::Offset;
use record_batch::{Batch, BatchHeader, ProducerId, TransactionResult};

use super::support::Model;
use crate::{
    CompactionOptions, Log, LogError,
    derived::{BatchSummary, DerivedState, LastProducerBatch},
};

/// A compaction that may have been interrupted.
#[derive(Debug, Clone)]
pub(super) struct CompactionAttempt {
    now_ms: i64,
    /// The last batch of each producer that is below the recovery point.
    last_batches: BTreeMap<ProducerId, LastProducerBatch>,
}

/// Offset, timestamp, key and value.
type ParsedRecord = (Offset, i64, Option<Vec<u8>>, Option<Vec<u8>>);

struct ParsedBatch {
    header: BatchHeader,
    applied: BatchSummary,
    records: Vec<ParsedRecord>,
    aborted: bool,
    /// A transaction marker without remaining batches.
    lone_marker: bool,
}

fn parse_batches(batches: impl Iterator<Item = Bytes>) -> Vec<ParsedBatch> {
    let mut parsed: Vec<ParsedBatch> = Vec::new();
    let mut open: BTreeMap<ProducerId, Vec<usize>> = BTreeMap::new();
    for bytes in batches {
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        batch.check_crc().unwrap();
        let applied = BatchSummary::of(&batch).unwrap();
        let header = *batch.header();
        let payload = batch.payload(1 << 20).unwrap();
        let records = payload.records().map(|record| {
            let record = record.unwrap();
            (
                record.offset,
                record.timestamp_ms,
                record.key.map(<[u8]>::to_vec),
                record.value.map(<[u8]>::to_vec),
            )
        });
        let records = records.collect();
        let mut lone_marker = false;
        if let (Some(producer), Some(control)) = (header.producer(), applied.control) {
            let data = open.remove(&producer.id).unwrap_or_default();
            lone_marker = data.is_empty();
            data.iter().for_each(|at| parsed[*at].aborted = control.result == TransactionResult::Abort);
        } else if let Some(producer) = header.producer()
            && header.attributes.is_transactional()
            && !header.attributes.is_control()
        {
            open.entry(producer.id).or_default().push(parsed.len());
        }
        parsed.push(ParsedBatch { header, applied, records, aborted: false, lone_marker });
    }
    parsed
}

/// Runs a complete compaction and checks the result. Returns `false` if none was due.
pub(super) fn compact(
    log: &mut Log,
    model: &mut Model,
    settings: &CompactionOptions,
    now_ms: i64,
) -> Result<bool, LogError> {
    let end = log.log_end();
    let dirty_from = log.compacted_until().max(log.segments[0].base);
    let Some(mut job) = log.plan_compaction(settings, now_ms, end)? else { return Ok(false) };
    assert!(log.plan_compaction(settings, now_ms, end)?.is_none(), "only one compaction runs at a time");
    let last_batches = log.context.checkpoint.current().derived().unwrap().producers.last_batches();
    model.compacting = Some(CompactionAttempt { now_ms, last_batches });
    let until = log.segments.last().unwrap().base;
    while let Some(step) = job.next_step() {
        assert!(log.install_compacted(step?)?);
    }
    // If the disk fails from here on, the compaction has still happened.
    let stored = stored_bytes(log)?;
    let attempt = model.compacting.take().unwrap();
    let (before, after) = check_and_update(log, model, &attempt, stored);
    let first = log.log_start();
    let left = after.iter().filter(|batch| batch.header.base_offset >= first);
    check_obsolete_records_are_removed(&before, left, dirty_from..log.compacted_until(), now_ms);
    assert!(log.compacted_until() <= until);
    Ok(true)
}

/// Checks the log after a compaction that may have been interrupted.
pub(super) fn finish_compaction(log: &Log, model: &mut Model) {
    if let Some(attempt) = model.compacting.take() {
        check_and_update(log, model, &attempt, stored_bytes(log).unwrap());
    }
}

/// Reads all batches, including those below the log start offset.
fn stored_bytes(log: &Log) -> Result<Bytes, LogError> {
    let mut bytes = Vec::new();
    for segment in log.segments.iter().filter(|segment| !segment.is_empty()) {
        let located = segment.locate(&log.files, segment.base, segment.end, usize::MAX);
        let located = located.map_err(|error| segment.index_error(error))?.unwrap();
        bytes.extend(segment.read(&log.files, &located)?);
    }
    Ok(bytes.into())
}

/// Checks that the log lost no records, and updates the model.
fn check_and_update(
    log: &Log,
    model: &mut Model,
    attempt: &CompactionAttempt,
    bytes: Bytes,
) -> (Vec<ParsedBatch>, Vec<ParsedBatch>) {
    // The derived state is stored at the start of the last segment, which is never compacted.
    let until = log.segments.last().unwrap().base.max(model.derived.0);
    let derived = model.derived_until(until);
    model.derived = (until, derived);
    let batches: Vec<_> = Batch::all(&bytes).map(|batch| batch.unwrap()).collect();
    // Batches in deleted segments are not affected by the compaction.
    let first = log.segments[0].base;
    let (mut now, there): (Vec<_>, Vec<_>) =
        model.batches.iter().cloned().partition(|(range, _)| range.end <= first);
    let stored = |batch: &Batch<'_>| {
        (batch.header().base_offset..batch.header().next_offset(), bytes.slice_ref(batch.bytes()))
    };
    let before = parse_batches(there.into_iter().map(|(_, bytes)| bytes));
    let after = parse_batches(batches.iter().map(|batch| stored(batch).1));
    check_no_record_is_lost(&before, &after, attempt, log.log_start());
    now.extend(batches.iter().map(stored));
    model.batches = now;
    (before, after)
}

fn check_no_record_is_lost(
    before: &[ParsedBatch],
    after: &[ParsedBatch],
    attempt: &CompactionAttempt,
    start: Offset,
) {
    let latest = latest(before, Offset(0)..Offset(i64::MAX));
    let mut left = after.iter().peekable();
    for old in before {
        let new = left.next_if(|new| new.header.base_offset == old.header.base_offset);
        let stays = |record: &ParsedRecord| new.is_some_and(|new| new.records.contains(record));
        let horizon_passed = old.header.delete_horizon_ms().is_some_and(|at| at <= attempt.now_ms);
        // Records below the log start offset may be missing for any reason.
        for record in old.records.iter().filter(|record| !stays(record) && record.0 >= start) {
            let (offset, _, key, value) = record;
            let newest = key.as_ref().and_then(|key| latest.get(key));
            let replaced = key.is_none() || newest.is_some_and(|newest| newest > offset);
            let may_be_removed = if old.header.attributes.is_control() {
                old.lone_marker && horizon_passed
            } else {
                old.aborted || replaced || (value.is_none() && horizon_passed)
            };
            assert!(may_be_removed, "the record at offset {offset} is missing");
        }
        if let Some(new) = new {
            check_same_batch(old, new);
        } else if let Some(producer) = old.header.producer() {
            let last = attempt.last_batches.get(&producer.id).and_then(|last| last.last_offset);
            assert_ne!(last, Some(old.header.last_offset()), "the last batch of producer {}", producer.id);
        }
    }
    assert_eq!(left.count(), 0, "the log contains batches that were never appended");
    let epoch_starts = |batches: &[ParsedBatch]| -> BTreeMap<_, _> {
        let later = batches.iter().rev().map(|batch| batch.header).filter(|header| header.leader_epoch.0 > 0);
        later.map(|header| (header.leader_epoch, header.base_offset)).collect()
    };
    assert_eq!(epoch_starts(before), epoch_starts(after));
}

fn check_same_batch(old: &ParsedBatch, new: &ParsedBatch) {
    let was = &old.header;
    let is = &new.header;
    assert_eq!(was.next_offset(), is.next_offset());
    assert_eq!(was.leader_epoch, is.leader_epoch);
    assert!(new.records.iter().all(|record| old.records.contains(record)), "a record was altered");
    let placeholder = is.producer_id == -1 && is.record_count == 0;
    if !placeholder {
        assert_eq!(was.producer(), is.producer());
        assert_eq!(was.attributes.is_transactional(), is.attributes.is_transactional());
        assert_eq!(old.applied.header.attributes.is_control(), is.attributes.is_control());
        if !new.records.is_empty() {
            assert_eq!(was.attributes.compression(), is.attributes.compression());
            assert!(was.delete_horizon_ms().is_none() || was.delete_horizon_ms() == is.delete_horizon_ms());
        }
    }
}

/// Returns the last offset of each key, without aborted records.
fn latest(batches: &[ParsedBatch], range: std::ops::Range<Offset>) -> BTreeMap<Vec<u8>, Offset> {
    let counting = batches.iter().filter(|batch| !batch.aborted && !batch.header.attributes.is_control());
    let records = counting.flat_map(|batch| &batch.records).filter(|record| range.contains(&record.0));
    records.filter_map(|(offset, _, key, _)| Some((key.clone()?, *offset))).collect()
}

fn check_obsolete_records_are_removed<'a>(
    before: &[ParsedBatch],
    after: impl Iterator<Item = &'a ParsedBatch>,
    dirty: std::ops::Range<Offset>,
    now_ms: i64,
) {
    let latest = latest(before, dirty.clone());
    let aborted: Vec<_> = before.iter().filter(|old| old.aborted).map(|old| old.header.base_offset).collect();
    for new in after.filter(|new| new.header.next_offset() <= dirty.end) {
        let header = &new.header;
        if header.attributes.is_control() {
            continue;
        }
        assert!(!aborted.contains(&header.base_offset) || new.records.is_empty(), "aborted records remain");
        for (offset, _, key, value) in &new.records {
            let newer = key.as_ref().and_then(|key| latest.get(key));
            assert!(newer.is_none_or(|newer| newer <= offset), "the record at offset {offset} is obsolete");
            if value.is_none() {
                let horizon_ms =
                    header.delete_horizon_ms().expect("batches with tombstones have a delete horizon");
                assert!(horizon_ms > now_ms, "the tombstone at offset {offset} has expired");
            }
        }
    }
}

/// Checks that a `read_committed` consumer that begins at any offset receives exactly the records
/// that were not aborted.
pub(super) fn check_committed(log: &Log, model: &Model) {
    let until = log.last_stable(log.log_end());
    let parsed = parse_batches(model.batches.iter().map(|(_, bytes)| bytes.clone()));
    let data = |batch: &&ParsedBatch| !batch.header.attributes.is_control();
    let starts = parsed.iter().map(|batch| batch.header.base_offset);
    for from in starts.filter(|start| (log.log_start()..until).contains(start)).step_by(3) {
        let fetched = parsed.iter().filter(|batch| (from..until).contains(&batch.header.base_offset));
        let committed: Vec<_> = fetched
            .clone()
            .filter(data)
            .filter(|batch| !batch.aborted)
            .map(|batch| batch.header.base_offset)
            .collect();
        assert_eq!(kept_by_consumer(log, from..until, fetched), committed, "from {from}");
    }
}

/// Filters batches like Kafka's Java client: skips a producer's records from the start of an
/// aborted transaction to its marker.
fn kept_by_consumer<'a>(
    log: &Log,
    range: std::ops::Range<Offset>,
    fetched: impl Iterator<Item = &'a ParsedBatch>,
) -> Vec<Offset> {
    let list = log.aborted_transactions(&range);
    let mut upcoming = list.iter().peekable();
    let mut aborted_producers = BTreeSet::new();
    let mut kept = Vec::new();
    for ParsedBatch { header, applied, .. } in fetched {
        while let Some(aborted) = upcoming.next_if(|aborted| aborted.first <= header.last_offset()) {
            aborted_producers.insert(aborted.producer.0);
        }
        if applied.control.is_some_and(|control| control.result == TransactionResult::Abort) {
            aborted_producers.remove(&header.producer_id);
        }
        let skipped = header.attributes.is_transactional() && aborted_producers.contains(&header.producer_id);
        if !header.attributes.is_control() && !skipped {
            kept.push(header.base_offset);
        }
    }
    kept
}

impl Model {
    /// Returns the expected derived state at `until`.
    pub(super) fn derived_until(&self, until: Offset) -> DerivedState {
        let (from, mut derived) = self.derived.clone();
        for (_, bytes) in self.batches.iter().filter(|(range, _)| range.start >= from && range.end <= until) {
            derived.apply(&BatchSummary::of(&Batch::split_first(bytes).unwrap().0).unwrap());
        }
        derived.advance_start(self.start.min(until));
        derived
    }

    /// Removes aborted transactions without batches from `first` on, because a compaction removes
    /// them too.
    pub(super) fn remove_aborted_without_batches(&self, derived: &mut DerivedState, first: Offset) {
        let all = derived.transactions.aborted(&(Offset(0)..Offset(i64::MAX)));
        let without_batches = all.into_iter().filter(|aborted| {
            !self.batches.iter().any(|(range, bytes)| {
                let header = BatchHeader::parse(bytes).unwrap();
                range.start >= first
                    && (aborted.first..aborted.last).contains(&range.start)
                    && header.producer_id == aborted.producer.0
                    && header.attributes.is_transactional()
            })
        });
        derived.transactions.remove_aborted(&without_batches.map(|aborted| aborted.last).collect::<Vec<_>>());
    }
}

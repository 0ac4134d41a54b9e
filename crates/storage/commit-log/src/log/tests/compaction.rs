//! Tests compaction without crashes or errors.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{
    Batch, BatchBuilder, BatchHeader, BatchRules, Compression, ControlRecord, HEADER_BYTES, InvalidBatch,
    ProducerId, ProducerStamp, RecordCheck, TransactionResult,
};

use super::{
    compaction_rules::{check_committed, compact},
    support::{DIR, Model, append, check, commit_markers, keyed_batch, open, options, read_all, retain},
};
use crate::{
    CompactionOptions, Log, LogError, Origin, RejectedBatch, RetentionOptions,
    disk::{Disk, sim::SimDisk},
};

const EPOCH: LeaderEpoch = LeaderEpoch(0);

const ALWAYS: CompactionOptions = CompactionOptions {
    delete_retention_ms: 1_000,
    min_lag_ms: 0,
    max_lag_ms: i64::MAX,
    min_dirty_ratio: 0.0,
    buffer_bytes: 1 << 16,
};

fn write(log: &mut Log, model: &mut Model, batch: &Bytes) {
    append(log, std::slice::from_ref(batch), EPOCH).unwrap();
    model.append(batch, EPOCH);
}

fn record(key: &[u8], value: Option<&[u8]>) -> Bytes {
    BatchBuilder::default().record(0, Some(key), value).build(Offset(0)).unwrap().into()
}

/// Fills the active segment, so that the earlier records can be compacted.
fn roll(log: &mut Log, model: &mut Model) {
    write(log, model, &record(b"filler", Some(&[0; 3_900])));
    write(log, model, &record(b"filler", Some(&[0; 3_900])));
    log.flush().unwrap();
}

/// Returns the offset, key and value of each record.
fn records(log: &Log) -> Vec<(i64, Vec<u8>, Option<Vec<u8>>)> {
    let bytes = read_all(log, log.log_start(), 1 << 20).unwrap();
    let mut found = Vec::new();
    for batch in Batch::all(&bytes) {
        for record in batch.unwrap().payload(1 << 20).unwrap().records() {
            let record = record.unwrap();
            let key = record.key.unwrap_or_default().to_vec();
            let value = record.value.map(<[u8]>::to_vec);
            if key != b"filler" {
                found.push((record.offset.0, key, value));
            }
        }
    }
    found
}

#[test]
fn the_batches_of_a_compacted_log_show_where_each_leader_epoch_begins() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    for epoch in [1, 1, 3, 4, 4].map(LeaderEpoch) {
        append(&mut log, &[record(b"a", Some(b"1"))], epoch).unwrap();
    }
    let filler = record(b"filler", Some(&[0; 3_900]));
    append(&mut log, std::slice::from_ref(&filler), LeaderEpoch(4)).unwrap();
    append(&mut log, &[filler], LeaderEpoch(4)).unwrap();
    log.flush().unwrap();
    let mut job = log.plan_compaction(&ALWAYS, 0, log.log_end()).unwrap().unwrap();
    while let Some(step) = job.next_step() {
        assert!(log.install_compacted(step.unwrap()).unwrap());
    }
    assert_eq!(records(&log).len(), 1);
    let bytes = read_all(&log, Offset(0), 1 << 20).unwrap();
    let headers = Batch::all(&bytes).map(|batch| *batch.unwrap().header());
    let mut starts: Vec<_> = headers.map(|header| (header.leader_epoch, header.base_offset)).collect();
    starts.dedup_by_key(|(epoch, _)| *epoch);
    assert_eq!(starts, log.epochs());
}

#[test]
fn the_last_record_of_each_key_keeps_its_offset() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    for (key, value) in [(b"a", b"1"), (b"b", b"2"), (b"a", b"3"), (b"c", b"4"), (b"b", b"5")] {
        write(&mut log, &mut model, &record(key, Some(value)));
    }
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    let expected = [(2, b"a", b"3"), (3, b"c", b"4"), (4, b"b", b"5")];
    let expected = expected.map(|(offset, key, value)| (offset, key.to_vec(), Some(value.to_vec())));
    assert_eq!(records(&log), expected);
    check(&log, &model);
    log.close().unwrap();
    let (log, recovered) = open(&disk, options()).unwrap();
    assert!(recovered.clean, "{recovered:?}");
    check(&log, &model);
}

/// The index stores offsets in 32 bits. With 1,000 commits a second, a log passes them in 50 days.
#[test]
fn records_that_are_billions_of_offsets_apart_stay_readable() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let offsets = [0, (1 << 31) - 1, 1 << 31, (1 << 32) - 1, 1 << 32, (1 << 32) + (1 << 30), 1 << 35];
    let expected = offsets.map(|offset: i64| (offset, offset.to_string().into_bytes(), Some(b"1".to_vec())));
    for (offset, key, value) in &expected {
        let batch = BatchBuilder::default().record(0, Some(key), value.as_deref()).build(Offset(*offset));
        log.append_replicated(&batch.unwrap().into()).unwrap();
    }
    let filler = record(b"filler", Some(&[0; 3_900]));
    append(&mut log, &[filler.clone(), filler], EPOCH).unwrap();
    log.flush().unwrap();
    let mut job = log.plan_compaction(&ALWAYS, 0, log.log_end()).unwrap().unwrap();
    while let Some(step) = job.next_step() {
        assert!(log.install_compacted(step.unwrap()).unwrap());
    }
    assert_eq!(records(&log), expected);
    log.close().unwrap();
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(records(&log), expected);
    for offset in offsets.map(Offset) {
        let bytes = read_all(&log, offset, 1 << 20).unwrap();
        assert_eq!(Batch::split_first(&bytes).unwrap().0.header().base_offset, offset);
    }
}

/// The restore of an old topic appends such a batch to a new log, and sets the log start later.
#[test]
fn the_first_batch_can_be_billions_of_offsets_after_the_log_start() {
    for offset in [1_000, (1 << 31) - 1, 1 << 31, 1 << 32, 5_000_000_000, 1 << 40] {
        let disk = SimDisk::new();
        let (mut log, _) = open(&disk, options()).unwrap();
        let batch = BatchBuilder::default().record(0, Some(b"a"), Some(b"1")).build(Offset(offset));
        assert_eq!(log.append_replicated(&batch.unwrap().into()).unwrap(), Offset(offset + 1));
        log.flush().unwrap();
        let expected = [(offset, b"a".to_vec(), Some(b"1".to_vec()))];
        assert_eq!(records(&log), expected);
        log.close().unwrap();
        let (log, _) = open(&disk, options()).unwrap();
        assert_eq!((log.log_end(), log.missing()), (Offset(offset + 1), &[][..]));
        assert_eq!(records(&log), expected);
    }
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let batch = BatchBuilder::default().record(0, None, None).build(Offset(i64::MAX - 1)).unwrap();
    assert!(matches!(log.append_replicated(&batch.into()), Err(crate::ReplicaError::TooFar { .. })));
    assert_eq!(log.log_end(), Offset(0));
}

#[test]
fn a_step_without_space_fails_and_leaves_no_files() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    write(&mut log, &mut model, &record(b"a", Some(b"1")));
    roll(&mut log, &mut model);
    let mut job = log.plan_compaction(&ALWAYS, 0, log.log_end()).unwrap().unwrap();
    let files = disk.list(Path::new(DIR)).unwrap();
    job.limit_output(10);
    assert!(matches!(job.next_step(), Some(Err(LogError::Disk(error))) if error.is_disk_full()));
    assert_eq!(disk.list(Path::new(DIR)).unwrap(), files);
    check(&log, &model);
}

#[test]
fn tombstone_is_removed_after_its_retention_time() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    write(&mut log, &mut model, &record(b"a", Some(b"1")));
    write(&mut log, &mut model, &record(b"a", None));
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 5_000).unwrap());
    assert_eq!(records(&log), [(1, b"a".to_vec(), None)]);
    for (now_ms, left) in [(5_999, 1), (6_000, 0)] {
        roll(&mut log, &mut model);
        assert!(compact(&mut log, &mut model, &ALWAYS, now_ms).unwrap());
        assert_eq!(records(&log).len(), left);
        check(&log, &model);
    }
}

#[test]
fn tombstone_remains_until_all_replicas_are_compacted_beyond_it() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    write(&mut log, &mut model, &record(b"a", Some(b"1")));
    write(&mut log, &mut model, &record(b"a", None));
    for (now_ms, on_others, left) in [(0, 0, 1), (9_000, 1, 1), (9_000, 2, 0)] {
        roll(&mut log, &mut model);
        let end = log.log_end();
        let mut job = log.plan_compaction(&ALWAYS, now_ms, end).unwrap().unwrap();
        job.keep_for_replicas(Offset(on_others));
        while let Some(step) = job.next_step() {
            assert!(log.install_compacted(step.unwrap()).unwrap());
        }
        assert_eq!(records(&log).len(), left, "compacted up to {on_others}");
    }
}

#[test]
fn tombstone_remains_while_the_clock_may_be_wrong() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    write(&mut log, &mut model, &record(b"a", None));
    for (now_ms, left) in
        [(None, 1), (Some(5_000), 1), (None, 1), (Some(5_999), 1), (None, 1), (Some(6_000), 0)]
    {
        roll(&mut log, &mut model);
        let end = log.log_end();
        let mut job = log.plan_compaction(&ALWAYS, now_ms, end).unwrap().unwrap();
        while let Some(step) = job.next_step() {
            log.install_compacted(step.unwrap()).unwrap();
        }
        assert_eq!(records(&log).len(), left, "at {now_ms:?}");
    }
}

#[test]
fn aborted_records_are_removed_before_their_marker() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
    let end = |result| {
        let control = ControlRecord { result, coordinator_epoch: 0 };
        Bytes::from(BatchBuilder::end_transaction(stamp, control, 9).build(Offset(0)).unwrap())
    };
    let data = |base_sequence, value: &[u8]| {
        let stamp = ProducerStamp { base_sequence, ..stamp };
        let mut builder = BatchBuilder::default().producer(stamp).transactional();
        Bytes::from(builder.record(0, Some(b"k"), Some(value)).build(Offset(0)).unwrap())
    };
    write(&mut log, &mut model, &data(0, b"committed"));
    write(&mut log, &mut model, &end(TransactionResult::Commit));
    write(&mut log, &mut model, &data(1, b"aborted"));
    write(&mut log, &mut model, &end(TransactionResult::Abort));
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    let values: Vec<_> = records(&log).into_iter().filter(|(_, key, _)| key == b"k").collect();
    assert_eq!(
        values,
        [(0, b"k".to_vec(), Some(b"committed".to_vec()))],
        "an aborted record does not replace others"
    );
    check(&log, &model);
    assert_eq!(log.aborted_transactions(&(Offset(0)..log.log_end())).len(), 1);
    let stored_state = log.derived.clone();
    // Newer records of the producer allow that its old batch is removed, and then the marker.
    write(&mut log, &mut model, &data(2, b"newer"));
    write(&mut log, &mut model, &end(TransactionResult::Commit));
    for now_ms in [0, 0, 1_000] {
        roll(&mut log, &mut model);
        assert!(compact(&mut log, &mut model, &ALWAYS, now_ms).unwrap());
        check(&log, &model);
    }
    assert_eq!(log.aborted_transactions(&(Offset(0)..log.log_end())), []);
    let bytes = read_all(&log, Offset(0), 1 << 20).unwrap();
    let markers = Batch::all(&bytes).filter(|batch| batch.as_ref().unwrap().header().attributes.is_control());
    assert_eq!(markers.count(), 1, "only the marker of the remaining transaction is left");
    drop(log);
    // An older stored state still contains the transaction. A consumer would skip all later records
    // of the producer.
    for name in disk.list(Path::new(DIR)).unwrap().into_iter().map(|file| file.name) {
        let path = Path::new(DIR).join(&name);
        if name == "checkpoint" {
            disk.remove(&path).unwrap();
        } else if name.ends_with(".snapshot") {
            let files = crate::OpenFiles::new(Arc::new(disk.clone()), 8);
            let mut derived = crate::checkpoint::read_snapshot(&files, &path).unwrap().unwrap();
            derived.transactions = stored_state.transactions.clone();
            let derived = crate::checkpoint::encode_derived(&derived);
            crate::checkpoint::write_snapshot(&files, &path, &derived).unwrap();
        }
    }
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(log.aborted_transactions(&(Offset(0)..log.log_end())), []);
    check_committed(&log, &model);
}

#[test]
fn sequence_numbers_can_be_restored_from_compacted_batches() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    let numbered = |base_sequence| {
        let stamp = ProducerStamp { id: ProducerId(3), epoch: 2, base_sequence };
        let mut builder = BatchBuilder::default().producer(stamp);
        Bytes::from(builder.record(0, Some(b"k"), Some(b"v")).build(Offset(0)).unwrap())
    };
    (0..4).for_each(|sequence| write(&mut log, &mut model, &numbered(sequence)));
    write(&mut log, &mut model, &record(b"k", Some(b"newer")));
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    drop(log);
    let dir = Path::new(DIR);
    for file in disk.list(dir).unwrap() {
        if !file.name.ends_with(".log") && !file.name.ends_with(".frames") {
            disk.remove(&dir.join(file.name)).unwrap();
        }
    }
    let (mut log, _) = open(&disk, options()).unwrap();
    let results = log.append(&[numbered(3), numbered(4)], EPOCH, Origin::Client, 0).unwrap();
    assert!(results[0].as_ref().unwrap().duplicate && !results[1].as_ref().unwrap().duplicate);
    let gap = log.append(&[numbered(9)], EPOCH, Origin::Client, 0).unwrap();
    assert!(matches!(gap[0], Err(RejectedBatch::Producer(_))));
}

#[test]
fn small_segments_are_merged() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    for seed in 0..300 {
        write(&mut log, &mut model, &keyed_batch(seed));
    }
    commit_markers().iter().for_each(|commit| write(&mut log, &mut model, commit));
    roll(&mut log, &mut model);
    let segments = log.segment_count();
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    assert!(!compact(&mut log, &mut model, &ALWAYS, 0).unwrap(), "there are no new records");
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    assert!(log.segment_count() < segments / 2, "{} of {segments}", log.segment_count());
    check(&log, &model);
    log.truncate(log.log_end()).unwrap();
    disk.reboot(3);
    let (log, recovered) = open(&disk, options()).unwrap();
    assert_eq!(recovered.damage, []);
    check(&log, &model);
}

#[test]
fn planned_reads_are_not_affected_by_a_compaction() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    (0..10).for_each(|_| write(&mut log, &mut model, &record(b"a", Some(&[1; 900]))));
    roll(&mut log, &mut model);
    log.release_memory();
    let plan = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap();
    let ranges = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap().ranges().unwrap();
    let before = model.bytes_from(Offset(0));
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    let read = plan.read().unwrap();
    assert!(read.pieces.concat() == before);
    let sent = ranges.iter().flat_map(|range| {
        let mut bytes = vec![0; range.len];
        range.file.read_at(&mut bytes, range.position).unwrap();
        bytes
    });
    assert!(sent.eq(before), "zero-copy sends are not affected either");
}

#[test]
fn only_old_and_replicated_records_are_compacted() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    for at in 0..8 {
        let mut builder = BatchBuilder::default();
        let batch = builder.record(at * 100, Some(b"a"), Some(&[1; 1_900])).build(Offset(0)).unwrap().into();
        write(&mut log, &mut model, &batch);
    }
    log.flush().unwrap();
    let end = log.log_end();
    let job = |log: &mut Log, settings: &CompactionOptions, now_ms, high_watermark| {
        log.plan_compaction(settings, now_ms, Offset(high_watermark)).unwrap().is_some()
    };
    let old = CompactionOptions { min_lag_ms: 1_000, ..ALWAYS };
    assert!(job(&mut log, &ALWAYS, 0, end.0));
    assert!(!job(&mut log, &ALWAYS, 0, 1), "no complete segment is replicated");
    assert!(!job(&mut log, &old, 1_000, end.0), "the records are too new");
    assert!(job(&mut log, &old, 1_100, end.0));
    let mostly = CompactionOptions { min_dirty_ratio: 0.9, ..ALWAYS };
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    roll(&mut log, &mut model);
    roll(&mut log, &mut model);
    let end = log.log_end().0;
    assert!(
        !job(&mut log, &CompactionOptions { min_dirty_ratio: 1.0, ..ALWAYS }, 0, end),
        "the dirty ratio is too low"
    );
    assert!(
        job(&mut log, &CompactionOptions { max_lag_ms: 10, ..mostly }, 1 << 40, end),
        "the maximum lag is exceeded"
    );
}

/// With `cleanup.policy=compact,delete`.
#[test]
fn segments_deleted_during_a_compaction_stay_deleted() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    (0..40).for_each(|seed| write(&mut log, &mut model, &keyed_batch(seed)));
    commit_markers().iter().for_each(|commit| write(&mut log, &mut model, commit));
    roll(&mut log, &mut model);
    let end = log.log_end();
    let mut job = log.plan_compaction(&ALWAYS, 0, end).unwrap().unwrap();
    let step = job.next_step().unwrap().unwrap();
    let retention = RetentionOptions { max_age_ms: None, max_bytes: Some(9_000), segments_per_pass: 2 };
    assert_eq!(retain(&mut log, &mut model, &retention, 0).unwrap(), 2);
    assert!(!log.install_compacted(step).unwrap(), "the old segments were deleted");
    drop(job);
    check(&log, &model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap(), "the remaining segments are compacted");
    check(&log, &model);
    assert!(disk.list(Path::new(DIR)).unwrap().iter().all(|file| !file.name.ends_with(".new")));
    while retain(&mut log, &mut model, &retention, 0).unwrap() > 0 {
        check(&log, &model);
    }
    assert!(log.size_bytes() < 9_000 + 4_000);
    log.close().unwrap();
    check(&open(&disk, options()).unwrap().0, &model);
}

#[test]
fn truncation_cancels_a_compaction_step() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut model = Model::default();
    (0..12).for_each(|_| write(&mut log, &mut model, &record(b"a", Some(&[1; 900]))));
    roll(&mut log, &mut model);
    let end = log.log_end();
    let mut job = log.plan_compaction(&ALWAYS, 0, end).unwrap().unwrap();
    let step = job.next_step().unwrap().unwrap();
    log.truncate(Offset(9)).unwrap();
    model.truncate(Offset(9));
    assert!(
        !log.install_compacted(step).unwrap(),
        "the truncation may have removed the last record of the key"
    );
    drop(job);
    check(&log, &model);
    roll(&mut log, &mut model);
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    check(&log, &model);
}

#[test]
fn records_without_a_key_are_rejected() {
    let rules = BatchRules { records: RecordCheck::Keys, ..BatchRules::default() };
    let (mut log, _) = open(&SimDisk::new(), crate::LogOptions { rules, ..options() }).unwrap();
    let mut builder = BatchBuilder::default();
    let batch = builder.record(0, Some(b"k"), None).record(0, None, None).record(0, None, Some(b"v"));
    let results = log.append(&[batch.build(Offset(0)).unwrap().into()], EPOCH, Origin::Client, 0).unwrap();
    assert_eq!(results, [Err(RejectedBatch::Invalid(InvalidBatch::NullKeys(vec![1, 2])))]);
}

#[test]
fn damage_ends_a_compaction_until_it_is_repaired() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    (0..12).for_each(|_| write(&mut log, &mut model, &record(b"a", Some(&[1; 900]))));
    roll(&mut log, &mut model);
    let path = |suffix| Path::new("log").join(crate::segment::file_name(Offset(0), suffix));
    let fail = |log: &mut Log| {
        let end = log.log_end();
        let mut job = log.plan_compaction(&ALWAYS, 0, end).unwrap().unwrap();
        let Some(Err(LogError::Damaged(damage))) = job.next_step() else {
            panic!("the damage was not found")
        };
        assert!(job.next_step().is_none());
        damage
    };
    disk.damage(&path("frames"), |bytes| bytes[40] ^= 1).unwrap();
    let damage = fail(&mut log);
    assert_eq!(log.confirm_damage(&damage).unwrap(), [], "only the index is damaged");
    disk.damage(&path("log"), |bytes| bytes[100] ^= 1).unwrap();
    let damage = fail(&mut log);
    assert_eq!(log.confirm_damage(&damage).unwrap(), [Offset(0)..Offset(1)]);
    let end = log.log_end();
    assert!(log.plan_compaction(&ALWAYS, 0, end).unwrap().is_none(), "records are missing");
    let job = log.plan_fill(Offset(0)..Offset(1), model.batches[0].1.clone()).unwrap();
    assert!(log.install_filled(job.run().unwrap()).unwrap());
    assert!(compact(&mut log, &mut model, &ALWAYS, 0).unwrap());
    check(&log, &model);
}

/// Runs a complete compaction without a model.
fn compact_once(log: &mut Log, settings: &CompactionOptions) {
    let end = log.log_end();
    let Some(mut job) = log.plan_compaction(settings, 0, end).unwrap() else { return };
    while let Some(step) = job.next_step() {
        assert!(log.install_compacted(step.unwrap()).unwrap());
    }
}

#[test]
fn batch_with_more_keys_than_the_buffer_needs_several_rounds() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let keys: Vec<Vec<u8>> = (0..30).map(|key| format!("key {key}").into_bytes()).collect();
    let batch = |value: &[u8]| {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        keys.iter().for_each(|key| {
            builder.record(0, Some(key), Some(value));
        });
        Bytes::from(builder.build(Offset(0)).unwrap())
    };
    append(&mut log, &[batch(b"old"), batch(b"new")], EPOCH).unwrap();
    roll(&mut log, &mut Model::default());
    let settings = CompactionOptions { buffer_bytes: 24 * 10, ..ALWAYS };
    let mut rounds = 0;
    while records(&log).len() > keys.len() {
        let before = log.compacted_until();
        compact_once(&mut log, &settings);
        assert!(log.compacted_until() > before, "each round makes progress");
        rounds += 1;
    }
    assert!(rounds > 3, "30 keys need only {rounds} rounds with 9 keys each");
    let expected = keys.iter().zip(30..).map(|(key, offset)| (offset, key.clone(), Some(b"new".to_vec())));
    assert_eq!(records(&log), expected.collect::<Vec<_>>());
}

/// A topic can become compacted after its records were stored without validation.
#[test]
fn unreadable_batch_does_not_stop_compaction() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let mut unreadable = record(b"a", Some(b"unreadable")).to_vec();
    let mut header = BatchHeader::parse(&unreadable).unwrap();
    header.attributes = header.attributes.with_compression(Compression::Zstd);
    header.crc = header.compute_crc(&unreadable[HEADER_BYTES..]);
    unreadable[..HEADER_BYTES].copy_from_slice(&header.encode());
    let batches = [record(b"a", Some(b"1")), unreadable.into(), record(b"a", Some(b"2"))];
    append(&mut log, &batches, EPOCH).unwrap();
    roll(&mut log, &mut Model::default());
    compact_once(&mut log, &ALWAYS);
    assert!(log.compacted_until() > Offset(2));
    let bytes = read_all(&log, Offset(0), 1 << 20).unwrap();
    let offsets = Batch::all(&bytes).map(|batch| batch.unwrap().header().base_offset.0);
    assert_eq!(
        offsets.take(2).collect::<Vec<_>>(),
        [1, 2],
        "the unreadable batch remains, and the older record is removed"
    );
}

/// Damages the batch at `offset`. Returns the missing range, which includes the gap before it.
fn lose(disk: &SimDisk, log: &mut Log, offset: i64) -> std::ops::Range<Offset> {
    super::repair::damage_batch(disk, log, &(Offset(offset)..Offset(offset + 1)));
    super::repair::scrub(log).unwrap();
    log.missing()[0].clone()
}

fn fill(log: &mut Log, range: std::ops::Range<Offset>, records: Vec<u8>) {
    let job = log.plan_fill(range, records.into()).unwrap();
    assert!(log.install_filled(job.run().unwrap()).unwrap());
}

#[test]
fn a_fill_does_not_let_a_record_outlive_its_tombstone() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    let (mut log, _) = open(&disk, options()).unwrap();
    write(&mut log, &mut model, &record(b"a", Some(b"deleted")));
    write(&mut log, &mut model, &record(b"b", Some(b"remains")));
    let uncompacted = model.bytes_from(Offset(0));
    write(&mut log, &mut model, &record(b"a", None));
    roll(&mut log, &mut model);
    let options_without_retention = CompactionOptions { delete_retention_ms: 0, ..ALWAYS };
    compact_once(&mut log, &options_without_retention);
    let range = lose(&disk, &mut log, 1);
    assert_eq!(log.compacted_for_replicas(), Offset(0));
    fill(&mut log, range, uncompacted);
    drop(log);
    disk.reboot(1);
    let (mut log, _) = open(&disk, options()).unwrap();
    roll(&mut log, &mut model);
    compact_once(&mut log, &options_without_retention);
    assert_eq!(records(&log), [(1, b"b".to_vec(), Some(b"remains".to_vec()))]);
}

#[test]
fn a_fill_without_the_last_batch_of_a_segment_leaves_no_loss() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    let (mut log, _) = open(&disk, options()).unwrap();
    write(&mut log, &mut model, &record(b"a", Some(b"remains")));
    write(&mut log, &mut model, &record(b"filler", Some(b"obsolete")));
    roll(&mut log, &mut model);
    let range = lose(&disk, &mut log, 1);
    fill(&mut log, range, Vec::new());
    log.close().unwrap();
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(log.missing(), []);
    assert_eq!(records(&log).len(), 1);
}

#[test]
fn a_fill_waits_for_a_running_compaction() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    let (mut log, _) = open(&disk, options()).unwrap();
    roll(&mut log, &mut model);
    let job = log.plan_compaction(&ALWAYS, 0, model.end).unwrap().unwrap();
    let range = lose(&disk, &mut log, 0);
    assert!(matches!(log.plan_fill(range.clone(), Bytes::new()), Err(crate::FillError::Compacting)));
    drop(job);
    fill(&mut log, range, Vec::new());
}

#[test]
fn a_fill_without_an_abort_marker_forgets_its_transaction() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    let (mut log, _) = open(&disk, options()).unwrap();
    let stamp = ProducerStamp { id: ProducerId(1), epoch: 0, base_sequence: 0 };
    let abort = ControlRecord { result: TransactionResult::Abort, coordinator_epoch: 0 };
    let mut data = BatchBuilder::default().producer(stamp).transactional();
    data.record(0, Some(b"a"), Some(b"1"));
    let mut next = BatchBuilder::default().producer(ProducerStamp { base_sequence: 1, ..stamp });
    next.record(0, Some(b"a"), Some(b"2"));
    for builder in [data, BatchBuilder::end_transaction(stamp, abort, 0), next] {
        write(&mut log, &mut model, &builder.build(Offset(0)).unwrap().into());
    }
    roll(&mut log, &mut model);
    compact_once(&mut log, &ALWAYS);
    let aborted = |log: &Log| log.derived.transactions.aborted(&(Offset(0)..log.log_end())).len();
    assert_eq!(aborted(&log), 1);
    let range = lose(&disk, &mut log, 1);
    fill(&mut log, range, Vec::new());
    assert_eq!(aborted(&log), 0, "consumers would skip the producer's later transactions");
}

/// Returns a new follower that has fetched the whole log.
fn copy_of(log: &Log, disk: &SimDisk) -> Log {
    let (mut copy, _) = open(disk, options()).unwrap();
    copy.append_replicated(&read_all(log, Offset(0), 1 << 20).unwrap().into()).unwrap();
    copy.flush().unwrap();
    copy
}

/// Returns a log with an aborted record at offset 0 and its marker.
fn log_with_abort(disk: &SimDisk) -> Log {
    let (mut log, _) = open(disk, options()).unwrap();
    let stamp = ProducerStamp { id: ProducerId(1), epoch: 0, base_sequence: 0 };
    let abort = ControlRecord { result: TransactionResult::Abort, coordinator_epoch: 0 };
    let mut data = BatchBuilder::default().producer(stamp).transactional();
    data.record(0, Some(b"a"), Some(b"1"));
    for builder in [data, BatchBuilder::end_transaction(stamp, abort, 0)] {
        append(&mut log, &[builder.build(Offset(0)).unwrap().into()], EPOCH).unwrap();
    }
    roll(&mut log, &mut Model::default());
    log
}

#[test]
fn a_fill_without_the_marker_of_an_empty_batch_leaves_no_open_transaction() {
    let disk = SimDisk::new();
    let mut log = log_with_abort(&disk);
    compact_once(&mut log, &ALWAYS);
    let range = lose(&disk, &mut log, 1);
    fill(&mut log, range, Vec::new());
    assert_eq!(copy_of(&log, &SimDisk::new()).last_stable(log.log_end()), log.log_end());
    let mut object = crate::tier::LogObjectBuilder::new(Offset(0), &[]);
    for batch in Batch::all(&read_all(&log, Offset(0), 1 << 20).unwrap()) {
        object.push(&batch.unwrap()).unwrap();
    }
    assert!(object.finish().open.is_empty());
}

#[test]
fn a_copy_keeps_the_abort_marker_of_an_empty_batch() {
    let mut log = log_with_abort(&SimDisk::new());
    compact_once(&mut log, &ALWAYS);
    let mut copy = copy_of(&log, &SimDisk::new());
    for _ in 0..3 {
        roll(&mut copy, &mut Model::default());
        compact_once(&mut copy, &CompactionOptions { delete_retention_ms: 0, ..ALWAYS });
    }
    assert_eq!(records(&copy), records(&log));
}

#[test]
fn a_copy_of_a_compacted_log_counts_as_compacted() {
    let mut log = log_with_abort(&SimDisk::new());
    assert!(!copy_of(&log, &SimDisk::new()).was_ever_compacted());
    compact_once(&mut log, &ALWAYS);
    let disk = SimDisk::new();
    drop(copy_of(&log, &disk));
    disk.reboot(1);
    assert!(open(&disk, options()).unwrap().0.was_ever_compacted());
}

#[test]
fn a_fill_keeps_the_highest_compacted_offset() {
    let disk = SimDisk::new();
    let mut log = log_with_abort(&disk);
    compact_once(&mut log, &ALWAYS);
    let highest = log.compacted_until();
    let range = lose(&disk, &mut log, 1);
    fill(&mut log, range, Vec::new());
    drop(log);
    disk.reboot(1);
    let (mut log, _) = open(&disk, options()).unwrap();
    assert_eq!((log.compacted_until(), log.highest_compacted()), (Offset(0), highest));
    log.truncate(Offset(1)).unwrap();
    roll(&mut log, &mut Model::default());
    drop(log);
    assert_eq!(open(&disk, options()).unwrap().0.highest_compacted(), Offset(1));
}

#[test]
fn a_fill_that_is_too_wide_for_a_segment_proceeds_in_parts() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let at = |offset| {
        let mut builder = BatchBuilder::default().leader_epoch(EPOCH);
        builder.record(0, Some(b"k"), Some(b"v")).build(Offset(offset)).unwrap()
    };
    let offsets = [0, 1, 2, 3, 4, 5, 6].map(|index: i64| index * 1_500_000_000);
    log.append_replicated(&offsets.map(at).concat().into()).unwrap();
    log.flush().unwrap();
    let lost: Vec<_> = log.segments.iter().rev().skip(1).map(crate::segment::Segment::log_path).collect();
    drop(log);
    for path in lost {
        disk.remove(&path).unwrap();
    }
    let (mut log, _) = open(&disk, options()).unwrap();
    // The source is compacted further, so even one gap is too wide.
    let kept = [0, 1, 5, 6].map(|index| offsets[index]);
    while let Some(range) = log.missing().first().cloned() {
        let batches = kept.into_iter().filter(|it| range.contains(&Offset(*it))).flat_map(at).collect();
        fill(&mut log, range, batches);
    }
    log.close().unwrap();
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(log.missing(), []);
    assert_eq!(records(&log).iter().map(|record| record.0).collect::<Vec<_>>(), kept);
}

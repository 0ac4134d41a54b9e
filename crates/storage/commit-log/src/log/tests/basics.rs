//! Tests of normal operation, without crashes or errors.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder, BatchRules, InvalidBatch, ProducerId, ProducerStamp, TimestampType};

use super::support::{DIR, Model, append, batch, check, open, options, read_all, write};
use crate::write_queue::SegmentFile;
use crate::{
    Log, LogError, LogOptions, OpenFiles, Origin, RejectedBatch, ReplicaError, RetentionOptions,
    TimestampMatch, TimestampSpec,
    checkpoint::read_snapshot,
    derived::ProducerError,
    disk::{
        Disk as _,
        sim::{Random, SimDisk},
    },
    segment::file_name,
};

const EPOCH: LeaderEpoch = LeaderEpoch(3);

fn plain(timestamp_ms: i64, records: usize) -> Bytes {
    let mut builder = BatchBuilder::default();
    for record in 0..records {
        builder.record(timestamp_ms + i64::try_from(record).unwrap(), Some(b"k"), Some(&[7; 100]));
    }
    builder.build(Offset(0)).unwrap().into()
}

fn log_with_batches(disk: &SimDisk, batches: u64) -> (Log, Model) {
    let (mut log, _) = open(disk, options()).unwrap();
    let mut model = Model::default();
    for seed in 0..batches {
        append(&mut log, &[batch(seed)], EPOCH).unwrap();
        model.append(&batch(seed), EPOCH);
    }
    (log, model)
}

#[test]
fn appended_records_can_be_read_after_reopening() {
    let disk = SimDisk::new();
    let (log, model) = log_with_batches(&disk, 60);
    assert!(log.segment_count() > 3);
    check(&log, &model);
    log.close().unwrap();
    let (log, recovered) = open(&disk, options()).unwrap();
    assert!(recovered.clean && recovered.scanned_bytes == 0, "{recovered:?}");
    check(&log, &model);
}

#[test]
fn a_read_from_disk_stops_after_the_batch_with_the_last_offset() {
    let disk = SimDisk::new();
    let (log, model) = log_with_batches(&disk, 60);
    log.close().unwrap();
    let (log, _) = open(&disk, options()).unwrap();
    for (offsets, _) in &model.batches {
        for from in [Offset(0), offsets.start] {
            for last in [offsets.start, offsets.end + -1] {
                let mut plan = log.plan_read(from, log.log_end(), usize::MAX).unwrap();
                plan.stop_after(last);
                assert_eq!(plan.read().unwrap().next, offsets.end, "{from} to {last}");
            }
        }
    }
    let mut plan = log.plan_read(Offset(0), log.log_end(), usize::MAX).unwrap();
    plan.stop_after(Offset(i64::MAX));
    assert_eq!(plan.read().unwrap().next, log.log_end());
}

/// The topic of the first log was restored, or the replica moved to another disk and back.
#[test]
fn a_log_can_return_to_a_directory_that_another_log_used() {
    let root = tempfile::tempdir().unwrap();
    let [dir, away] = ["orders-0", "away"].map(|name| root.path().join(name));
    let files = Arc::new(OpenFiles::default());
    let open = || Log::open(&dir, Arc::clone(&files), options()).unwrap();
    let write = |records| {
        let (mut log, _) = open();
        append(&mut log, &[plain(0, records)], EPOCH).unwrap();
        log.close().unwrap();
    };
    write(1);
    std::fs::rename(&dir, &away).unwrap();
    write(2);
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&away, &dir).unwrap();
    let (mut log, recovered) = open();
    assert!(recovered.clean, "{recovered:?}");
    append(&mut log, &[plain(0, 1)], EPOCH).unwrap();
    log.close().unwrap();
    // Another process opens the files again.
    let (log, _) = Log::open(&dir, Arc::default(), options()).unwrap();
    let read = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap().read().unwrap();
    assert_eq!((log.log_end(), read.size_bytes()), (Offset(2), 2 * plain(0, 1).len()));
}

#[test]
fn segments_are_limited_by_size_time_and_index() {
    let segments = |options: LogOptions, timestamps: &[i64]| {
        let (mut log, _) = open(&SimDisk::new(), options).unwrap();
        for timestamp_ms in timestamps {
            append(&mut log, &[plain(*timestamp_ms, 1)], LeaderEpoch(0)).unwrap();
        }
        log.segments.iter().map(|segment| segment.base.0).collect::<Vec<_>>()
    };
    let size_bytes = u32::try_from(plain(0, 1).len()).unwrap();
    let unbounded =
        LogOptions { segment_bytes: u32::MAX, segment_ms: i64::MAX, index_bytes: u32::MAX, ..options() };
    assert_eq!(segments(LogOptions { segment_bytes: 3 * size_bytes, ..unbounded }, &[0; 7]), [0, 3, 6]);
    assert_eq!(segments(LogOptions { index_bytes: 5 * 32 + 31, ..unbounded }, &[0; 11]), [0, 5, 10]);
    // A batch without a timestamp does not affect the time limit of a segment.
    let timely = LogOptions { segment_ms: 100, ..unbounded };
    assert_eq!(segments(timely, &[-1, 1_000, 900, 1_100, -1, 1_101, 1_201, 1_202]), [0, 5, 7]);
}

#[test]
fn open_after_clean_shutdown_makes_few_calls() {
    let disk = SimDisk::new();
    let (log, _) = log_with_batches(&disk, 60);
    let segments = log.segment_count() as u64;
    log.close().unwrap();
    let calls = disk.calls();
    let (log, _) = open(&disk, options()).unwrap();
    assert!(
        disk.calls() - calls <= 6 + 2 * segments,
        "{} calls for {segments} segments",
        disk.calls() - calls
    );
    drop(log);
    assert!(open(&disk, options()).unwrap().1.clean, "opening a log does not change it");
}

#[test]
fn the_mark_of_a_clean_shutdown_needs_no_write_of_its_own() {
    let calls_with = |end: fn(crate::Log)| {
        let disk = SimDisk::new();
        end(log_with_batches(&disk, 3).0);
        disk.calls()
    };
    assert_eq!(calls_with(|log| log.close().unwrap()), calls_with(|mut log| assert!(log.flush().is_ok())));
}

#[test]
fn read_within_a_batch_returns_the_whole_batch() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    append(&mut log, &[plain(0, 5), plain(10, 5)], EPOCH).unwrap();
    for at in 0..5 {
        let read = log.plan_read(Offset(at), Offset(10), 1).unwrap().read().unwrap();
        assert_eq!((read.size_bytes(), read.next), (plain(0, 5).len(), Offset(5)));
    }
    let read = log.plan_read(Offset(2), Offset(7), 1 << 20).unwrap().read().unwrap();
    assert_eq!(read.next, Offset(5), "the second batch ends above the limit");
    let outside = log.plan_read(Offset(11), Offset(10), 1).err();
    assert!(matches!(outside, Some(LogError::OutOfRange { .. })));
    assert_eq!(log.plan_read(Offset(10), Offset(10), 1).unwrap().read().unwrap().size_bytes(), 0);
}

#[test]
fn read_at_the_end_needs_no_disk() {
    let disk = SimDisk::new();
    let (mut log, _) = log_with_batches(&disk, 20);
    let end = log.log_end();
    append(&mut log, &[plain(0, 3)], EPOCH).unwrap();
    let calls = disk.calls();
    let plan = log.plan_read(end, log.log_end(), 1 << 20).unwrap();
    assert!(plan.is_ready());
    assert_eq!(plan.read().unwrap().size_bytes(), plain(0, 3).len());
    assert_eq!(disk.calls(), calls);
}

#[test]
fn file_ranges_match_a_read() {
    let (log, model) = log_with_batches(&SimDisk::new(), 30);
    let ranges = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap().ranges().unwrap();
    let bytes = ranges.iter().flat_map(|range| {
        let mut bytes = vec![0; range.len];
        assert_eq!(range.file.read_at(&mut bytes, range.position).unwrap(), range.len);
        bytes
    });
    assert!(bytes.eq(model.bytes_from(Offset(0))));
}

#[test]
fn planned_read_is_not_affected_by_appends() {
    let (mut log, model) = log_with_batches(&SimDisk::new(), 40);
    let plan = log.plan_read(Offset(0), log.log_end(), 2_000).unwrap();
    append(&mut log, &[batch(99)], EPOCH).unwrap();
    let read = plan.read().unwrap();
    let bytes: Vec<u8> = read.pieces.iter().flatten().copied().collect();
    assert!(model.bytes_from(Offset(0)).starts_with(&bytes) && !bytes.is_empty());
}

#[test]
fn flush_covers_records_that_were_appended_before_it() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    let job = log.start_flush().unwrap().unwrap();
    append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    assert!(log.start_flush().unwrap().is_none(), "only one flush runs at a time");
    assert_eq!(log.acknowledged(), Offset(0));
    assert_eq!(log.complete_flush(job.run()).unwrap().offset(), Offset(2));
    assert_eq!(log.flush().unwrap().offset(), Offset(4));
    assert_eq!(log.acknowledged(), Offset(4));
}

#[test]
fn truncation_cancels_a_running_flush() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    append(&mut log, &[plain(0, 2), plain(0, 2)], EPOCH).unwrap();
    let job = log.start_flush().unwrap().unwrap();
    assert_eq!(log.truncate(Offset(2)).unwrap(), Offset(2));
    append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    assert_eq!(log.complete_flush(job.run()).unwrap().offset(), Offset(2));
    assert_eq!(log.context.checkpoint.current().recovery_point, Offset(0));
}

#[test]
fn flush_needs_one_sync_and_runs_without_a_checkpoint() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    log.flush().unwrap();
    for _ in 0..3 {
        append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
        let calls = disk.calls();
        let job = log.start_flush().unwrap().unwrap();
        log.complete_flush(job.run()).unwrap();
        assert_eq!(disk.calls(), calls + 1);
        assert!(!log.checkpoint_due());
    }
    let segments = log.segment_count();
    while log.segment_count() == segments {
        append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    }
    let job = log.start_flush().unwrap().unwrap();
    assert!(log.start_checkpoint().unwrap().is_none(), "the records are not durable yet");
    log.complete_flush(job.run()).unwrap();
    let recovery_point = log.context.checkpoint.current().recovery_point;
    let end = log.log_end();
    let job = log.start_checkpoint().unwrap().unwrap();
    assert!(log.start_checkpoint().unwrap().is_none(), "only one checkpoint runs at a time");
    assert_eq!(log.context.checkpoint.current().recovery_point, recovery_point);
    log.complete_checkpoint(job.run()).unwrap();
    assert_eq!(log.context.checkpoint.current().recovery_point, end);
}

#[test]
fn each_segment_gets_a_snapshot() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let grow = |log: &mut Log| {
        let segments = log.segment_count();
        while log.segment_count() == segments {
            append(log, &[plain(0, 2)], EPOCH).unwrap();
        }
        let job = log.start_flush().unwrap().unwrap();
        log.complete_flush(job.run()).unwrap();
    };
    grow(&mut log);
    let overtaken = log.start_checkpoint().unwrap().unwrap();
    grow(&mut log);
    log.complete_checkpoint(overtaken.run()).unwrap();
    grow(&mut log);
    let void = log.start_checkpoint().unwrap().unwrap();
    let end = log.log_end();
    assert_eq!(log.truncate(Offset(end.0 - 1)).unwrap(), Offset(end.0 - 2));
    log.complete_checkpoint(void.run()).unwrap();
    grow(&mut log);
    let last = log.start_checkpoint().unwrap().unwrap();
    log.complete_checkpoint(last.run()).unwrap();
    for segment in &log.segments[1..] {
        let path = Path::new(DIR).join(file_name(segment.base, "snapshot"));
        assert!(read_snapshot(&log.files, &path).unwrap().is_some(), "{}", path.display());
    }
}

#[test]
fn jobs_of_an_earlier_instance_have_no_effect() {
    let disk = SimDisk::new();
    let (mut old, _) = open(&disk, options()).unwrap();
    while old.segment_count() < 3 {
        append(&mut old, &[plain(0, 2)], EPOCH).unwrap();
    }
    let flush = old.start_flush().unwrap().unwrap();
    old.complete_flush(flush.run()).unwrap();
    let checkpoint = old.start_checkpoint().unwrap().unwrap();
    append(&mut old, &[plain(0, 2)], EPOCH).unwrap();
    let flush = old.start_flush().unwrap().unwrap();
    old.cancel_jobs();
    let (mut log, _) = open(&disk, options()).unwrap();
    log.truncate(Offset(2)).unwrap();
    append(&mut log, &[plain(0, 2)], EPOCH).unwrap();
    let theirs = log.start_flush().unwrap().unwrap();
    assert_eq!(log.complete_flush(flush.run()).unwrap().offset(), Offset(2));
    log.complete_checkpoint(checkpoint.run()).unwrap();
    assert_eq!(log.context.checkpoint.current().recovery_point, Offset(2));
    assert_eq!(log.complete_flush(theirs.run()).unwrap().offset(), Offset(4));
    drop(log);
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(log.log_end(), Offset(4));
}

#[test]
fn each_batch_is_accepted_or_rejected_separately() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let stamp = ProducerStamp { id: ProducerId(1), epoch: 0, base_sequence: 0 };
    let numbered = |base_sequence| {
        let stamp = ProducerStamp { base_sequence, ..stamp };
        Bytes::from(BatchBuilder::default().producer(stamp).record(0, None, None).build(Offset(0)).unwrap())
    };
    let batches = [numbered(0), plain(0, 1).slice(..70), numbered(1), numbered(0), numbered(7)];
    let results = log.append(&batches, EPOCH, Origin::Client, 0).unwrap();
    let offsets: Vec<_> =
        results.iter().flatten().map(|appended| (appended.base_offset.0, appended.duplicate)).collect();
    assert_eq!(offsets, [(0, false), (1, false), (0, true)]);
    assert!(matches!(results[1], Err(RejectedBatch::Invalid(InvalidBatch::Corrupt(_)))));
    assert!(matches!(results[4], Err(RejectedBatch::Producer(ProducerError::OutOfOrder { .. }))));
    let old = log.append(&[plain(0, 1)], LeaderEpoch(2), Origin::Client, 0).unwrap();
    assert_eq!(old[0], Err(RejectedBatch::OldEpoch { epoch: LeaderEpoch(2), latest: EPOCH }));
}

#[test]
fn log_append_time_updates_the_crc() {
    let rules = BatchRules { timestamp_type: TimestampType::LogAppendTime, ..BatchRules::default() };
    let (mut log, _) = open(&SimDisk::new(), crate::LogOptions { rules, ..options() }).unwrap();
    let results = log.append(&[plain(5, 3)], EPOCH, Origin::Client, 777).unwrap();
    assert_eq!(results[0].as_ref().unwrap().log_append_time_ms, 777);
    let bytes = read_all(&log, Offset(0), 1).unwrap();
    let (stored, _) = record_batch::Batch::split_first(&bytes).unwrap();
    stored.check_crc().unwrap();
    let payload = stored.payload(1 << 20).unwrap();
    assert!(payload.records().all(|record| record.unwrap().timestamp_ms == 777));
}

#[test]
fn follower_stores_the_same_bytes_as_the_leader() {
    let (leader, model) = log_with_batches(&SimDisk::new(), 30);
    let (mut follower, _) = open(&SimDisk::new(), options()).unwrap();
    let bytes = Bytes::from(model.bytes_from(Offset(0)));
    follower.append_replicated(&bytes.slice(..bytes.len() / 2)).unwrap();
    assert!(
        follower.log_end() > Offset(0) && follower.log_end() < leader.log_end(),
        "the truncated batch is ignored"
    );
    let rest = leader.plan_read(follower.log_end(), leader.log_end(), usize::MAX).unwrap().read().unwrap();
    let rest: Bytes = rest.pieces.concat().into();
    follower.append_replicated(&rest).unwrap();
    check(&follower, &model);
    assert!(matches!(follower.append_replicated(&rest), Err(ReplicaError::NotNext { .. })));
}

/// If records were deleted, the log of a leader can start within a batch. A follower that begins
/// there receives the whole batch.
#[test]
fn empty_log_begins_with_the_batch_that_contains_its_start() {
    let disk = SimDisk::new();
    let (mut leader, _) = open(&SimDisk::new(), options()).unwrap();
    append(&mut leader, &[plain(0, 4), plain(9, 5)], EPOCH).unwrap();
    let stored = Bytes::from(read_all(&leader, Offset(0), usize::MAX).unwrap());
    let (mut follower, _) = open(&disk, options()).unwrap();
    follower.reset(Offset(3)).unwrap();
    let first_bytes = Batch::split_first(&stored).unwrap().0.bytes().len();
    let end = follower.append_replicated(&stored.slice(first_bytes..)).unwrap();
    assert_eq!((end, follower.log_start()), (Offset(9), Offset(3)), "a gap does not change the start offset");
    let behind = follower.append_replicated(&stored);
    assert!(matches!(behind, Err(ReplicaError::NotNext { .. })), "only an empty log may begin earlier");

    follower.reset(Offset(3)).unwrap();
    assert_eq!(follower.append_replicated(&stored).unwrap(), Offset(9));
    assert_eq!(follower.log_start(), Offset(0));
    follower.advance_start(Offset(3), 1).unwrap();
    follower.close().unwrap();
    let (follower, _) = open(&disk, options()).unwrap();
    assert_eq!((follower.log_start(), follower.log_end()), (Offset(3), Offset(9)));
    assert_eq!(read_all(&follower, Offset(3), usize::MAX).unwrap(), stored);

    let (mut before, _) = open(&SimDisk::new(), options()).unwrap();
    before.reset(Offset(9)).unwrap();
    assert!(matches!(before.append_replicated(&stored), Err(ReplicaError::NotNext { .. })));
}

#[test]
fn search_by_timestamp_returns_the_record() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    for at in [100, 300, 200, 500, 400] {
        append(&mut log, &[plain(at, 5), plain(at + 50, 5)], EPOCH).unwrap();
    }
    log.release_memory();
    let find = |spec, limit| {
        let found = log.plan_timestamp(spec, Offset(limit)).find().unwrap();
        found.map(|TimestampMatch { offset, timestamp_ms, .. }| (offset.0, timestamp_ms))
    };
    assert_eq!(find(TimestampSpec::At(0), 50), Some((0, 100)));
    assert_eq!(find(TimestampSpec::At(103), 50), Some((3, 103)));
    assert_eq!(find(TimestampSpec::At(105), 50), Some((5, 150)));
    assert_eq!(find(TimestampSpec::At(200), 50), Some((10, 300)), "the match with the lowest offset");
    assert_eq!(find(TimestampSpec::At(500), 50), Some((30, 500)));
    assert_eq!(find(TimestampSpec::At(555), 50), None);
    assert_eq!(find(TimestampSpec::At(500), 30), None, "the match is above the limit");
    assert_eq!(find(TimestampSpec::Max, 50), Some((39, 554)), "the offset of the record, not of its batch");
    assert_eq!(find(TimestampSpec::Max, 30), Some((19, 354)));
    assert_eq!(find(TimestampSpec::Max, 0), None);
}

#[test]
fn search_by_timestamp_matches_a_linear_search() {
    let mut random = Random::new(3);
    for _ in 0..4 {
        let mut log = open(&SimDisk::new(), options()).unwrap().0;
        let mut model = Model::default();
        for _ in 0..60 {
            let batch = batch(random.next_u64());
            append(&mut log, std::slice::from_ref(&batch), EPOCH).unwrap();
            model.append(&batch, EPOCH);
        }
        log.release_memory();
        for percent in [0, 3, 30, 31, 60] {
            log.advance_start(Offset(log.log_end().0 * percent / 100), 9).unwrap();
            for (range, _) in model.batches.iter().step_by(7).filter(|(range, _)| range.end > log.log_start())
            {
                let limit = range.end;
                let batches = model.batches.iter().filter(|(range, _)| range.end <= limit);
                let readable: Vec<_> = batches
                    .flat_map(|(_, bytes)| record_timestamps(bytes))
                    .filter(|(offset, _)| *offset >= log.log_start())
                    .collect();
                let find = |spec| {
                    let found = log.plan_timestamp(spec, limit).find().unwrap();
                    found.map(|found| (found.offset, found.timestamp_ms))
                };
                let max = readable.iter().map(|(_, time)| *time).max();
                let first_since = |time| readable.iter().find(|(_, at)| *at >= time).copied();
                assert_eq!(find(TimestampSpec::Max), max.and_then(first_since));
                for time in (900..6_300).step_by(450) {
                    assert_eq!(find(TimestampSpec::At(time)), first_since(time), "{time}");
                }
            }
        }
    }
}

fn record_timestamps(bytes: &[u8]) -> Vec<(Offset, i64)> {
    let (batch, _) = Batch::split_first(bytes).unwrap();
    let payload = batch.payload(1 << 20).unwrap();
    payload
        .records()
        .map(|record| record.map(|record| (record.offset, record.timestamp_ms)).unwrap())
        .collect()
}

#[test]
fn log_start_advances_before_segments_are_deleted() {
    let disk = SimDisk::new();
    let (mut log, mut model) = log_with_batches(&disk, 60);
    let start = log.segments[2].base + 1;
    let segments = log.segment_count();
    log.advance_start(start, 1).unwrap();
    assert_eq!(
        (log.log_start(), log.segment_count()),
        (start, segments - 1),
        "one segment is deleted per pass"
    );
    log.advance_start(start, 9).unwrap();
    assert_eq!(log.segment_count(), segments - 2);
    model.start = start;
    check(&log, &model);
    disk.reboot(1);
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(log.log_start(), log.log_start().max(start), "the log start offset never decreases");
}

#[test]
fn retention_deletes_replicated_records_by_age_and_size() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    for hour in 0..100 {
        append(&mut log, &[plain(hour * 3_600_000, 5)], EPOCH).unwrap();
    }
    let now_ms = 100 * 3_600_000;
    let end = log.log_end();
    let by_age =
        RetentionOptions { max_age_ms: Some(50 * 3_600_000), max_bytes: None, segments_per_pass: usize::MAX };
    assert_eq!(
        log.apply_retention(&by_age, None, end).unwrap(),
        0,
        "the age is unknown without a correct clock"
    );
    assert_eq!(
        log.apply_retention(&by_age, Some(now_ms), Offset(0)).unwrap(),
        0,
        "only replicated records are deleted"
    );
    assert!(log.apply_retention(&by_age, Some(now_ms), end).unwrap() > 0);
    let oldest = log.segments[0].max_timestamp_ms;
    assert!(now_ms - oldest <= 50 * 3_600_000);
    let by_size = RetentionOptions { max_age_ms: None, max_bytes: Some(9_000), segments_per_pass: 1 };
    assert_eq!(log.apply_retention(&by_size, Some(now_ms), end).unwrap(), 1, "the limit per pass");
    while log.apply_retention(&by_size, Some(now_ms), end).unwrap() > 0 {}
    assert!((9_000..13_000).contains(&log.size_bytes()));
    log.apply_retention(&RetentionOptions { max_bytes: Some(0), ..by_age }, Some(now_ms), end).unwrap();
    assert_eq!((log.size_bytes(), log.log_start(), log.log_end()), (0, end, end));
    append(&mut log, &[plain(0, 1)], EPOCH).unwrap();
    assert_eq!(log.log_end(), end + 1);
}

#[test]
fn files_of_deleted_segments_remain_for_the_delay() {
    let disk = SimDisk::new();
    let delayed_files = || {
        let files = disk.list(Path::new(DIR)).unwrap();
        files.into_iter().filter(|file| file.name.ends_with(".deleted")).count()
    };
    let options = LogOptions { file_delete_delay_ms: 1_000, ..options() };
    let (mut log, _) = open(&disk, options.clone()).unwrap();
    for hour in 0..100 {
        append(&mut log, &[plain(hour * 3_600_000, 5)], EPOCH).unwrap();
    }
    let all = RetentionOptions { max_age_ms: None, max_bytes: Some(0), segments_per_pass: 3 };
    let end = log.log_end();
    assert_eq!(log.apply_retention(&all, None, end).unwrap(), 3);
    assert_eq!(delayed_files(), 6, "a `.log` and a `.frames` file per segment");
    assert!(log.plan_file_removal(5_000, 9).is_none());
    assert!(log.plan_file_removal(5_999, 9).is_none());
    assert_eq!(delayed_files(), 6);
    assert_eq!(log.apply_retention(&all, None, end).unwrap(), 3);
    log.plan_file_removal(6_000, 4).unwrap().run().unwrap();
    assert_eq!(delayed_files(), 8, "only four of the older files are removed");
    log.plan_file_removal(7_000, 99).unwrap().run().unwrap();
    assert_eq!(delayed_files(), 0);
    log.apply_retention(&all, None, end).unwrap();
    assert!(delayed_files() > 0);
    drop(log);
    disk.reboot(1);
    let (log, recovered) = open(&disk, options).unwrap();
    assert_eq!((delayed_files(), recovered.damage), (0, vec![]));
    assert_eq!(log.log_end(), end);
}

#[test]
fn records_without_a_timestamp_do_not_expire() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    for _ in 0..20 {
        let mut builder = BatchBuilder::default();
        let batch = builder.record(-1, None, Some(&[1; 900])).build(Offset(0)).unwrap();
        append(&mut log, &[batch.into()], EPOCH).unwrap();
    }
    let by_age = RetentionOptions { max_age_ms: Some(1), max_bytes: None, segments_per_pass: 9 };
    let end = log.log_end();
    assert_eq!(log.apply_retention(&by_age, Some(1 << 40), end).unwrap(), 0);
}

#[test]
fn reset_log_begins_at_the_given_offset() {
    let disk = SimDisk::new();
    let (mut log, _) = log_with_batches(&disk, 40);
    log.reset(Offset(1_000)).unwrap();
    assert_eq!((log.log_start(), log.log_end(), log.latest_epoch()), (Offset(1_000), Offset(1_000), None));
    append(&mut log, &[plain(0, 3)], EPOCH).unwrap();
    log.flush().unwrap();
    disk.reboot(5);
    let (log, recovered) = open(&disk, options()).unwrap();
    assert_eq!((log.log_start(), log.log_end()), (Offset(1_000), Offset(1_003)), "{recovered:?}");
}

#[test]
fn idle_log_releases_files_and_memory() {
    let disk = SimDisk::new();
    let files = Arc::new(crate::OpenFiles::new(Arc::new(disk), 64));
    let (mut log, _) = Log::open(std::path::Path::new(DIR), Arc::clone(&files), options()).unwrap();
    for seed in 0..50 {
        append(&mut log, &[batch(seed)], EPOCH).unwrap();
    }
    log.flush().unwrap();
    let last = log.log_end() + -1;
    let is_busy = |log: &Log| {
        let in_memory = log.plan_read(last, log.log_end(), 1).unwrap().is_ready();
        assert_eq!(
            log.context.writes.held_file(SegmentFile::Log(log.segments.last().unwrap().base)).is_some(),
            in_memory
        );
        in_memory
    };
    for (now_ms, busy) in [(5, true), (1_004, true), (1_005, false), (1_006, false)] {
        log.release_memory_if_idle(now_ms, 1_000);
        assert_eq!(is_busy(&log), busy, "at {now_ms}");
    }
    append(&mut log, &[plain(0, 1)], EPOCH).unwrap();
    log.release_memory_if_idle(3_000, 1_000);
    assert!(
        log.context.writes.held_file(SegmentFile::Log(log.segments.last().unwrap().base)).is_some(),
        "the log was not idle"
    );
}

#[test]
fn the_cache_keeps_no_buffer_that_is_much_larger_than_its_batch() {
    let new_log = || open(&SimDisk::new(), LogOptions::default()).unwrap().0;
    let large = plain(0, 400);
    let buffer = Bytes::from([large.to_vec(), vec![0; large.len()]].concat());
    let mut leader = new_log();
    let mut follower = new_log();
    append(&mut leader, &[crate::detach_batch(buffer.slice(..large.len()), buffer.len())], EPOCH).unwrap();
    assert_eq!(follower.append_replicated(&buffer.slice(..large.len())).unwrap(), Offset(400));
    write(&mut follower).unwrap();
    assert!(buffer.is_unique());
    let read = follower.plan_read(Offset(0), Offset(400), 1).unwrap().read().unwrap();
    assert_eq!(read.size_bytes(), large.len());
    assert_eq!(crate::detach_batch(large.clone(), large.len() + 100).as_ptr(), large.as_ptr());
}

#[test]
fn the_cache_counts_the_entries_of_tiny_batches() {
    let (mut log, _) = open(&SimDisk::new(), options()).unwrap();
    let batches = vec![plain(0, 1); options().tail_bytes / plain(0, 1).len()];
    append(&mut log, &batches, EPOCH).unwrap();
    let is_cached = |from| log.plan_read(from, log.log_end(), 1).unwrap().is_ready();
    assert!(!is_cached(Offset(0)) && is_cached(log.log_end() + -1));
}

#[test]
fn small_segments_in_rapid_succession_need_an_allowance() {
    let (mut log, _) = open(&SimDisk::new(), LogOptions { segment_bytes: 14, ..options() }).unwrap();
    log.files().allow_rapid_segments(3);
    append(&mut log, &vec![plain(0, 1); 100], EPOCH).unwrap();
    assert_eq!(log.segment_count(), 5);
    log.flush().unwrap();
    append(&mut log, &[plain(0, 1)], EPOCH).unwrap();
    assert_eq!(log.segment_count(), 5, "hundreds of logs could end a segment after each sync");
    for _ in 0..60 {
        log.files().allow_rapid_segments(0);
    }
    append(&mut log, &vec![plain(0, 1); 10], EPOCH).unwrap();
    assert_eq!(log.segment_count(), 6, "other logs cannot prevent an occasional segment");
}

/// An open file keeps its disk space after its directory has been deleted.
#[test]
fn a_dropped_log_leaves_no_file_open() {
    let files = Arc::new(OpenFiles::new(Arc::new(SimDisk::new()), 64));
    let (mut log, _) = Log::open(Path::new(DIR), Arc::clone(&files), options()).unwrap();
    for seed in 0..24 {
        append(&mut log, &[batch(seed)], EPOCH).unwrap();
    }
    log.flush().unwrap();
    assert!(log.segments().len() > 2 && files.open_count() > 2);
    drop(log);
    assert_eq!(files.open_count(), 0);
}

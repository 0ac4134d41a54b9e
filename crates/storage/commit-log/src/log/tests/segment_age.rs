//! Tests the age of segments: it depends on the timestamps of records if they are plausible, and on
//! the last write otherwise.

use std::{
    fs::File,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{Batch, BatchBuilder, Compression, HEADER_BYTES, ProducerId, ProducerStamp};

use crate::{Log, LogOptions, OpenFiles, Origin, RetentionOptions, TimestampSpec, disk::RealDisk};

const DAY: i64 = 86_400_000;
const WEEK: RetentionOptions =
    RetentionOptions { max_age_ms: Some(7 * DAY), max_bytes: None, segments_per_pass: 1 };

fn now_ms() -> i64 {
    i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}

fn open(dir: &Path) -> Log {
    let files = Arc::new(OpenFiles::new(Arc::new(RealDisk), 64));
    Log::open(dir, files, LogOptions::default()).unwrap().0
}

/// Creates a log on a real disk with one batch. Its records have the timestamps `times`, but its
/// header contains the maximum timestamp `header_ms`.
fn log_with(dir: &Path, times: &[i64], header_ms: i64) -> Log {
    let mut builder = BatchBuilder::new(Compression::Lz4);
    for time_ms in times {
        builder.record(*time_ms, None, Some(b"value"));
    }
    let mut bytes = builder.build(Offset(0)).unwrap();
    let mut header = *Batch::split_first(&bytes).unwrap().0.header();
    header.max_timestamp_ms = header_ms;
    header.crc = header.compute_crc(&bytes[HEADER_BYTES..]);
    bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
    let mut log = open(dir);
    let results = log.append(&[bytes.into()], LeaderEpoch(0), Origin::Internal, now_ms()).unwrap();
    results.into_iter().for_each(|result| assert!(result.is_ok()));
    log.flush().unwrap();
    log
}

/// Applies a retention of one week after `days`. Returns whether the segment was deleted.
fn is_deleted_after(log: &mut Log, days: i64) -> bool {
    let now_ms = now_ms() + days * DAY;
    if let Some(lookup) = log.plan_write_times(7 * DAY, now_ms) {
        assert_eq!(log.expired_end(&WEEK, Some(now_ms), log.log_end()), Offset(0), "the age is unknown");
        log.set_write_times(lookup.run(0).unwrap());
    }
    if let Some(check) = log.plan_age_check(&WEEK, now_ms) {
        log.complete_age_check(check.run().unwrap());
        assert!(log.plan_age_check(&WEEK, now_ms).is_none(), "the records are read only once");
    }
    let end = log.log_end();
    log.apply_retention(&WEEK, Some(now_ms), end).unwrap() > 0
}

#[test]
fn records_expire_by_timestamp_or_by_the_last_write() {
    let now = now_ms();
    for (case, times, header_ms, is_deleted_at_once) in [
        ("plausible timestamps", vec![now, now + 5], now + 5, false),
        ("records of an old topic", vec![now - 30 * DAY, now - 20 * DAY], now - 20 * DAY, true),
        ("no timestamps, as sent by librdkafka", vec![-1, -1], 0, false),
        ("no timestamp", vec![-1], -1, false),
        ("zero in place of a timestamp", vec![0, 0], 0, false),
        ("a timestamp before 1970", vec![-14_182_940_000], 0, false),
        ("-1 in the header, as sent by old versions of sarama", vec![now], -1, false),
        ("an outdated timestamp in the header", vec![now - 30 * DAY, now], now - 30 * DAY, false),
        ("some records without a timestamp", vec![now - 30 * DAY, -1], now - 30 * DAY, false),
        ("a timestamp in the future", vec![now + 1_000 * DAY], now + 1_000 * DAY, false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_with(dir.path(), &times, header_ms);
        assert_eq!(is_deleted_after(&mut log, 0), is_deleted_at_once, "{case}");
        if !is_deleted_at_once {
            assert!(!is_deleted_after(&mut log, 6), "{case}");
            assert!(is_deleted_after(&mut log, 8), "{case}");
        }
    }
}

#[test]
fn write_with_a_wrong_clock_counts_from_its_correction() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = log_with(dir.path(), &[-1], -1);
    let segment = File::options().append(true).open(log.segments[0].log_path()).unwrap();
    segment.set_modified(SystemTime::now() - Duration::from_secs(30 * 86_400)).unwrap();
    let lookup = log.plan_write_times(7 * DAY, now_ms()).unwrap();
    log.set_write_times(lookup.run(now_ms()).unwrap());
    assert!(!is_deleted_after(&mut log, 6));
    assert!(is_deleted_after(&mut log, 8));
}

#[test]
fn rebuilt_index_has_the_timestamps_that_headers_lack() {
    let dir = tempfile::tempdir().unwrap();
    let now = now_ms();
    let mut log = log_with(dir.path(), &[now, now + 5], -1);
    let find = |log: &Log| log.plan_timestamp(TimestampSpec::At(now + 1), log.log_end()).find().unwrap();
    assert_eq!(find(&log), None);
    let index = log.plan_index_rebuild(Offset(0)).unwrap().run().unwrap();
    assert!(log.install_index(index).unwrap());
    assert_eq!(find(&log).unwrap().offset, Offset(1));
    drop(log);
    let log = open(dir.path());
    assert_eq!(find(&log).unwrap().offset, Offset(1), "the rebuilt index is stored");
}

#[test]
fn retries_are_detected_for_any_record_timestamp() {
    for timestamp_ms in [-1, 5, now_ms()] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence: 0 };
        let mut builder = BatchBuilder::default().producer(stamp);
        let batch: Bytes = builder.record(timestamp_ms, None, None).build(Offset(0)).unwrap().into();
        let send = |log: &mut Log| {
            let results = log.append(std::slice::from_ref(&batch), LeaderEpoch(0), Origin::Client, now_ms());
            results.unwrap().pop().unwrap().unwrap()
        };
        assert!(!send(&mut log).duplicate);
        for monotonic_ms in [300, 600, 1_200] {
            log.expire_producers(monotonic_ms, 1_000);
            assert!(send(&mut log).duplicate, "timestamp {timestamp_ms}");
        }
        log.expire_producers(1_400, 1_000);
        assert_eq!(log.producer_count(), 0, "the producer was idle for more than a second");
    }
}

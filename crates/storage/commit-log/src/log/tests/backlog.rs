//! Tests flush policies without a time limit: the log must still sync before there are too many
//! unsynced bytes.

use common::{LeaderEpoch, Offset};

use super::support::{Model, append, batch, check_recovered, open, options};
use crate::{
    FlushPolicy, Log, LogError, LogOptions,
    disk::sim::{Fault, SimDisk},
};

const EPOCH: LeaderEpoch = LeaderEpoch(3);

/// Maximum size of a batch from [`batch`].
const BATCH_BYTES_MAX: u64 = 3_000;

/// Policies without a time limit.
const POLICIES: [FlushPolicy; 2] = [FlushPolicy::Os, FlushPolicy::Interval { max_ms: i64::MAX }];

fn options_with(flush: FlushPolicy) -> LogOptions {
    LogOptions { flush, segment_bytes: 50_000, unsynced_bytes_max: 5_000, ..options() }
}

/// Returns the number of bytes that a power cut may destroy.
fn unsynced_bytes(log: &Log) -> u64 {
    log.segments.iter().map(|segment| u64::from(segment.size - segment.synced)).sum()
}

/// Appends batches and runs the jobs that are due, like the owner of a log. Returns the number of
/// flushes.
fn run(log: &mut Log, model: &mut Model, batches: u64, durable: &mut Offset) -> Result<u64, LogError> {
    let mut flushes = 0;
    for seed in 0..batches {
        model.append(&batch(seed), EPOCH);
        append(log, &[batch(seed)], EPOCH)?;
        assert_eq!(log.acknowledged(), log.log_end(), "records are acknowledged after the write");
        let is_rolled = log.segments.last().is_some_and(|last| last.base > *durable);
        assert_eq!(log.flush_due(0), is_rolled || unsynced_bytes(log) >= log.options().unsynced_bytes_max);
        if log.flush_due(0)
            && let Some(job) = log.start_flush()?
        {
            *durable = log.complete_flush(job.run())?.offset();
            flushes += 1;
        }
        if let Some(job) = log.start_checkpoint()? {
            log.complete_checkpoint(job.run())?;
        }
    }
    Ok(flushes)
}

#[test]
fn unsynced_bytes_and_recovery_are_limited() {
    for flush in POLICIES {
        let disk = SimDisk::new();
        let options = options_with(flush);
        let (mut log, _) = open(&disk, options.clone()).unwrap();
        let mut model = Model::default();
        let mut durable = Offset(0);
        let flushes = run(&mut log, &mut model, 400, &mut durable).unwrap();
        assert!(flushes > 10 && flushes < 100, "{flushes} flushes of 400 appends");
        assert!(unsynced_bytes(&log) < options.unsynced_bytes_max);
        drop(log);
        disk.reboot(5);
        let (log, recovered) = open(&disk, options.clone()).unwrap();
        let scanned_max = options.checkpoint_bytes + 2 * options.unsynced_bytes_max + BATCH_BYTES_MAX;
        assert!(recovered.scanned_bytes <= scanned_max, "{recovered:?}");
        check_recovered(&log, &recovered, &mut model, durable);
    }
}

#[test]
fn full_segment_is_flushed_at_any_size() {
    for flush in POLICIES {
        let options =
            LogOptions { unsynced_bytes_max: u64::MAX, segment_bytes: 4_000, ..options_with(flush) };
        let (mut log, _) = open(&SimDisk::new(), options).unwrap();
        for seed in 0.. {
            append(&mut log, &[batch(seed)], EPOCH).unwrap();
            assert_eq!(log.flush_due(0), log.segment_count() > 1);
            if log.segment_count() > 1 {
                break;
            }
        }
    }
}

#[test]
fn power_cut_at_any_call_loses_no_durable_records() {
    let mut calls = 0;
    loop {
        let disk = SimDisk::new();
        let (mut log, _) = open(&disk, options_with(FlushPolicy::Os)).unwrap();
        disk.fail_after(calls, Fault::PowerCut);
        let mut model = Model::default();
        let mut durable = Offset(0);
        let result = run(&mut log, &mut model, 60, &mut durable);
        drop(log);
        disk.reboot(calls);
        let (log, recovered) = open(&disk, options_with(FlushPolicy::Os)).unwrap();
        check_recovered(&log, &recovered, &mut model, durable);
        if let Ok(flushes) = result {
            assert!(flushes > 3 && calls > 60, "{flushes} flushes, {calls} calls");
            return;
        }
        calls += 1;
    }
}

//! Interrupts the operations of a log at each call on the disk, with power cuts and errors.

use std::{path::Path, sync::Arc};

use common::{LeaderEpoch, Offset};

use super::{
    compaction_rules::compact,
    support::{
        DIR, Model, append, append_in_memory, batch, check_recovered, commit_markers, keyed_batch, open,
        options, retain,
    },
};
use crate::{
    CheckpointJob, CompactionOptions, Log, LogError, LogOptions, RetentionOptions,
    disk::sim::{Fault, SimDisk},
    inspect::Inspector,
};

/// The expected content of the log after an interruption.
#[derive(Default)]
pub(super) struct Expected {
    pub(super) model: Model,
    pub(super) durable: Offset,
    /// Target of a truncation that may have been interrupted.
    truncated_to: Option<Offset>,
}

/// Performs typical operations. Ends with the first error.
pub(super) fn run_operations(disk: &SimDisk, expected: &mut Expected) -> Result<(), LogError> {
    let (mut log, _) = open(disk, options())?;
    let epoch = LeaderEpoch(1);
    let write = |log: &mut Log, expected: &mut Expected, seeds: std::ops::Range<u64>| {
        for seed in seeds {
            expected.model.append(&batch(seed), epoch);
            let append = if seed % 4 == 0 { append } else { append_in_memory };
            append(log, &[batch(seed)], epoch)?;
        }
        Ok::<_, LogError>(())
    };
    write(&mut log, expected, 0..6)?;
    if let Some(job) = log.start_flush()? {
        write(&mut log, expected, 6..12)?;
        expected.durable = log.complete_flush(job.run())?.offset();
    }
    write(&mut log, expected, 12..24)?;
    expected.durable = log.flush()?.offset();
    write(&mut log, expected, 24..30)?;
    let to = expected.model.batches[14].0.end;
    (expected.durable, expected.truncated_to) = (expected.durable.min(to), Some(to));
    log.truncate(to)?;
    expected.model.truncate(to);
    expected.truncated_to = None;
    write(&mut log, expected, 30..36)?;
    expected.durable = log.flush()?.offset();
    let start = expected.model.batches[9].0.end;
    log.advance_start(start, 1)?;
    write(&mut log, expected, 36..40)?;
    expected.durable = log.log_end();
    log.close().inspect_err(|_| expected.durable = Offset(0))?;
    let (mut log, _) = open(disk, options())?;
    write(&mut log, expected, 40..44)?;
    for now_ms in [0, 1_000] {
        for batch in commit_markers().into_iter().chain((44..56).map(keyed_batch)) {
            expected.model.append(&batch, epoch);
            append(&mut log, &[batch], epoch)?;
        }
        expected.durable = log.flush()?.offset();
        let settings = CompactionOptions {
            min_dirty_ratio: 0.0,
            delete_retention_ms: 500,
            ..CompactionOptions::default()
        };
        assert!(compact(&mut log, &mut expected.model, &settings, now_ms)?);
        // With `cleanup.policy=compact,delete`, some of the new segments are deleted again.
        let retention = RetentionOptions { max_age_ms: None, max_bytes: Some(3_000), segments_per_pass: 1 };
        expected.durable = expected.durable.max(log.durable().offset());
        assert_eq!(retain(&mut log, &mut expected.model, &retention, now_ms)?, 1);
    }
    write(&mut log, expected, 56..58)
}

fn check_interruption(call: u64, fault: Fault, seed: Option<u64>) -> bool {
    let disk = SimDisk::new();
    disk.fail_after(call, fault);
    let mut expected = Expected::default();
    let was_interrupted = run_operations(&disk, &mut expected).is_err();
    if let Some(seed) = seed {
        disk.reboot(seed);
    }
    disk.clear_fault();
    let verified = Inspector::on(Arc::new(disk.clone()), Path::new(DIR)).verify();
    let (log, recovered) = open(&disk, options()).unwrap();
    // There is nothing to verify before the directory exists.
    if let Ok(verified) = verified {
        assert!(verified.sound, "{verified:?}");
        assert!(
            verified.segments.is_empty()
                || (verified.log_start, verified.log_end) == (log.log_start(), log.log_end())
        );
    }
    expected.model.start = log.log_start();
    check_recovered(&log, &recovered, &mut expected.model, expected.durable);
    was_interrupted
}

#[test]
fn power_cut_at_any_call_loses_no_durable_records() {
    for seed in 0..2 {
        let mut call = 0;
        while check_interruption(call, Fault::PowerCut, Some(seed * 1_000 + call)) {
            call += 1;
        }
        assert!(call > 150, "there are only {call} calls");
    }
}

#[test]
fn error_at_any_call_is_reported_and_loses_no_records() {
    for fault in [Fault::Full, Fault::Broken, Fault::OutOfFiles] {
        for reboot in [None, Some(7)] {
            let mut call = 0;
            // Some errors have no effect, for example while removing a missing file. So test all
            // calls.
            let calls = {
                let disk = SimDisk::new();
                run_operations(&disk, &mut Expected::default()).unwrap();
                disk.calls()
            };
            while call < calls {
                check_interruption(call, fault, reboot.map(|seed| seed + call));
                call += 1;
            }
        }
    }
}

#[test]
fn no_records_are_acknowledged_after_an_error() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    append(&mut log, &[batch(1)], LeaderEpoch(0)).unwrap();
    let job = log.start_flush().unwrap().unwrap();
    disk.fail_after(0, Fault::Broken);
    let done = job.run();
    assert!(matches!(append(&mut log, &[batch(2)], LeaderEpoch(0)), Err(LogError::Fenced(_))));
    assert!(matches!(log.complete_flush(done), Err(LogError::Fenced(_))));
    assert_eq!(log.durable().offset(), Offset(0));
    assert!(
        matches!(log.flush(), Err(LogError::Fenced(_))),
        "a second sync could succeed without saving the data"
    );
    assert!(matches!(log.truncate(Offset(0)), Err(LogError::Fenced(_))));
    assert!(log.plan_read(Offset(0), log.log_end(), 1).unwrap().read().is_ok(), "reads continue");
    assert!(log.fence().is_some());
}

/// Creates a log with a planned checkpoint. The `.frames` file is newer than the last sync of the
/// directory, and no snapshot exists whose sync would include it.
fn log_with_planned_checkpoint() -> (SimDisk, Log, Model, CheckpointJob) {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, LogOptions { checkpoint_bytes: 500, ..options() }).unwrap();
    let mut model = Model::default();
    let mut seeds = 0..;
    let mut write = |log: &mut Log, model: &mut Model| {
        let batch = batch(seeds.next().unwrap());
        model.append(&batch, LeaderEpoch(1));
        append(log, &[batch], LeaderEpoch(1)).unwrap();
    };
    while log.segment_count() < 2 {
        write(&mut log, &mut model);
    }
    log.flush().unwrap();
    let base = log.segments[1].base;
    log.truncate(base).unwrap();
    model.truncate(base);
    while !log.checkpoint_due() {
        write(&mut log, &mut model);
        let flush = log.start_flush().unwrap().unwrap();
        log.complete_flush(flush.run()).unwrap();
    }
    let job = log.start_checkpoint().unwrap().unwrap();
    (disk, log, model, job)
}

#[test]
fn recovery_point_depends_only_on_durable_files() {
    for call in 0.. {
        let mut completed = true;
        for seed in 0..64 {
            let (disk, log, mut model, job) = log_with_planned_checkpoint();
            let durable = log.durable().offset();
            disk.fail_after(call, Fault::PowerCut);
            let _ = job.run();
            completed &= disk.has_fault();
            drop(log);
            disk.reboot(seed);
            let (log, recovered) = open(&disk, options()).unwrap();
            check_recovered(&log, &recovered, &mut model, durable);
        }
        if completed {
            assert!(call > 5, "a checkpoint makes only {call} calls");
            break;
        }
    }
}

//! Tests the replacement of segments while the owner changes the log, with interruptions and power
//! cuts at each call.

use std::sync::{Arc, Mutex};

use common::{LeaderEpoch, Offset};
use record_batch::Batch;

use super::support::{append, batch, commit_markers, keyed_batch, open, options, read_all};
use crate::{
    CompactionOptions, Log, LogError, SwapJob,
    disk::sim::{Fault, SimDisk},
};

const EPOCH: LeaderEpoch = LeaderEpoch(1);

const SETTINGS: CompactionOptions = CompactionOptions {
    delete_retention_ms: 500,
    min_lag_ms: 0,
    max_lag_ms: i64::MAX,
    min_dirty_ratio: 0.0,
    buffer_bytes: 1 << 16,
};

/// Creates a log with obsolete records.
fn log_to_compact() -> (SimDisk, Log) {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let batches: Vec<_> = commit_markers().into_iter().chain((0..40).map(keyed_batch)).collect();
    append(&mut log, &batches, EPOCH).unwrap();
    append(&mut log, &commit_markers(), EPOCH).unwrap();
    log.flush().unwrap();
    (disk, log)
}

/// Plans a replacement of segments.
fn start_swap(log: &mut Log) -> Result<SwapJob, LogError> {
    let end = log.log_end();
    let mut job = log.plan_compaction(&SETTINGS, 0, end)?.expect("a compaction is due");
    let step = job.next_step().expect("there is a first step")?;
    Ok(log.start_swap(step)?.expect("the log has not changed"))
}

/// Returns the offsets and values of all records.
fn records(log: &Log) -> Vec<(Offset, Option<Vec<u8>>)> {
    let bytes = read_all(log, log.log_start(), 1_500).unwrap();
    let batches: Vec<_> = Batch::all(&bytes).map(|batch| batch.unwrap()).collect();
    let of = |batch: &Batch<'_>| {
        let payload = batch.payload(1 << 20).unwrap();
        let records: Vec<_> = payload
            .records()
            .map(|record| record.unwrap())
            .map(|record| (record.offset, record.value.map(<[u8]>::to_vec)))
            .collect();
        records
    };
    batches.iter().flat_map(of).collect()
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum OwnerOperation {
    Nothing,
    Append,
    Flush,
    Truncate,
    AdvanceStart,
    ConfirmDamage,
    Reset,
}

const ALL: [OwnerOperation; 7] = [
    OwnerOperation::Nothing,
    OwnerOperation::Append,
    OwnerOperation::Flush,
    OwnerOperation::Truncate,
    OwnerOperation::AdvanceStart,
    OwnerOperation::ConfirmDamage,
    OwnerOperation::Reset,
];

fn perform(log: &mut Log, operation: OwnerOperation) -> Result<(), LogError> {
    match operation {
        OwnerOperation::Nothing => {}
        OwnerOperation::Append => {
            let segments = log.segment_count();
            for seed in 0.. {
                append(log, &[batch(seed)], EPOCH)?;
                if let Some(job) = log.start_flush()? {
                    let _ = log.complete_flush(job.run())?;
                }
                if log.segment_count() > segments {
                    break;
                }
            }
            // A real job would wait for the checkpoint of the swap.
            if !log.context.checkpoint.is_being_written()
                && let Some(job) = log.start_checkpoint()?
            {
                log.complete_checkpoint(job.run())?;
            }
        }
        OwnerOperation::Flush => drop(log.flush()?),
        OwnerOperation::Truncate => drop(log.truncate(Offset(20))?),
        OwnerOperation::AdvanceStart => log.advance_start(Offset(40), 100)?,
        OwnerOperation::ConfirmDamage => {
            let range = Offset(0)..log.log_end();
            let alarm = crate::Damage { segment: Offset(0), range, reason: String::new() };
            assert_eq!(log.confirm_damage(&alarm)?, [], "there is no damage");
        }
        OwnerOperation::Reset => log.reset(Offset(7))?,
    }
    Ok(())
}

#[test]
fn old_segments_are_read_until_the_swap_is_finished() {
    let (disk, mut log) = log_to_compact();
    let before = records(&log);
    let planned = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap();
    let job = start_swap(&mut log).unwrap();
    assert!(records(&log) == before);
    let log = Arc::new(Mutex::new(log));
    let owner_log = Arc::clone(&log);
    let expected = before.clone();
    disk.interrupt_after(9, move || assert!(records(&owner_log.lock().unwrap()) == expected));
    job.run().unwrap();
    assert!(!disk.cancel_interruption());
    let mut log = Arc::into_inner(log).unwrap().into_inner().unwrap();
    assert!(records(&log) == before, "the new segments are used only after `finish_swap`");
    log.finish_swap().unwrap();
    let after = records(&log);
    assert!(after.len() < before.len() && after.iter().all(|record| before.contains(record)));
    assert_eq!(planned.read().unwrap().next, log.log_end(), "planned reads are not affected");
    drop(log);
    disk.reboot(1);
    assert!(records(&open(&disk, options()).unwrap().0) == after);
}

/// Other changes of the segments finish the replacement first, whether its job has run or not.
/// After that, the job does nothing.
#[test]
fn other_changes_finish_the_swap_first() {
    for operation in ALL {
        for run_first in [false, true] {
            let (disk, mut log) = log_to_compact();
            let (_, mut plain) = log_to_compact();
            let job = start_swap(&mut log).unwrap();
            let step = first_step(&mut plain);
            assert!(plain.install_compacted(step).unwrap());
            if run_first {
                job.run().unwrap();
                perform(&mut log, operation).unwrap();
            } else {
                perform(&mut log, operation).unwrap();
                job.run().unwrap();
            }
            perform(&mut plain, operation).unwrap();
            log.finish_swap().unwrap();
            assert!(records(&log) == records(&plain), "{operation:?}");
            assert_eq!(log.derived, plain.derived, "{operation:?}");
            let before = records(&log);
            log.close().unwrap();
            let (log, recovered) = open(&disk, options()).unwrap();
            assert!(recovered.clean && records(&log) == before, "{operation:?}: {recovered:?}");
        }
    }
}

fn first_step(log: &mut Log) -> crate::CompactionStep {
    let end = log.log_end();
    log.plan_compaction(&SETTINGS, 0, end).unwrap().unwrap().next_step().unwrap().unwrap()
}

/// The owner appends records during each call of the replacement. For each of these cases, the
/// power is cut at each call.
#[test]
fn power_cut_leaves_the_old_or_the_new_segments() {
    let (whole, log) = log_to_compact();
    let before = records(&log);
    drop(log);
    let after = {
        let disk = whole.fork();
        let (mut log, _) = open(&disk, options()).unwrap();
        let job = start_swap(&mut log).unwrap();
        job.run().unwrap();
        log.finish_swap().unwrap();
        records(&log)
    };
    for interrupted_at in 0..14 {
        for call in 0.. {
            let disk = whole.fork();
            let (log, _) = open(&disk, options()).unwrap();
            let log = Arc::new(Mutex::new(log));
            let job = start_swap(&mut log.lock().unwrap()).unwrap();
            let owner_log = Arc::clone(&log);
            disk.interrupt_after(interrupted_at, move || {
                let _ = perform(&mut owner_log.lock().unwrap(), OwnerOperation::Append);
            });
            disk.fail_after(call, Fault::PowerCut);
            let was_interrupted = job.run().is_err();
            disk.cancel_interruption();
            let was_interrupted = was_interrupted || log.lock().unwrap().finish_swap().is_err();
            drop(log);
            let completed = disk.has_fault();
            disk.reboot(call * 31 + interrupted_at);
            let (log, recovered) = open(&disk, options()).unwrap();
            assert_eq!((recovered.damage, log.inconsistency()), (vec![], None));
            let end = before.last().unwrap().0;
            let found = records(&log);
            let found: Vec<_> = found.into_iter().filter(|(offset, _)| *offset <= end).collect();
            assert!(
                found == before || found == after,
                "interrupted at {interrupted_at}, power cut at {call}"
            );
            if !was_interrupted && completed {
                assert!(call > 8, "{call} calls");
                break;
            }
        }
    }
}

/// If a log is opened again after an error, this finishes the replacement. The job of the earlier
/// instance does nothing.
#[test]
fn swap_of_an_earlier_instance_has_no_effect() {
    let (disk, mut log) = log_to_compact();
    let job = start_swap(&mut log).unwrap();
    let before = records(&log);
    disk.fail_after(0, Fault::Broken);
    assert!(append(&mut log, &[batch(1)], EPOCH).is_err());
    log.cancel_jobs();
    let (again, _) = open(&disk, options()).unwrap();
    let calls = disk.calls();
    assert!(job.run().is_err() && log.finish_swap().is_err());
    assert_eq!(disk.calls(), calls);
    assert!(records(&again) == before);
}

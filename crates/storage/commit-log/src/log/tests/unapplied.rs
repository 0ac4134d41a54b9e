//! Tests bit rot behind the recovery point. The lost batches were never applied to the derived
//! state, and must be applied after their repair.

use std::{ops::Range, path::Path};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};

use super::{
    repair::{damage_batch, fill_missing, scrub},
    support::{DIR, Model, append, batch, check, open, options},
};
use crate::{
    Log, LogError, Origin, ProducerError, RejectedBatch,
    checkpoint::CheckpointFile,
    disk::sim::{Fault, SimDisk},
};

/// Number of batches below the recovery point.
const CHECKPOINTED: u64 = 6;

/// Creates a log with many durable batches behind the recovery point. Every fourth batch begins a
/// new epoch.
fn log_with_batches() -> (SimDisk, Log, Model) {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    for seed in 0..24 {
        let epoch = LeaderEpoch(i32::try_from(seed / 4).unwrap());
        model.append(&batch(seed), epoch);
        append(&mut log, &[batch(seed)], epoch).unwrap();
        if seed + 1 == CHECKPOINTED {
            log.flush().unwrap();
        } else if let Some(job) = log.start_flush().unwrap() {
            log.complete_flush(job.run()).unwrap();
        }
    }
    (disk, log, model)
}

/// Closes the log without a clean shutdown and damages these batches.
fn damage_and_close(disk: &SimDisk, log: Log, model: &Model, lost: Range<usize>) {
    for (range, _) in &model.batches[lost] {
        damage_batch(disk, &log, range);
    }
    drop(log);
}

fn stores_unapplied(disk: &SimDisk) -> bool {
    let files = crate::OpenFiles::new(std::sync::Arc::new(disk.clone()), 8);
    CheckpointFile::read(&files, Path::new(DIR)).unwrap().unwrap().unapplied.is_some()
}

#[test]
fn repaired_batches_are_applied() {
    let (_, log, model) = log_with_batches();
    // The frames of the last segment are not on disk. There, bit rot cannot be distinguished from a
    // torn tail.
    let last = log.segments.last().unwrap().base;
    let kept = model.batches.iter().filter(|(range, _)| range.end <= last).count();
    assert!(kept > 12, "{kept} batches");
    for first in 0..kept - 2 {
        let (disk, log, model) = log_with_batches();
        damage_and_close(&disk, log, &model, first..first + 3);
        let (mut log, _) = open(&disk, options()).unwrap();
        assert_eq!(stores_unapplied(&disk), first as u64 + 3 > CHECKPOINTED, "from batch {first} on");
        scrub(&mut log).unwrap();
        assert!(!log.missing().is_empty());
        append(&mut log, &[batch(90)], LeaderEpoch(6)).unwrap();
        let mut model = model;
        model.append(&batch(90), LeaderEpoch(6));
        log.flush().unwrap();
        // The stored state does not include the lost batches either.
        let (mut log, _) = open(&disk, options()).unwrap();
        fill_missing(&mut log, &model).unwrap();
        check(&log, &model);
        assert!(!stores_unapplied(&disk));
        log.close().unwrap();
        let (mut log, _) = open(&disk, options()).unwrap();
        check(&log, &model);
        let to = model.batches[first + 2].0.end;
        log.truncate(to).unwrap();
        model.truncate(to);
        check(&log, &model);
    }
}

/// A truncation while offsets are missing applies the available batches, and the others after their
/// repair.
#[test]
fn truncation_skips_missing_offsets() {
    for applied in [false, true] {
        for cut in [14, 18, 22] {
            let (disk, mut log, mut model) = log_with_batches();
            if applied {
                log.flush().unwrap();
            }
            damage_and_close(&disk, log, &model, 11..13);
            let (mut log, _) = open(&disk, options()).unwrap();
            // Report the damage like a read, if recovery did not find it.
            for range in [11, 12].map(|at: usize| model.batches[at].0.clone()) {
                let damage = crate::Damage { segment: range.start, range, reason: String::new() };
                log.confirm_damage(&damage).unwrap();
            }
            assert!(!log.missing().is_empty());
            let to = model.batches[cut].0.end;
            log.truncate(to).unwrap();
            model.truncate(to);
            assert_eq!(log.latest_epoch(), Some(LeaderEpoch(i32::try_from(cut / 4).unwrap())));
            let mut log = if cut == 18 { open(&disk, options()).unwrap().0 } else { log };
            fill_missing(&mut log, &model).unwrap();
            check(&log, &model);
            assert!(!stores_unapplied(&disk));
        }
    }
}

#[test]
fn repair_can_be_interrupted_at_any_call() {
    let (disk, log, model) = log_with_batches();
    damage_and_close(&disk, log, &model, 9..14);
    let repair = |disk: &SimDisk| -> Result<(), LogError> {
        let (mut log, _) = open(disk, options())?;
        fill_missing(&mut log, &model)
    };
    for fault in [Fault::PowerCut, Fault::Broken] {
        for call in 0.. {
            let disk = disk.fork();
            disk.fail_after(call, fault);
            let was_interrupted = repair(&disk).is_err();
            let completed = disk.has_fault();
            if fault == Fault::PowerCut {
                disk.reboot(call);
            }
            disk.clear_fault();
            repair(&disk).unwrap();
            let (log, _) = open(&disk, options()).unwrap();
            check(&log, &model);
            assert!(!stores_unapplied(&disk));
            if !was_interrupted && completed {
                assert!(call > 60, "{call} calls");
                break;
            }
        }
    }
}

#[test]
fn deleted_offsets_no_longer_count_as_missing() {
    let (disk, log, model) = log_with_batches();
    damage_and_close(&disk, log, &model, 9..14);
    for emptied in [false, true] {
        let disk = disk.fork();
        let (mut log, _) = open(&disk, options()).unwrap();
        assert!(stores_unapplied(&disk));
        let start = model.batches[16].0.start;
        if emptied {
            log.reset(start).unwrap()
        } else {
            log.advance_start(start, 100).unwrap()
        }
        assert!(!stores_unapplied(&disk) && log.missing().is_empty());
    }
}

/// The file must exist until the missing ranges are durably forgotten.
#[test]
fn unapplied_state_is_stored_while_offsets_are_missing() {
    let (disk, log, model) = log_with_batches();
    damage_and_close(&disk, log, &model, 9..14);
    for call in 0.. {
        let disk = disk.fork();
        let (mut log, _) = open(&disk, options()).unwrap();
        disk.fail_after(call, Fault::PowerCut);
        let completed = log.advance_start(model.batches[16].0.start, 100).is_ok();
        disk.reboot(call);
        let (log, _) = open(&disk, options()).unwrap();
        assert_eq!(stores_unapplied(&disk), !log.missing().is_empty(), "call {call}");
        if completed {
            assert!(call > 5, "{call} calls");
            break;
        }
    }
}

/// After the repair of an idempotent producer's last batches, retries are detected and its next
/// batch is accepted.
#[test]
fn sequence_numbers_continue_after_a_repair() {
    let of_producer = |base_sequence: i32| -> Bytes {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
        let mut builder = BatchBuilder::default().producer(stamp);
        builder.record(1_000, Some(b"key"), Some(&[5; 900]));
        builder.build(Offset(0)).unwrap().into()
    };
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    let write = |log: &mut Log, model: &mut Model, sequence: i32| {
        let batch = of_producer(sequence);
        model.append(&batch, LeaderEpoch(0));
        log.append(&[batch], LeaderEpoch(0), Origin::Client, 1_000).unwrap().remove(0).unwrap();
    };
    write(&mut log, &mut model, 0);
    log.flush().unwrap();
    // Fill a segment. Its frames show that the batches were durable.
    for sequence in 1..6 {
        write(&mut log, &mut model, sequence);
        let job = log.start_flush().unwrap().unwrap();
        log.complete_flush(job.run()).unwrap();
    }
    damage_and_close(&disk, log, &model, 1..3);
    let (mut log, recovered) = open(&disk, options()).unwrap();
    assert!(!recovered.damage.is_empty());
    fill_missing(&mut log, &model).unwrap();
    check(&log, &model);
    let mut send = |sequence| {
        log.append(&[of_producer(sequence)], LeaderEpoch(0), Origin::Client, 1_000).unwrap().remove(0)
    };
    for sequence in 1..6 {
        let again = send(sequence).unwrap();
        assert!(again.duplicate && again.base_offset == Offset(sequence.into()), "{sequence}: {again:?}");
    }
    assert!(matches!(send(7), Err(RejectedBatch::Producer(ProducerError::OutOfOrder { .. }))));
    assert!(!send(6).unwrap().duplicate);
}

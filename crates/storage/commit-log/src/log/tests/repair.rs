//! Tests the repair of bit rot in an open log, also with crashes and errors at each call.

use std::{ops::Range, path::Path};

use bytes::Bytes;
use common::{LeaderEpoch, Offset};

use super::support::{DIR, Model, append, batch, check, open, options, read_all};
use crate::{
    FillError, Log, LogError, RetentionOptions,
    disk::{
        Disk,
        sim::{Fault, SimDisk},
    },
    segment::file_name,
};

const EPOCH: LeaderEpoch = LeaderEpoch(1);

fn log_with_batches() -> (SimDisk, Log, Model) {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    let mut model = Model::default();
    for seed in 0..24 {
        append(&mut log, &[batch(seed)], EPOCH).unwrap();
        model.append(&batch(seed), EPOCH);
    }
    log.flush().unwrap();
    (disk, log, model)
}

pub(super) fn damage_batch(disk: &SimDisk, log: &Log, range: &Range<Offset>) {
    let segment = &log.segments[log.segment_of(range.start)];
    let frame = segment.frame(&log.files, segment.find_offset(&log.files, range.start).unwrap()).unwrap();
    let path = Path::new(DIR).join(file_name(segment.base, "log"));
    disk.damage(&path, |bytes| bytes[frame.position as usize + 70] ^= 4).unwrap();
}

/// Returns the batches that another replica has in this range.
fn replica_batches(model: &Model, range: &Range<Offset>) -> Bytes {
    let within =
        model.batches.iter().filter(|(batch, _)| batch.start >= range.start && batch.end <= range.end);
    within.flat_map(|(_, bytes)| bytes.to_vec()).collect::<Vec<_>>().into()
}

pub(super) fn scrub(log: &mut Log) -> Result<(), LogError> {
    let mut from = Offset(0);
    while let Some(piece) = log.plan_scrub(from, 300) {
        let scrubbed = piece.run()?;
        assert!(scrubbed.next > from, "each scrub makes progress");
        from = scrubbed.next;
        for damage in scrubbed.damages {
            log.confirm_damage(&damage)?;
        }
    }
    Ok(())
}

/// Fills all missing offsets, two batches at a time.
pub(super) fn fill_missing(log: &mut Log, model: &Model) -> Result<(), LogError> {
    while let Some(missing) = log.missing().first().cloned() {
        let in_it = model.batches.iter().filter(|(batch, _)| missing.contains(&batch.start));
        let range = missing.start..in_it.map(|(batch, _)| batch.end).nth(1).unwrap_or(missing.end);
        let job = match log.plan_fill(range.clone(), replica_batches(model, &range)) {
            Err(FillError::Log(error)) => return Err(error),
            job => job.unwrap(),
        };
        assert!(log.install_filled(job.run()?)?);
    }
    Ok(())
}

#[test]
fn damaged_records_are_missing_until_they_are_repaired() {
    let (disk, mut log, model) = log_with_batches();
    log.release_memory();
    let bad = model.batches[4].0.clone();
    damage_batch(&disk, &log, &bad);
    let read = log.plan_read(bad.start, log.log_end(), 1).unwrap().read();
    let Err(LogError::Damaged(damage)) = read else { panic!("{read:?}") };
    assert_eq!(log.confirm_damage(&damage).unwrap(), std::slice::from_ref(&bad));
    assert_eq!(log.confirm_damage(&damage).unwrap(), [], "the damage is already known");
    assert!(matches!(log.plan_read(bad.start, log.log_end(), 1), Err(LogError::Damaged(_))));
    let before = log.plan_read(Offset(0), log.log_end(), 1 << 20).unwrap().read().unwrap();
    assert_eq!(before.next, bad.start, "the batches before the damage are returned");
    assert_eq!(
        log.plan_read(bad.end, log.log_end(), 1).unwrap().read().unwrap().next,
        model.batches[5].0.end
    );
    let (log, recovered) = {
        drop(log);
        disk.reboot(1);
        open(&disk, options()).unwrap()
    };
    let mut log = log;
    assert_eq!((recovered.damage, log.missing()), (Vec::new(), &[bad][..]), "the missing range was stored");
    fill_missing(&mut log, &model).unwrap();
    check(&log, &model);
    log.close().unwrap();
    let (log, recovered) = open(&disk, options()).unwrap();
    assert!(recovered.clean && log.missing().is_empty());
    check(&log, &model);
}

#[test]
fn any_number_of_batches_can_be_repaired() {
    for lost in [0..24, 3..9, 20..24, 0..1, 23..24] {
        let (disk, mut log, model) = log_with_batches();
        log.release_memory();
        for (range, _) in &model.batches[lost] {
            damage_batch(&disk, &log, range);
        }
        scrub(&mut log).unwrap();
        fill_missing(&mut log, &model).unwrap();
        check(&log, &model);
        drop(log);
        disk.reboot(1);
        check(&open(&disk, options()).unwrap().0, &model);
    }
}

#[test]
fn retention_does_not_skip_a_lost_segment_that_has_not_expired() {
    let (whole, log, _) = log_with_batches();
    let bases: Vec<Offset> = log.segments.iter().map(|segment| segment.base).collect();
    drop(log);
    for lost in [0, 1] {
        let disk = whole.fork();
        disk.remove(&Path::new(DIR).join(file_name(bases[lost], "log"))).unwrap();
        let (mut log, _) = open(&disk, options()).unwrap();
        // Only the segments before the lost one exceed the limit.
        let kept = log.segments[lost..].iter().map(|segment| u64::from(segment.size)).sum();
        let retention = RetentionOptions { max_age_ms: None, max_bytes: Some(kept), segments_per_pass: 8 };
        log.apply_retention(&retention, None, log.log_end()).unwrap();
        assert_eq!(log.log_start(), bases[lost]);
        assert_eq!(log.missing().first(), Some(&(bases[lost]..bases[lost + 1])));
    }
}

#[test]
fn lost_segments_can_be_repaired() {
    let (whole, log, model) = log_with_batches();
    let bases: Vec<Offset> = log.segments.iter().map(|segment| segment.base).collect();
    drop(log);
    for gone in [&bases[..1], &bases[1..2], &bases[1..3], &bases[bases.len() - 1..], &bases[..]] {
        let disk = whole.fork();
        for base in gone {
            disk.remove(&Path::new(DIR).join(file_name(*base, "log"))).unwrap();
        }
        let (mut log, recovered) = open(&disk, options()).unwrap();
        assert!(!recovered.damage.is_empty() && !log.missing().is_empty());
        fill_missing(&mut log, &model).unwrap();
        check_bytes(&log, &model);
        log.close().unwrap();
        let (log, recovered) = open(&disk, options()).unwrap();
        assert!(recovered.clean, "{recovered:?}");
        check_bytes(&log, &model);
    }
}

fn check_bytes(log: &Log, model: &Model) {
    assert_eq!(log.log_end(), model.end);
    assert!(read_all(log, Offset(0), 1_500).unwrap() == model.bytes_from(Offset(0)));
}

#[test]
fn index_can_be_rebuilt_during_appends() {
    let (disk, mut log, mut model) = log_with_batches();
    let base = log.segments.last().unwrap().base;
    let path = Path::new(DIR).join(file_name(base, "frames"));
    disk.damage(&path, |bytes| bytes[5] ^= 1).unwrap();
    let job = log.plan_index_rebuild(base).unwrap();
    let overtaken = log.plan_index_rebuild(base).unwrap();
    append(&mut log, &[batch(90)], EPOCH).unwrap();
    model.append(&batch(90), EPOCH);
    assert!(log.install_index(job.run().unwrap()).unwrap());
    check(&log, &model);
    let rebuilt = overtaken.run().unwrap();
    log.truncate(base + 1).unwrap();
    model.truncate(base + 1);
    assert!(!log.install_index(rebuilt).unwrap(), "some of its batches were truncated");
    check(&log, &model);
}

#[test]
fn false_alarms_and_wrong_batches_have_no_effect() {
    let (disk, mut log, model) = log_with_batches();
    let range = model.batches[2].0.clone();
    let alarm = crate::Damage { segment: Offset(0), range: range.clone(), reason: String::new() };
    assert_eq!(log.confirm_damage(&alarm).unwrap(), []);
    let bytes = replica_batches(&model, &range);
    assert!(matches!(log.plan_fill(range.clone(), bytes.clone()), Err(FillError::NotMissing(_))));
    damage_batch(&disk, &log, &range);
    assert_eq!(log.confirm_damage(&alarm).unwrap(), std::slice::from_ref(&range));
    let other = replica_batches(&model, &model.batches[3].0);
    assert!(matches!(log.plan_fill(range.clone(), other), Err(FillError::Outside { .. })));
    let cut = bytes.slice(..bytes.len() - 1);
    assert!(matches!(log.plan_fill(range.clone(), cut), Err(FillError::Corrupt(_))));
    let mut altered = bytes.to_vec();
    altered[70] ^= 1;
    assert!(matches!(log.plan_fill(range.clone(), altered.into()), Err(FillError::Corrupt(_))));
    let job = log.plan_fill(range, bytes).unwrap();
    log.truncate(Offset(1)).unwrap();
    if let Ok(filled) = job.run() {
        assert!(!log.install_filled(filled).unwrap(), "the range was truncated meanwhile");
    }
}

/// Finds and repairs all damage. Ends with the first error.
fn repair(disk: &SimDisk, model: &Model) -> Result<(), LogError> {
    let (mut log, _) = open(disk, options())?;
    scrub(&mut log)?;
    fill_missing(&mut log, model)
}

#[test]
fn repair_can_be_interrupted_at_any_call() {
    let (disk, mut log, model) = log_with_batches();
    log.release_memory();
    for at in [2, 3, 9, 22] {
        damage_batch(&disk, &log, &model.batches[at].0);
    }
    log.close().unwrap();
    for fault in [Fault::PowerCut, Fault::Broken, Fault::Full] {
        for call in 0.. {
            let disk = disk.fork();
            let calls = disk.calls();
            disk.fail_after(call, fault);
            let was_interrupted = repair(&disk, &model).is_err();
            let completed = disk.has_fault() && disk.calls() - calls <= call;
            if fault == Fault::PowerCut {
                disk.reboot(call);
            }
            disk.clear_fault();
            repair(&disk, &model).unwrap();
            let (log, _) = open(&disk, options()).unwrap();
            check(&log, &model);
            if !was_interrupted && completed {
                assert!(call > 60, "{call} calls");
                break;
            }
        }
    }
}

#[test]
fn a_fill_restores_the_batch_that_contains_the_log_start() {
    let (disk, mut log, model) = log_with_batches();
    let next = log.segments[1].base;
    let (first, _) = model.batches.iter().find(|(range, _)| range.end - range.start > 1).unwrap();
    let start = first.start + 1;
    log.advance_start(start, 8).unwrap();
    drop(log);
    disk.remove(&Path::new(DIR).join(file_name(Offset(0), "log"))).unwrap();
    let (mut log, _) = open(&disk, options()).unwrap();
    let job = log.plan_fill(start..next, replica_batches(&model, &(first.start..next))).unwrap();
    assert!(log.install_filled(job.run().unwrap()).unwrap());
    log.close().unwrap();
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!((log.log_start(), log.missing()), (start, &[][..]));
    assert!(read_all(&log, start, 1_500).unwrap() == model.bytes_from(start));
}

//! Tests the inspection of a directory: it describes the content and all damage, and changes
//! nothing.

use std::{path::Path, sync::Arc};

use common::{LeaderEpoch, Offset};

use super::{
    damage::log_on_disk,
    support::{DIR, Model, append, batch, open, options},
};
use crate::{
    disk::{Disk, read_exact_at, sim::SimDisk},
    inspect::{CheckpointState, FindingKind, FrameState, IndexState, Inspector, LogItem},
    segment::file_name,
};

fn inspector(disk: &SimDisk) -> Inspector {
    Inspector::on(Arc::new(disk.clone()), Path::new(DIR))
}

fn bytes_of(disk: &SimDisk) -> Vec<(String, Vec<u8>)> {
    let files = disk.list(Path::new(DIR)).unwrap().into_iter();
    let read = |name: &str, size| {
        let file = disk.open(&Path::new(DIR).join(name)).unwrap();
        read_exact_at(&*file, 0, usize::try_from(size).unwrap()).unwrap()
    };
    files.map(|file| (file.name.clone(), read(&file.name, file.size))).collect()
}

fn damage(disk: &SimDisk, name: &str, at: usize) {
    disk.damage(&Path::new(DIR).join(name), |bytes| bytes[at] ^= 1 << (at % 8)).unwrap();
}

#[test]
fn closed_log_is_described() {
    let (disk, model) = log_on_disk(true);
    let report = inspector(&disk).inspect().unwrap();
    assert_eq!(report.checkpoint.state, CheckpointState::Clean);
    assert_eq!((report.checkpoint.log_start, report.checkpoint.recovery_point), (Offset(0), model.end));
    assert!(report.segments.len() > 2);
    assert!(report.segments.iter().all(|segment| segment.index == IndexState::Good));
    let batches = report.segments.iter().map(|segment| usize::try_from(segment.indexed_batches).unwrap());
    assert_eq!(batches.sum::<usize>(), model.batches.len());
    assert!(report.recovery.clean);
    assert_eq!(report.recovery.log_end, model.end);
    let (log, _) = open(&disk, options()).unwrap();
    assert_eq!(report.knowledge.producers, log.producers());
    assert!(!report.knowledge.producers.is_empty());
    assert_eq!(report.knowledge.leader_epochs[0].epoch, LeaderEpoch(1));

    let verified = inspector(&disk).verify().unwrap();
    assert!(verified.sound && verified.findings.is_empty(), "{verified:?}");
    assert_eq!(
        verified.segments.iter().map(|segment| segment.batches).sum::<u64>(),
        model.batches.len() as u64
    );
    let bytes: usize = model.batches.iter().map(|(_, bytes)| bytes.len()).sum();
    assert_eq!(verified.segments.iter().map(|segment| segment.good_bytes).sum::<u64>(), bytes as u64);
}

#[test]
fn flipped_bits_are_found_without_changing_files() {
    let (disk, _) = log_on_disk(true);
    for (name, bytes) in bytes_of(&disk) {
        for at in (0..bytes.len()).filter(|at| at % 97 < 3 || bytes.len() - at < 40) {
            let disk = disk.fork();
            damage(&disk, &name, at);
            let before = bytes_of(&disk);
            let report = inspector(&disk).verify().unwrap();
            assert!(!report.sound, "{name} at {at}");
            let expected = match name.rsplit_once('.') {
                Some((_, "log")) => FindingKind::Batches,
                Some((_, "frames")) => FindingKind::Index,
                Some((_, "snapshot")) => FindingKind::Snapshot,
                _ => FindingKind::Checkpoint,
            };
            assert_eq!(report.findings[0].kind, expected, "{name} at {at}: {:?}", report.findings);
            assert!(bytes_of(&disk) == before, "{name} at {at}: the inspection changed a file");
        }
    }
}

#[test]
fn damaged_batch_is_reported_and_the_others_are_counted() {
    let (disk, model) = log_on_disk(true);
    damage(&disk, &file_name(Offset(0), "log"), 14);
    let report = inspector(&disk).verify().unwrap();
    assert_eq!(report.findings.len(), 1);
    let finding = &report.findings[0];
    assert_eq!(
        finding.offsets,
        Some(model.batches[0].0.clone()),
        "Kafka's CRC does not cover the damaged leader epoch"
    );
    assert!(finding.to_string().starts_with("damage: 00000000000000000000.log: offsets 0 to "), "{finding}");
    assert_eq!(
        report.segments.iter().map(|segment| segment.batches).sum::<u64>(),
        model.batches.len() as u64 - 1
    );
}

#[test]
fn log_in_use_is_not_damaged() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    assert!(inspector(&disk).verify().unwrap().sound, "a new log");
    for seed in 0..24 {
        append(&mut log, &[batch(seed)], LeaderEpoch(1)).unwrap();
        if seed % 5 == 1 {
            log.flush().unwrap();
        }
        let before = bytes_of(&disk);
        let report = inspector(&disk).verify().unwrap();
        assert!(report.sound, "{report:?}");
        assert!(report.log_end >= log.durable().offset() && report.log_end <= log.log_end(), "{report:?}");
        assert!(bytes_of(&disk) == before);
    }
    let report = inspector(&disk).inspect().unwrap();
    assert_eq!(report.checkpoint.state, CheckpointState::Open);
    assert!(report.recovery.scanned_bytes > 0);
}

#[test]
fn empty_directory_is_valid_and_missing_directory_is_an_error() {
    let disk = SimDisk::new();
    assert!(inspector(&disk).verify().is_err());
    disk.create_dir(Path::new(DIR)).unwrap();
    disk.create(&Path::new(DIR).join("partition.metadata")).unwrap();
    let report = inspector(&disk).verify().unwrap();
    assert!(report.sound && report.segments.is_empty());
    assert_eq!(inspector(&disk).batches(Offset(0)).unwrap().count(), 0);
}

fn items_from(disk: &SimDisk, from: Offset) -> Vec<LogItem> {
    inspector(disk).batches(from).unwrap().map(Result::unwrap).collect()
}

fn assert_batch(item: &LogItem, model: &Model, index: usize, frame: FrameState) {
    let LogItem::Batch(batch) = item else { panic!("{item:?}") };
    assert!(batch.bytes == model.batches[index].1, "batch {index}");
    assert_eq!((batch.header.base_offset, batch.frame), (model.batches[index].0.start, frame));
}

#[test]
fn batches_can_be_read_from_any_offset() {
    let (disk, model) = log_on_disk(true);
    for (index, (range, _)) in model.batches.iter().enumerate() {
        for from in range.start.0..range.end.0 {
            let items = items_from(&disk, Offset(from));
            assert_eq!(items.len(), model.batches.len() - index);
            assert_batch(&items[0], &model, index, FrameState::Agrees);
        }
    }
    assert_eq!(items_from(&disk, model.end), []);
    assert_eq!(items_from(&disk, Offset(i64::MAX)), []);
}

#[test]
fn damaged_batches_are_skipped_with_the_index() {
    let (disk, model) = log_on_disk(true);
    let name = file_name(Offset(0), "log");
    let first = model.batches[0].1.len();
    let second = model.batches[1].1.len();
    // Damage the records of the second batch and the leader epoch of the third.
    damage(&disk, &name, first + 16);
    damage(&disk, &name, first + second + 14);
    let items = items_from(&disk, Offset(0));
    assert_eq!(items.len(), model.batches.len());
    assert_batch(&items[0], &model, 0, FrameState::Agrees);
    let LogItem::Damaged(bad) = &items[1] else { panic!("{items:?}") };
    assert_eq!((bad.position, bad.len), (first as u64, second as u64));
    let LogItem::Batch(altered) = &items[2] else { panic!("{items:?}") };
    assert_eq!(altered.frame, FrameState::Disagrees);
    assert_batch(&items[3], &model, 3, FrameState::Agrees);

    disk.remove(&Path::new(DIR).join(file_name(Offset(0), "frames"))).unwrap();
    let items = items_from(&disk, Offset(0));
    assert_batch(&items[0], &model, 0, FrameState::Missing);
    let LogItem::Damaged(bad) = &items[1] else { panic!("{items:?}") };
    let size = bytes_of(&disk).into_iter().find(|file| file.0 == name).unwrap().1.len();
    assert_eq!(
        bad.position + bad.len,
        size as u64,
        "without an index, the start of the next batch is unknown"
    );
    assert!(items.len() > 2, "the next segment is read");
}

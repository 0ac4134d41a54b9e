//! Inconsistent logs, and their two remedies.

use std::{path::Path, sync::Arc};

use common::{LeaderEpoch, Offset};

use super::{
    damage::log_on_disk,
    support::{DIR, Model, append, batch, check, open, options},
};
use crate::{
    disk::{
        Disk,
        sim::{Fault, SimDisk},
    },
    inspect::{FindingKind, Inspector},
};

fn log_without_checkpoint() -> (SimDisk, Model) {
    let (disk, model) = log_on_disk(true);
    disk.damage(&Path::new(DIR).join("checkpoint"), |bytes| bytes[20] ^= 1).unwrap();
    (disk, model)
}

#[test]
fn an_unverified_offset_is_not_a_jump() {
    for (byte, bit) in [(7, 6), (0, 5)] {
        let (disk, mut model) = log_without_checkpoint();
        let last = open(&disk.fork(), options()).unwrap().0.segments.pop().unwrap();
        let (offsets, batch) = model.batches.last().unwrap().clone();
        disk.damage(&last.log_path(), |bytes| bytes[last.size as usize - batch.len() + byte] ^= 1 << bit)
            .unwrap();
        disk.damage(&last.frames_path(), |bytes| bytes[5] ^= 1).unwrap();
        let (log, _) = open(&disk, options()).unwrap();
        assert!(log.inconsistency().unwrap().contains("checkpoint"));
        model.truncate(offsets.start);
        check(&log, &model);
    }
}

#[test]
fn an_inconsistency_is_reported_until_the_files_are_accepted() {
    let (disk, model) = log_without_checkpoint();
    let verify = || Inspector::on(Arc::new(disk.clone()), Path::new(DIR)).verify().unwrap();
    open(&disk, options()).unwrap().0.close().unwrap();
    assert_eq!((verify().sound, verify().findings[0].kind), (false, FindingKind::Inconsistent));
    let (mut log, _) = open(&disk, options()).unwrap();
    log.accept_files().unwrap();
    assert_eq!(log.inconsistency(), None);
    disk.reboot(0);
    assert!(verify().sound);
    check(&open(&disk, options()).unwrap().0, &model);
}

#[test]
fn the_first_old_copy_survives_power_cuts_and_further_attempts() {
    let (whole, model) = log_without_checkpoint();
    for seed in 0.. {
        let disk = whole.fork();
        let (mut log, _) = open(&disk, options()).unwrap();
        disk.fail_after(seed / 4, Fault::PowerCut);
        let is_complete = log.start_over().is_ok();
        disk.reboot(seed);
        disk.fail_after(seed % 37, Fault::PowerCut);
        let _ = open(&disk, options());
        disk.reboot(seed);
        let (mut log, _) = open(&disk, options()).unwrap();
        if log.inconsistency().is_some() {
            assert!(!is_complete && !log.has_old_copy());
            log.start_over().unwrap();
        }
        check(&log, &Model::default());
        append(&mut log, &[batch(1)], LeaderEpoch(0)).unwrap();
        log.start_over().unwrap();
        assert!(log.has_old_copy() && log.inconsistency().is_none());

        let restored = disk.fork();
        let dir = Path::new(DIR);
        for file in restored.list(dir).unwrap() {
            if let Some(name) = file.name.strip_suffix(".old") {
                restored.rename(&dir.join(&file.name), &dir.join(name)).unwrap();
            }
        }
        check(&open(&restored, options()).unwrap().0, &model);

        log.remove_old_copy().unwrap();
        disk.reboot(seed);
        let (log, _) = open(&disk, options()).unwrap();
        assert_eq!((log.has_old_copy(), log.inconsistency(), log.log_end()), (false, None, Offset(0)));
        if is_complete {
            break;
        }
    }
}

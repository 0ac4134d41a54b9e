//! Opens a log after a crash while the disk is full, or the process has too many open files.

use std::{path::Path, sync::Arc};

use common::LeaderEpoch;

use super::{
    crash::{Expected, run_operations},
    support::{DIR, append, batch, check_recovered, open, options},
};
use crate::{
    Log, LogError, OpenFiles, RecoveryReport,
    disk::{
        Disk,
        sim::{Fault, SimDisk},
    },
};

/// Returns a disk after a power cut at this call, and the expected content of the log. Returns
/// `None` if there are fewer calls.
fn crash_at(call: u64) -> Option<(SimDisk, Expected)> {
    let disk = SimDisk::new();
    disk.fail_after(call, Fault::PowerCut);
    let mut expected = Expected::default();
    run_operations(&disk, &mut expected).err()?;
    disk.reboot(call);
    Some((disk, expected))
}

/// Checks that the log contains all durable records.
fn check(log: &Log, recovered: &RecoveryReport, expected: &Expected) {
    let mut model = expected.model.clone();
    model.start = log.log_start();
    check_recovered(log, recovered, &mut model, expected.durable);
}

#[test]
fn log_can_be_read_while_the_disk_is_full() {
    let mut read_only = 0;
    for call in 0.. {
        let Some((disk, expected)) = crash_at(call) else { break };
        disk.set_full(true);
        let end = match open(&disk, options()) {
            Ok((log, _)) => log.log_end(),
            Err(LogError::Disk(error)) => {
                assert!(error.is_disk_full(), "{error}");
                read_only += 1;
                let files = OpenFiles::new(Arc::new(disk.clone()), 64);
                let (mut log, recovered) =
                    Log::open_read_only(Path::new(DIR), &files, options(), None, error).unwrap();
                check(&log, &recovered, &expected);
                assert_eq!(log.acknowledged(), log.log_end(), "the records were synced");
                assert!(matches!(
                    append(&mut log, &[batch(1)], LeaderEpoch(9)),
                    Err(LogError::Fenced(fence)) if fence.0.is_disk_full()
                ));
                log.log_end()
            }
            Err(other) => panic!("{other}"),
        };
        disk.set_full(false);
        let (mut log, recovered) = open(&disk, options()).unwrap();
        assert_eq!(log.log_end(), end);
        check(&log, &recovered, &expected);
        append(&mut log, &[batch(1)], LeaderEpoch(9)).unwrap();
        log.close().unwrap();
    }
    assert!(read_only > 100, "only {read_only} recoveries needed space");
}

#[test]
fn recovery_can_be_interrupted_by_a_shortage() {
    let mut interrupted = 0;
    for call in (5..).step_by(41) {
        let Some((disk, expected)) = crash_at(call) else { break };
        for fault in [Fault::Full, Fault::OutOfFiles] {
            for later in (0..).step_by(3) {
                let disk = disk.fork();
                disk.fail_after(later, fault);
                interrupted += u64::from(open(&disk, options()).is_err());
                if disk.has_fault() {
                    break;
                }
                // A crash in between must not make a difference.
                if later % 2 == 0 {
                    disk.reboot(later);
                }
                let (log, recovered) = open(&disk, options()).unwrap();
                check(&log, &recovered, &expected);
            }
        }
    }
    assert!(interrupted > 100, "only {interrupted} recoveries failed");
}

#[test]
fn full_disk_does_not_cause_a_copy_of_the_log() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk, options()).unwrap();
    append(&mut log, &[batch(3)], LeaderEpoch(0)).unwrap();
    disk.set_full(true);
    assert!(log.flush().is_err(), "the checkpoint needs disk space");
    let fenced = || disk.open(&Path::new(DIR).join("fenced")).is_ok();
    assert!(!fenced());
    drop(log);
    disk.set_full(false);
    let (mut log, _) = open(&disk, options()).unwrap();
    disk.fail_after(0, Fault::Broken);
    assert!(append(&mut log, &[batch(4)], LeaderEpoch(0)).is_err());
    assert!(fenced(), "after other errors, the next open must not trust the page cache");
}

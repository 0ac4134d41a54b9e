//! Opens logs whose files are known to be durable.

use std::{path::Path, sync::Arc};

use common::{LeaderEpoch, Offset};

use super::support::{DIR, Model, append, batch, check_recovered, open, options};
use crate::{
    Log, LogError, LogFiles, NEW_LOG_FILES, OpenFiles, RecoveryReport,
    disk::{
        Disk as _,
        sim::{Fault, SimDisk},
    },
};

fn new_log() -> SimDisk {
    let disk = SimDisk::new();
    let dir = Path::new(DIR);
    disk.create_dir(dir).unwrap();
    for name in NEW_LOG_FILES {
        disk.create(&dir.join(name)).unwrap();
    }
    disk.sync_dir(dir).unwrap();
    disk
}

fn open_synced(disk: &SimDisk) -> Result<(Log, RecoveryReport), LogError> {
    open_known(disk, LogFiles::Synced)
}

fn open_known(disk: &SimDisk, known: LogFiles) -> Result<(Log, RecoveryReport), LogError> {
    Log::open_known(
        Path::new(DIR),
        Arc::new(OpenFiles::new(Arc::new(disk.clone()), 16)),
        options(),
        None,
        known,
    )
}

/// Appends and flushes a batch. Every fifth one begins an epoch.
fn write(log: &mut Log, model: &mut Model, seed: u8) -> Result<Offset, LogError> {
    let batch = batch(seed.into());
    let epoch = LeaderEpoch(i32::from(seed / 5));
    model.append(&batch, epoch);
    append(log, &[batch], epoch)?;
    let job = log.start_flush()?.unwrap();
    Ok(log.complete_flush(job.run())?.offset())
}

#[test]
fn a_new_log_is_opened_and_closed_without_a_write() {
    let disk = new_log();
    disk.set_full(true);
    let (log, report) = open_synced(&disk).unwrap();
    let calls = disk.calls();
    log.close().unwrap();
    assert!(report.intact && disk.calls() == calls);
}

#[test]
fn the_first_batch_of_a_new_log_needs_no_read_and_no_further_file() {
    let disk = new_log();
    let mut model = Model::default();
    let calls = disk.calls();
    let mut log = open_known(&disk, LogFiles::New).unwrap().0;
    assert_eq!(disk.calls(), calls);
    let durable = write(&mut log, &mut model, 0).unwrap();
    assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), NEW_LOG_FILES.len());
    disk.reboot(1);
    let (log, report) = open_synced(&disk).unwrap();
    check_recovered(&log, &report, &mut model, durable);
}

#[test]
fn an_intact_log_is_recovered_without_a_write() {
    let disk = new_log();
    let mut model = Model::default();
    let mut log = open_synced(&disk).unwrap().0;
    write(&mut log, &mut model, 0).unwrap();
    let durable = write(&mut log, &mut model, 1).unwrap();
    assert!(log.can_skip_close());
    disk.reboot(1);
    disk.set_full(true);
    let (mut log, report) = open_synced(&disk).unwrap();
    assert!(report.intact);
    check_recovered(&log, &report, &mut model, durable);
    disk.set_full(false);
    append(&mut log, &[batch(2)], LeaderEpoch(0)).unwrap();
    assert!(!log.can_skip_close());
}

#[test]
fn power_cuts_before_the_first_checkpoint_lose_no_durable_records() {
    let mut intact = 0;
    for seed in 0..800 {
        let disk = new_log();
        let mut model = Model::default();
        let mut durable = Offset(0);
        let mut log = open_synced(&disk).unwrap().0;
        for (calls, mut batches) in [(seed % 80, 0..25), (seed % 13, 25..30)] {
            disk.fail_after(calls, Fault::PowerCut);
            let _ = batches.try_for_each(|it| write(&mut log, &mut model, it).map(|end| durable = end));
            disk.reboot(seed);
            disk.clear_fault();
            let report;
            (log, report) = open_synced(&disk).unwrap();
            check_recovered(&log, &report, &mut model, durable);
            durable = log.log_end();
            intact += usize::from(report.intact);
        }
        log.close().unwrap();
        let (log, report) = open(&disk, options()).unwrap();
        check_recovered(&log, &report, &mut model, durable);
    }
    assert!((100..1_500).contains(&intact), "{intact}");
}

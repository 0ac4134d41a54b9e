//! Batches that are only in memory: reads, failed writes, and the end of the process.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use common::{LeaderEpoch, Offset};

use super::support::{Model, append_in_memory, batch, check, check_recovered, open, options, write};
use crate::{
    FlushPolicy, Log, LogOptions,
    disk::sim::{Fault, SimDisk},
};

/// Returns a log that was closed, and then got batches of several epochs without a call to `disk`.
fn unwritten_log(disk: &SimDisk, segment_bytes: u32) -> (Log, Model) {
    let options = LogOptions { flush: FlushPolicy::Os, segment_bytes, tail_bytes: 0, ..options() };
    let mut model = Model::default();
    let mut add = |log: &mut Log, seed: u8| {
        let epoch = LeaderEpoch((seed / 150).into());
        model.append(&batch(seed.into()), epoch);
        append_in_memory(log, &[batch(seed.into())], epoch).unwrap();
    };
    let (mut log, _) = open(disk, options.clone()).unwrap();
    add(&mut log, 0);
    log.close().unwrap();
    let (mut log, _) = open(disk, options).unwrap();
    let calls = disk.calls();
    (1..160).for_each(|seed| add(&mut log, seed));
    assert_eq!(disk.calls(), calls);
    (log, model)
}

#[test]
fn acknowledged_batches_survive_a_killed_process_without_a_sync() {
    for segment_bytes in [4_000, 1 << 20] {
        let disk = SimDisk::new();
        let (mut log, mut model) = unwritten_log(&disk, segment_bytes);
        check(&log, &model);
        assert_eq!(log.acknowledged(), model.batches[0].0.end);
        write(&mut log).unwrap();
        assert_eq!(log.acknowledged(), model.end);
        let (opened, report) = open(&disk.fork(), options()).unwrap();
        check_recovered(&opened, &report, &mut model, log.acknowledged());
    }
}

#[test]
fn a_write_that_fails_at_any_call_stays_readable_and_can_be_continued() {
    for fault in [Fault::Full, Fault::Broken, Fault::OutOfFiles] {
        for call in 0.. {
            let disk = SimDisk::new();
            let (mut log, mut model) = unwritten_log(&disk, 30_000);
            disk.fail_after(call, fault);
            assert_eq!(write(&mut log).is_err(), log.fence().is_some());
            if disk.has_fault() {
                assert!(call > 10);
                break;
            }
            check(&log, &model);
            log.start_write().retry().unwrap();
            let (opened, report) = open(&disk, options()).unwrap();
            check_recovered(&opened, &report, &mut model, log.log_end());
        }
    }
}

#[test]
fn a_write_from_before_a_truncation_has_no_effect() {
    let disk = SimDisk::new();
    let (mut log, mut model) = unwritten_log(&disk, 4_000);
    let job = log.start_write();
    let end = log.truncate(Offset(50)).unwrap();
    model.truncate(end);
    let done = job.run().unwrap();
    check(&open(&disk.fork(), options()).unwrap().0, &model);
    append_in_memory(&mut log, &[batch(1)], LeaderEpoch(2)).unwrap();
    log.complete_write(done);
    assert_eq!(log.acknowledged(), end);
}

#[test]
fn written_and_dropped_batches_return_their_memory() {
    let total = Arc::new(AtomicUsize::new(0));
    let [mut written, dropped] = [(); 2].map(|()| unwritten_log(&SimDisk::new(), 4_000).0);
    written.count_unwritten_in(Arc::clone(&total));
    dropped.count_unwritten_in(Arc::clone(&total));
    assert!(total.load(Ordering::Relaxed) as u64 > 2 * written.size_bytes());
    write(&mut written).unwrap();
    drop(dropped);
    assert_eq!(total.load(Ordering::Relaxed), 0);
}

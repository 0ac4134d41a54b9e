//! Tests group commit: threads that share a log also share its flushes.

use std::{path::Path, sync::Arc};

use commit_log::{
    DurableOffset, Log, LogError, LogOptions, OpenFiles, Origin,
    disk::sim::{Fault, SimDisk},
};
use common::{LeaderEpoch, Offset};
use record_batch::BatchBuilder;

use crate::support::GroupCommit;

const WRITERS: usize = 8;

fn append(log: &GroupCommit) -> Result<DurableOffset, LogError> {
    let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
    let results = log.with(|log| log.append(&[batch], LeaderEpoch(0), Origin::Client, 0))?;
    let last_offset = results.first().unwrap().as_ref().unwrap().last_offset;
    log.wait_durable(last_offset + 1)
}

fn run_writers(disk: &SimDisk, batches: usize) -> Vec<Result<(), LogError>> {
    let files = Arc::new(OpenFiles::new(Arc::new(disk.clone()), 64));
    let (log, _) = Log::open(Path::new("log"), files, LogOptions::default()).unwrap();
    let log = GroupCommit::new(log);
    std::thread::scope(|scope| {
        let writer = || (0..batches).try_for_each(|_| append(&log).map(drop));
        let writers: Vec<_> = (0..WRITERS).map(|_| scope.spawn(writer)).collect();
        writers.into_iter().map(|writer| writer.join().unwrap()).collect()
    })
}

#[test]
fn acknowledged_batches_survive_a_power_cut() {
    let disk = SimDisk::new();
    assert!(run_writers(&disk, 50).iter().all(Result::is_ok));
    disk.reboot(3);
    let files = Arc::new(OpenFiles::new(Arc::new(disk), 64));
    let (log, _) = Log::open(Path::new("log"), files, LogOptions::default()).unwrap();
    assert_eq!(log.log_end(), Offset(50 * i64::try_from(WRITERS).unwrap()));
}

#[test]
fn all_writers_receive_the_error_of_a_failed_sync() {
    let disk = SimDisk::new();
    disk.fail_after(400, Fault::Broken);
    assert!(run_writers(&disk, 1_000).iter().all(|result| matches!(result, Err(LogError::Fenced(_)))));
}

//! Runs a flush, a checkpoint and operations of the owner at the same time, with all interleavings
//! and power cuts at each call.

use std::sync::{Arc, Mutex};

use common::{LeaderEpoch, Offset};

use super::{
    compaction_rules::compact,
    support::{Model, append, batch, check, check_recovered, commit_markers, keyed_batch, open, options},
};
use crate::{
    CompactionOptions, Log, LogError,
    disk::sim::{Fault, SimDisk},
};

const EPOCH: LeaderEpoch = LeaderEpoch(1);

/// The job that is interrupted.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Outer {
    Checkpoint,
    Flush,
}

/// The operation that interrupts the outer job.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Interruption {
    /// The other job, from its first to its last call.
    OtherJob,
    /// Several flushes, until a segment is full.
    Roll,
    Truncate,
    AdvanceStart,
    Compact,
    Flush,
}

/// Number of calls before both jobs are running. `crash.rs` tests interruptions of these calls.
const CALLS_BEFORE: u64 = 58;

const ALL: [Interruption; 6] = [
    Interruption::OtherJob,
    Interruption::Roll,
    Interruption::Truncate,
    Interruption::AdvanceStart,
    Interruption::Compact,
    Interruption::Flush,
];

type OtherJob = Box<dyn FnOnce(&mut TestLog) -> Result<(), LogError> + Send>;

struct TestLog {
    log: Log,
    model: Model,
    durable: Offset,
    seed: u64,
}

impl TestLog {
    fn write(&mut self, batches: u64) -> Result<(), LogError> {
        for _ in 0..batches {
            self.seed += 1;
            self.model.append(&batch(self.seed), EPOCH);
            append(&mut self.log, &[batch(self.seed)], EPOCH)?;
        }
        Ok(())
    }

    fn flush_once(&mut self) -> Result<(), LogError> {
        if let Some(job) = self.log.start_flush()? {
            self.durable = self.log.complete_flush(job.run())?.offset();
        }
        Ok(())
    }

    fn meanwhile(&mut self, interruption: Interruption) -> Result<(), LogError> {
        // Changes of the checkpoint would wait for the job that is writing it.
        let waits = self.log.context.checkpoint.is_being_written();
        match interruption {
            Interruption::OtherJob => {}
            Interruption::Roll => {
                let segments = self.log.segment_count();
                while self.log.segment_count() == segments {
                    self.write(1)?;
                    self.flush_once()?;
                }
            }
            _ if waits => {}
            Interruption::Truncate => {
                let to = self.model.batches[self.model.batches.len() - 9].0.end;
                self.durable = self.durable.min(to);
                self.log.truncate(to)?;
                self.model.truncate(to);
                self.write(3)?;
            }
            Interruption::AdvanceStart => {
                let start = self.model.batches[self.model.batches.len() - 2].0.start;
                self.model.start = start;
                self.log.advance_start(start, 100)?;
            }
            Interruption::Compact => {
                let settings = CompactionOptions {
                    min_dirty_ratio: 0.0,
                    delete_retention_ms: 500,
                    ..CompactionOptions::default()
                };
                compact(&mut self.log, &mut self.model, &settings, 0)?;
            }
            Interruption::Flush => self.durable = self.log.flush()?.offset(),
        }
        Ok(())
    }
}

/// Starts both jobs, interrupts the outer one after `after` calls, and performs more operations.
/// Returns whether there was such a call.
fn run_jobs(
    disk: &SimDisk,
    test_log: &Arc<Mutex<TestLog>>,
    outer: Outer,
    interruption: Interruption,
    after: u64,
) -> Result<bool, LogError> {
    let (checkpoint, flush) = {
        let mut test_log = test_log.lock().unwrap();
        for batch in commit_markers().into_iter().chain((0..14).map(keyed_batch)) {
            test_log.model.append(&batch, EPOCH);
            append(&mut test_log.log, &[batch], EPOCH)?;
        }
        test_log.durable = test_log.log.flush()?.offset();
        test_log.write(8)?;
        test_log.flush_once()?;
        test_log.write(3)?;
        let checkpoint = test_log.log.start_checkpoint()?.expect("there is a new segment");
        assert!(disk.calls() >= CALLS_BEFORE, "{} calls", disk.calls());
        (checkpoint, test_log.log.start_flush()?.expect("there are unsynced batches"))
    };
    let failed: Arc<Mutex<Result<(), LogError>>> = Arc::new(Mutex::new(Ok(())));
    let other_log = Arc::clone(test_log);
    let error = Arc::clone(&failed);
    let interrupt = move |other: OtherJob| {
        let mut test_log = other_log.lock().unwrap();
        *error.lock().unwrap() = if interruption == Interruption::OtherJob {
            other(&mut test_log)
        } else {
            test_log.meanwhile(interruption)
        };
    };
    let interrupted = match outer {
        Outer::Checkpoint => {
            let other = Box::new(|test_log: &mut TestLog| {
                test_log.durable = test_log.log.complete_flush(flush.run())?.offset();
                Ok(())
            });
            disk.interrupt_after(after, move || interrupt(other));
            let done = checkpoint.run();
            let interrupted = !disk.cancel_interruption();
            test_log.lock().unwrap().log.complete_checkpoint(done)?;
            interrupted
        }
        Outer::Flush => {
            let other = Box::new(|test_log: &mut TestLog| test_log.log.complete_checkpoint(checkpoint.run()));
            disk.interrupt_after(after, move || interrupt(other));
            let done = flush.run();
            let interrupted = !disk.cancel_interruption();
            let mut test_log = test_log.lock().unwrap();
            test_log.durable = test_log.log.complete_flush(done)?.offset();
            interrupted
        }
    };
    std::mem::replace(&mut *failed.lock().unwrap(), Ok(()))?;
    let mut test_log = test_log.lock().unwrap();
    if !disk.has_fault() {
        check(&test_log.log, &test_log.model);
    }
    test_log.write(2)?;
    test_log.flush_once()?;
    if let Some(job) = test_log.log.start_checkpoint()? {
        test_log.log.complete_checkpoint(job.run())?;
    }
    test_log.write(2)?;
    Ok(interrupted)
}

/// Injects an error or a power cut and checks the remaining log. Returns `None` if the operations
/// were interrupted.
fn check_interruption(
    fault: Option<(u64, Fault)>,
    seed: u64,
    outer: Outer,
    interruption: Interruption,
    after: u64,
) -> Option<bool> {
    let disk = SimDisk::new();
    let (log, _) = open(&disk, options()).unwrap();
    let test_log = TestLog { log, model: Model::default(), durable: Offset(0), seed };
    let test_log = Arc::new(Mutex::new(test_log));
    if let Some((calls, fault)) = fault {
        disk.fail_after(calls, fault);
    }
    let result = run_jobs(&disk, &test_log, outer, interruption, after);
    disk.cancel_interruption();
    let mut test_log = Arc::into_inner(test_log).unwrap().into_inner().unwrap();
    if fault.is_some_and(|(_, fault)| fault != Fault::PowerCut) {
        test_log.log.cancel_jobs();
    }
    drop(test_log.log);
    disk.reboot(seed);
    let (log, recovered) = open(&disk, options()).unwrap();
    assert!(log.log_start() <= test_log.model.start);
    test_log.model.start = log.log_start();
    check_recovered(&log, &recovered, &mut test_log.model, test_log.durable);
    result.ok()
}

fn test_all_interleavings(interruption: Interruption) {
    for outer in [Outer::Checkpoint, Outer::Flush] {
        let mut after = 0;
        while check_interruption(None, after, outer, interruption, after).expect("there was no error") {
            // Test all calls if the other job interrupts. Otherwise, there are more calls: test
            // every third, with a different offset each time.
            let step = if interruption == Interruption::OtherJob { 1 } else { 3 };
            let mut call = CALLS_BEFORE + after % step;
            while check_interruption(Some((call, Fault::PowerCut)), call, outer, interruption, after)
                .is_none()
            {
                call += step;
            }
            after += 1;
        }
        let expected = if outer == Outer::Checkpoint { 12 } else { 2 };
        assert!(after >= expected, "{outer:?} makes only {after} calls");
    }
}

#[test]
fn power_cut_during_a_flush_and_a_checkpoint() {
    test_all_interleavings(Interruption::OtherJob);
}

#[test]
fn power_cut_while_the_log_changes_during_a_job() {
    ALL.into_iter().skip(1).for_each(test_all_interleavings);
}

#[test]
fn error_during_two_jobs_is_reported_and_loses_no_records() {
    for interruption in ALL {
        for outer in [Outer::Checkpoint, Outer::Flush] {
            for (after, fault) in [(1, Fault::Broken), (2, Fault::Full), (8, Fault::Broken)] {
                for call in (CALLS_BEFORE + after..CALLS_BEFORE + 160).step_by(5) {
                    check_interruption(Some((call, fault)), call, outer, interruption, after);
                }
            }
        }
    }
}

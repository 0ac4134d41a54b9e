//! Appends from many threads that wait until their batches are durable.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use commit_log::{FlushPolicy, Origin};

use crate::{
    BenchResult, EPOCH, Result, batch,
    disks::SlowDisk,
    group_commit::GroupCommit,
    open_on,
    report::{Goal, Samples, figure, row},
};

const ROUNDS: usize = 5;
const WRITERS: usize = 64;

pub(crate) fn group_commit(dir: &Path) -> BenchResult {
    let disks = [("4 ms a sync", Duration::from_millis(4), 20.0), ("this disk", Duration::ZERO, 3.0)];
    for (name, sync, times) in disks {
        let mut one = Vec::new();
        let mut many = Vec::new();
        let mut gain = Vec::new();
        let mut median = Vec::new();
        let mut p99 = Vec::new();
        for round in 0..=ROUNDS {
            let dir = dir.join(format!("{sync:?}-{round}"));
            let alone = commit_times(&dir.join("alone"), sync, 1)?;
            let together = commit_times(&dir.join("together"), sync, WRITERS)?;
            std::fs::remove_dir_all(dir)?;
            if round > 0 {
                let rate = alone.len() as f64 / SECONDS;
                let all = together.len() as f64 / SECONDS;
                // The duration of one sync, measured with a single writer.
                let wait = alone.median();
                one.push(rate);
                many.push(all);
                gain.push(all / rate);
                median.push(together.median() / wait);
                p99.push(together.share(0.99) / wait);
            }
        }
        row(&format!("{name}: 1 writer, one sync per write (baseline)"), &Samples::new(one), "/s");
        row(&format!("{name}: {WRITERS} writers"), &Samples::new(many), "/s");
        figure(&format!("{name}: gain"), &Samples::new(gain), "x", Goal::AtLeast(times));
        row(&format!("{name}: median wait"), &Samples::new(median), "syncs");
        figure(&format!("{name}: p99 of the waits"), &Samples::new(p99), "syncs", Goal::AtMost(3.0));
    }
    Ok(())
}

const SECONDS: f64 = 1.5;

/// Returns the latency of each append in seconds.
fn commit_times(dir: &Path, sync: Duration, writers: usize) -> Result<Samples> {
    let batch = batch(1_024, 0)?;
    let log_with_group_commit =
        GroupCommit::new(open_on(Arc::new(SlowDisk::new(sync)), dir, FlushPolicy::Ack)?);
    // The first batch of an epoch needs a second sync, which is not typical.
    log_with_group_commit.with(|log| {
        log.append(std::slice::from_ref(&batch), EPOCH, Origin::Client, 0)?;
        log.flush()
    })?;
    let until = Instant::now() + Duration::from_secs_f64(SECONDS);
    let write = || {
        let mut waits = Vec::new();
        while Instant::now() < until {
            let start = Instant::now();
            let results = log_with_group_commit
                .with(|log| log.append(std::slice::from_ref(&batch), EPOCH, Origin::Client, 0));
            let end = results.ok()?.first()?.as_ref().ok()?.last_offset + 1;
            log_with_group_commit.wait_durable(end).ok()?;
            waits.push(start.elapsed().as_secs_f64());
        }
        Some(waits)
    };
    Ok(std::thread::scope(|scope| {
        let threads: Vec<_> = (0..writers).map(|_| scope.spawn(write)).collect();
        Samples::new(
            threads.into_iter().filter_map(|thread| thread.join().ok().flatten()).flatten().collect(),
        )
    }))
}

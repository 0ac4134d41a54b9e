//! A log with one million aborted transactions: the size of its stored state, its memory, and the
//! speed of `read_committed` consumers.

use std::{path::Path, time::Instant};

use commit_log::{FlushPolicy, Log, Origin, TransactionMarker, TransactionVersion};
use common::Offset;
use record_batch::{BatchBuilder, ProducerId, ProducerStamp, TransactionResult};

use crate::{
    BenchResult, EPOCH, MIB, Result, open,
    report::{Goal, Samples, compare, figure, row},
    resident_kib,
};

const TRANSACTIONS: i64 = 1_000_000;

/// Number of transactions that are open at the same time.
const CONCURRENT: i64 = 50;

const ROUNDS: usize = 3;

pub(crate) fn aborted(dir: &Path) -> BenchResult {
    let count: i64 = std::env::var("TRANSACTIONS").map_or(Ok(TRANSACTIONS), |count| count.parse())?;
    let mut log = open(dir, FlushPolicy::Os)?;
    let before = resident_kib()?;
    let start = Instant::now();
    for round in 0..count / CONCURRENT {
        let epoch = i16::try_from(round % 30_000)?;
        let ids = || (0..CONCURRENT).map(|at| ProducerId(round / 30_000 * CONCURRENT + at));
        for id in ids() {
            let producer = ProducerStamp { id, epoch, base_sequence: 0 };
            let guard = log.transaction_guard(producer, TransactionVersion::V2);
            let mut builder = BatchBuilder::default().producer(producer).transactional();
            let batch = builder.record(0, None, Some(&[7; 100])).build(Offset(0))?;
            log.append_guarded(&batch.into(), EPOCH, Origin::Client, Some(&guard), 0)??;
        }
        for producer in ids() {
            let marker = TransactionMarker {
                producer,
                producer_epoch: epoch + 1,
                result: TransactionResult::Abort,
                coordinator_epoch: 0,
                version: TransactionVersion::V2,
            };
            log.append_marker(&marker, EPOCH, 0)??;
        }
        if let Some(job) = log.start_checkpoint()? {
            log.complete_checkpoint(job.run())?;
        }
        if log.flush_due(0)
            && let Some(job) = log.start_flush()?
        {
            log.complete_flush(job.run())?;
        }
    }
    row("transactions per second", &Samples::one(count as f64 / start.elapsed().as_secs_f64()), "1/s");
    log.flush()?;
    log.release_memory();
    let memory = (resident_kib()? - before) / 1_024.0;
    row("memory", &Samples::one(memory), "MiB");
    let size = std::fs::metadata(dir.join("checkpoint"))?.len() as f64 / 1_024.0;
    figure("checkpoint", &Samples::one(size), "KiB", Goal::AtMost(64.0));
    let [committed, uncommitted, ratio] = compare(ROUNDS, || scan(&log, true), || scan(&log, false))?;
    row("read_uncommitted (baseline)", &uncommitted, "MB/s");
    row("read_committed", &committed, "MB/s");
    figure(
        "read_committed, compared with the baseline",
        &ratio.map(|it| it * 100.0),
        "%",
        Goal::AtLeast(90.0),
    );
    Ok(())
}

/// Reads the whole log like a consumer. Returns MB per second.
fn scan(log: &Log, is_committed: bool) -> Result<f64> {
    let mut next = log.log_start();
    let end = log.last_stable(log.log_end());
    let mut bytes = 0;
    let start = Instant::now();
    while next < end {
        let plan = log.plan_read(next, end, MIB)?;
        let aborted = is_committed.then(|| log.aborted_in_plan(&(next..plan.end_max())));
        let read = plan.read()?;
        if let Some(aborted) = aborted {
            std::hint::black_box(aborted.overlapping(&(next..read.next)));
        }
        bytes += read.size_bytes();
        next = read.next;
    }
    Ok(bytes as f64 / 1e6 / start.elapsed().as_secs_f64())
}

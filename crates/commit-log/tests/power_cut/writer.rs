//! The writer process: several threads append to a log and print the acknowledged batches.

use std::{
    io::{self, Write as _},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use commit_log::{Log, LogError, LogOptions, OpenFiles, Origin, disk::sim::Random};
use common::{LeaderEpoch, Offset};
use record_batch::{BatchBuilder, Compression, ProducerId, ProducerStamp};

use crate::group_commit::GroupCommit;

/// The environment variable that turns the test into the writer process. It contains the number of
/// the cycle, `honest` or `lying`, and the directory of the log.
pub(crate) const VARIABLE: &str = "DMQ_POWER_CUT_WRITER";

pub(crate) const THREADS: u32 = 4;

/// Small segments and checkpoints, so that each cycle creates several of them.
pub(crate) fn options() -> LogOptions {
    LogOptions { segment_bytes: 128 << 10, checkpoint_bytes: 200 << 10, ..LogOptions::default() }
}

/// Whether the writer waits until records are durable before it acknowledges them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Honesty {
    Honest,
    /// Acknowledges records too early. The test must detect this.
    Lying,
}

impl Honesty {
    pub(crate) fn as_arg(self) -> &'static str {
        match self {
            Self::Honest => "honest",
            Self::Lying => "lying",
        }
    }
}

/// Creates a batch whose content depends only on the cycle, the thread and the number of the batch
/// in its thread.
pub(crate) fn batch(cycle: u32, thread: u32, count: u32) -> Bytes {
    let mut random = Random::new(u64::from(cycle) << 40 | u64::from(thread) << 32 | u64::from(count));
    let codec = if random.below(8) == 0 { Compression::Lz4 } else { Compression::None };
    let mut builder = BatchBuilder::new(codec);
    if thread == 0 {
        let id = ProducerId(i64::from(cycle));
        let base_sequence = i32::try_from(count).unwrap_or(i32::MAX);
        builder = builder.producer(ProducerStamp { id, epoch: 0, base_sequence });
    }
    let key = format!("{cycle} {thread} {count}");
    let len = if random.below(30) == 0 { 40_000 } else { random.below(3_000) };
    let value: Vec<u8> = (0..len).map(|_| random.next_u64().to_le_bytes()[0]).collect();
    builder.record(i64::from(count), Some(key.as_bytes()), Some(&value));
    builder.build(Offset(0)).map(Bytes::from).unwrap_or_default()
}

/// Appends until the disk fails or the process is killed.
pub(crate) fn run(arguments: &str) -> Result<(), String> {
    let invalid = || format!("{VARIABLE} is invalid: `{arguments}`");
    let words: Vec<&str> = arguments.splitn(3, ' ').collect();
    let [cycle, honesty, dir] = words[..] else { return Err(invalid()) };
    let cycle = cycle.parse().map_err(|_| invalid())?;
    let opened = Log::open(Path::new(dir), Arc::new(OpenFiles::default()), options());
    let log = GroupCommit::new(opened.map_err(|error| error.to_string())?.0);
    let honest = honesty == Honesty::Honest.as_arg();
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let log = &log;
            // The threads run until the power cut.
            scope.spawn(move || write(log, cycle, thread, honest));
        }
    });
    Ok(())
}

fn write(log: &GroupCommit, cycle: u32, thread: u32, honest: bool) -> Result<(), LogError> {
    let epoch = LeaderEpoch(i32::try_from(cycle).unwrap_or(i32::MAX));
    for count in 0.. {
        let batch = batch(cycle, thread, count);
        let results = log.with(|log| log.append(&[batch], epoch, Origin::Internal, 0))?;
        let Some(Ok(appended)) = results.first() else { break };
        if honest {
            log.wait_durable(appended.last_offset + 1)?;
        }
        // A short write to a pipe is atomic, so a line is either complete or missing.
        // The test harness writes to the standard output.
        let line = format!("{} {thread} {count}\n", appended.base_offset);
        if io::stderr().lock().write_all(line.as_bytes()).is_err() {
            break;
        }
    }
    Ok(())
}

//! The writer process: several threads append to logs and print the acknowledged batches.

use std::{
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use bytes::Bytes;
use commit_log::{
    Log, LogError, LogOptions, OpenFiles, Origin, RecoveryReport,
    disk::{RealDisk, sim::Random},
    journal::{Group, Journal, JournalCheckpoint, JournalLink, JournalOptions, LogId},
};
use common::{LeaderEpoch, Offset};
use record_batch::{BatchBuilder, Compression, ProducerId, ProducerStamp};

/// The environment variable that turns the test into the writer process. It contains the number of
/// the cycle, `honest` or `lying`, and the data directory.
pub(crate) const VARIABLE: &str = "DMQ_POWER_CUT_WRITER";

/// Thread `n` appends to log `n % LOGS`.
const THREADS: u32 = 6;
pub(crate) const LOGS: u32 = 3;

const POLL_INTERVAL: Duration = Duration::from_micros(100);

/// Returns a journal that is small enough to reuse its files in most cycles.
pub(crate) fn journal(data_dir: &Path, cycle: u32) -> Arc<Journal> {
    Arc::new(Journal::new(data_dir, Arc::new(RealDisk), JournalOptions::within(512 << 10), cycle.into()))
}

pub(crate) fn log_dir(data_dir: &Path, index: u32) -> PathBuf {
    data_dir.join(index.to_string())
}

pub(crate) fn link(journal: &Arc<Journal>, index: u32) -> Option<JournalLink> {
    Some(JournalLink { journal: Arc::clone(journal), log: LogId::new(index.into()) })
}

pub(crate) fn open(journal: &Arc<Journal>, index: u32) -> Result<(Log, RecoveryReport), LogError> {
    let dir = log_dir(journal.data_dir(), index);
    Log::open_existing(&dir, Arc::new(OpenFiles::default()), options(), link(journal, index))
}

/// Small segments and checkpoints, so that each cycle creates several of them.
fn options() -> LogOptions {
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
    let journal = journal(Path::new(dir), cycle);
    let logs = (0..LOGS).map(|index| Ok(Mutex::new(open(&journal, index)?.0)));
    let logs: Vec<_> = logs.collect::<Result<_, LogError>>().map_err(|error| error.to_string())?;
    let honest = honesty == Honesty::Honest.as_arg();
    // The threads run until the power cut.
    thread::scope(|scope| {
        for (thread, log) in (0..THREADS).zip(logs.iter().cycle()) {
            scope.spawn(move || exit_after(write(log, cycle, thread, honest)));
        }
        scope.spawn(|| exit_after(maintain(&journal, &logs)));
        exit_after(flush(&journal, &logs));
    });
    Ok(())
}

/// Ends the process, because the other threads would wait forever.
fn exit_after(result: Result<(), LogError>) {
    let _ = writeln!(io::stderr(), "{result:?}");
    std::process::exit(1);
}

fn lock(log: &Mutex<Log>) -> MutexGuard<'_, Log> {
    log.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes groups. Large flushes, and those that find no room, sync their segments.
fn flush(journal: &Arc<Journal>, logs: &[Mutex<Log>]) -> Result<(), LogError> {
    let mut group = Group::new(Arc::clone(journal));
    loop {
        let mut members = Vec::new();
        let mut direct = Vec::new();
        for log in logs {
            let mut locked = lock(log);
            if locked.start_journal_flush(&mut group)? {
                members.push(log);
            } else if locked.journal_for_flush().is_none() {
                direct.push(log);
            }
        }
        if let Some(written) = group.write()? {
            for (log, result) in members.drain(..).zip(written.sync()?) {
                lock(log).complete_flush(result)?;
            }
        }
        for log in direct.into_iter().chain(members) {
            let Some(job) = lock(log).start_flush()? else { continue };
            let result = job.run();
            lock(log).complete_flush(result)?;
        }
        thread::park_timeout(POLL_INTERVAL);
    }
}

/// Creates journal files, and runs the checkpoints of the journal and the logs.
fn maintain(journal: &Arc<Journal>, logs: &[Mutex<Log>]) -> Result<(), LogError> {
    loop {
        if journal.needs_file() {
            journal.grow()?;
        }
        if journal.used_percent() >= 25 {
            journal.start_checkpoint().map_or(Ok(()), JournalCheckpoint::finish)?;
        }
        for log in logs {
            let Some(job) = lock(log).start_checkpoint()? else { continue };
            let result = job.run();
            lock(log).complete_checkpoint(result)?;
        }
        thread::park_timeout(POLL_INTERVAL);
    }
}

fn write(log: &Mutex<Log>, cycle: u32, thread: u32, honest: bool) -> Result<(), LogError> {
    let epoch = LeaderEpoch(i32::try_from(cycle).unwrap_or(i32::MAX));
    for count in 0.. {
        let batch = batch(cycle, thread, count);
        let results = lock(log).append(&[batch], epoch, Origin::Internal, 0)?;
        let Some(Ok(appended)) = results.first() else { break };
        if count % 5 == 0 {
            let job = lock(log).start_write();
            job.run()?;
        }
        while honest && lock(log).durable().offset() <= appended.last_offset {
            thread::park_timeout(POLL_INTERVAL);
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

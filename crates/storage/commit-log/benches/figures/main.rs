//! Benchmarks of the log, each compared with a baseline in the same run:
//! `cargo bench -p commit-log`.
//!
//! Set `DIR=/some/disk` to choose the file system. The default is the directory for temporary
//! files.

#[path = "../../tests/support/group_commit.rs"]
mod group_commit;

mod aborted;
mod appends;
mod commits;
mod compaction;
mod disks;
mod opens;
mod reads;
mod report;

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use bytes::Bytes;
use commit_log::{
    FlushPolicy, Log, LogOptions, OpenFiles,
    disk::{Disk, RealDisk},
};
use common::LeaderEpoch;
use common::Offset;
use record_batch::BatchBuilder;

const EPOCH: LeaderEpoch = LeaderEpoch(1);
const MIB: usize = 1 << 20;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

type BenchResult = Result<()>;

/// A name and a function that prints the results. The function receives an empty directory.
type Benchmark = (&'static str, fn(&Path) -> BenchResult);

const BENCHMARKS: [Benchmark; 11] = [
    ("large batches", appends::large_batches),
    ("small batches", appends::small_batches),
    ("group commit", commits::group_commit),
    ("reads", reads::reads),
    ("tail", reads::tail),
    ("lookups", reads::lookups),
    ("compaction", compaction::compaction),
    ("compaction memory", compaction::memory),
    ("open", opens::opens),
    ("idle memory", opens::idle),
    ("aborted transactions", aborted::aborted),
];

/// The flag that precedes the name of a single benchmark to run.
const SINGLE: &str = "--alone";

fn main() -> BenchResult {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [SINGLE, name] = arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        return BENCHMARKS.iter().filter(|(figure, _)| *figure == name).try_for_each(run);
    }
    println!("on {}, {} processors", base().display(), std::thread::available_parallelism()?);
    println!("medians of several rounds, which alternate with those of the baseline, and their ranges");
    let only = arguments.iter().find(|name| !name.starts_with("--"));
    let mut met = 0;
    let mut missed = 0;
    for (name, _) in BENCHMARKS {
        if only.is_none_or(|only| name.contains(only.as_str())) {
            println!("\n{name}");
            // Use a separate process, so that the measured memory is this benchmark's alone.
            let mut command = Command::new(std::env::current_exe()?);
            if name.contains("memory") {
                // Make the C library release large allocations immediately, so that resident memory
                // reflects actual use.
                command.env("MALLOC_MMAP_THRESHOLD_", "65536").env("MALLOC_TRIM_THRESHOLD_", "65536");
            }
            let mut child = command.args([SINGLE, name]).stdout(Stdio::piped()).spawn()?;
            for line in BufReader::new(child.stdout.take().ok_or("no output")?).lines() {
                let line = line?;
                met += usize::from(line.ends_with(report::MET));
                missed += usize::from(line.ends_with(report::MISSED));
                println!("{line}");
            }
            if !child.wait()?.success() {
                return Err(format!("{name} failed").into());
            }
        }
    }
    println!("\n{met} met, {missed} missed");
    Ok(())
}

fn base() -> PathBuf {
    std::env::var_os("DIR").map_or_else(std::env::temp_dir, PathBuf::from)
}

fn run((_, figure): &Benchmark) -> BenchResult {
    let dir = base().join(format!("commit-log-figures-{}", std::process::id()));
    std::fs::create_dir_all(&dir)?;
    let result = figure(&dir);
    std::fs::remove_dir_all(&dir)?;
    result
}

fn batch(bytes: usize, timestamp_ms: i64) -> Result<Bytes> {
    let value: Vec<u8> =
        (0..bytes.saturating_sub(80)).map(|at| u8::try_from(at % 251).unwrap_or(0)).collect();
    let mut builder = BatchBuilder::default();
    builder.record(timestamp_ms, None, Some(&value));
    Ok(builder.build(Offset(0))?.into())
}

fn open(dir: &Path, flush: FlushPolicy) -> Result<Log> {
    open_on(Arc::new(RealDisk), dir, flush)
}

fn open_on(disk: Arc<dyn Disk>, dir: &Path, flush: FlushPolicy) -> Result<Log> {
    let options = LogOptions { flush, ..LogOptions::default() };
    Ok(Log::open(dir, Arc::new(OpenFiles::new(disk, 1_024)), options)?.0)
}

/// Returns the memory usage of this process in KiB.
fn resident_kib() -> Result<f64> {
    status_kib("VmRSS:")
}

/// Returns the maximum memory usage since [`reset_peak`] in KiB.
fn peak_kib() -> Result<f64> {
    status_kib("VmHWM:")
}

fn reset_peak() -> BenchResult {
    Ok(std::fs::write("/proc/self/clear_refs", "5")?)
}

fn status_kib(name: &str) -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix(name)).ok_or("no such line")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse()?)
}

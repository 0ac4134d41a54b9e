//! Runs a target on mutated inputs and measures time and memory.
//!
//! The seed determines all inputs; only the end of a run with a time limit varies. To reproduce a
//! failure, use the same seed, or [`replay`] the saved input.

use std::{
    collections::BTreeSet,
    fmt,
    panic::{self, AssertUnwindSafe},
    time::{Duration, Instant},
};

use fastrand::Rng;
use peak_alloc::PeakAlloc;

use crate::{Target, mutate::mutate};

/// Maximum number of inputs in the corpus. With more, each would be used too rarely.
const CORPUS_MAX: usize = 2_048;

const INPUT_BYTES_MAX: usize = 64 * 1024;

/// Maximum duration of one execution. It is generous to allow for busy machines, so it catches only
/// infinite loops.
const EXECUTION_MAX: Duration = Duration::from_secs(2);

/// When a run ends.
#[derive(Debug, Clone, Copy)]
pub enum Budget {
    /// After this number of executions.
    Executions(u64),
    /// After this time.
    Time(Duration),
}

/// The result of a run.
#[derive(Debug, Clone, Copy)]
pub struct Report {
    pub executions: u64,
    pub elapsed: Duration,
    /// Number of different fingerprints.
    pub fingerprints: usize,
    /// Maximum heap usage of one execution, in bytes.
    pub heap_peak_bytes: usize,
}

/// An input that caused a panic or exceeded a limit.
#[derive(Debug, Clone)]
pub struct Failure {
    pub input: Vec<u8>,
    /// The panic message or the exceeded limit.
    pub reason: String,
}

/// Runs `target` repeatedly. `meter` must be the global allocator of the process, and no other
/// thread may allocate during the run.
///
/// # Errors
/// Returns an error if the target panics or exceeds its limits.
pub fn run(target: &Target, budget: Budget, seed: u64, meter: &PeakAlloc) -> Result<Report, Box<Failure>> {
    let started = Instant::now();
    let mut rng = Rng::with_seed(seed);
    let mut corpus = (target.seeds)();
    let mut fingerprints = BTreeSet::new();
    let mut report = Report { executions: 0, elapsed: Duration::ZERO, fingerprints: 0, heap_peak_bytes: 0 };
    let mut remaining_seeds = corpus.len();
    loop {
        let done = match budget {
            Budget::Executions(executions) => report.executions >= executions,
            Budget::Time(time) => started.elapsed() >= time,
        };
        if done {
            report.elapsed = started.elapsed();
            report.fingerprints = fingerprints.len();
            return Ok(report);
        }
        // The unchanged seeds come first.
        let mut input = match remaining_seeds.checked_sub(1) {
            Some(index) => {
                remaining_seeds = index;
                corpus.get(index).cloned().unwrap_or_default()
            }
            None => next_input(&mut rng, &corpus, target),
        };
        let (fingerprint, heap_bytes) = execute(target, &input, meter)?;
        report.executions += 1;
        report.heap_peak_bytes = report.heap_peak_bytes.max(heap_bytes);
        if fingerprints.insert(fingerprint) && corpus.len() < CORPUS_MAX {
            input.shrink_to_fit();
            corpus.push(input);
        }
    }
}

/// Runs `target` once.
///
/// # Errors
/// Returns an error if the target panics or exceeds its limits.
pub fn replay(target: &Target, input: &[u8], meter: &PeakAlloc) -> Result<u64, Box<Failure>> {
    execute(target, input, meter).map(|(fingerprint, _)| fingerprint)
}

fn next_input(rng: &mut Rng, corpus: &[Vec<u8>], target: &Target) -> Vec<u8> {
    let mut choose = || rng.choice(corpus).map_or(&[][..], Vec::as_slice);
    let mut input = choose().to_vec();
    let other = choose();
    mutate(rng, &mut input, other, INPUT_BYTES_MAX);
    if rng.bool() {
        (target.repair)(&mut input);
    }
    input
}

/// Returns the fingerprint and the maximum heap usage in bytes.
fn execute(target: &Target, input: &[u8], meter: &PeakAlloc) -> Result<(u64, usize), Box<Failure>> {
    let failure = |reason: String| Box::new(Failure { input: input.to_vec(), reason });
    meter.reset_peak_usage();
    let before = meter.current_usage();
    let started = Instant::now();
    let result = panic::catch_unwind(AssertUnwindSafe(|| (target.run)(input)));
    let elapsed = started.elapsed();
    let heap_bytes = meter.peak_usage().saturating_sub(before);
    let fingerprint = result.map_err(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("a panic");
        failure(message.to_owned())
    })?;
    let heap_max = target.limits.heap_for(input.len());
    if heap_bytes > heap_max {
        return Err(failure(format!("{heap_bytes} bytes of heap; the limit is {heap_max}")));
    }
    if elapsed > EXECUTION_MAX {
        return Err(failure(format!("it took {elapsed:?}; the limit is {EXECUTION_MAX:?}")));
    }
    Ok((fingerprint, heap_bytes))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { executions, elapsed, fingerprints, heap_peak_bytes } = self;
        let rate = *executions as f64 / elapsed.as_secs_f64().max(f64::EPSILON);
        let heap_mib = *heap_peak_bytes as f64 / f64::from(1 << 20);
        write!(
            f,
            "{executions} executions in {:.1} s ({rate:.0}/s), {fingerprints} different fingerprints, \
             {heap_mib:.2} MiB of heap at most",
            elapsed.as_secs_f64()
        )
    }
}

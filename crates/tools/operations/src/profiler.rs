//! `dmq node profile`: shows which functions of a process on this machine use the CPU.
//!
//! The samples come from the kernel through `perf`. A profiler inside the process would interrupt
//! its threads with signals, and can deadlock or crash it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

use cli_support::exit::Failure;
use serde::Serialize;
use tokio::process::Command;

/// Samples per second for each running thread. It is not a round number, to avoid sampling in
/// lockstep with periodic work.
const FREQUENCY: &str = "99";

/// The maximum number of functions in the result.
const FUNCTIONS_MAX: usize = 30;

/// Samples a process, and counts the samples of each stack in the format of flame graphs.
pub async fn sample_stacks(pid: u32, seconds: u16) -> Result<BTreeMap<String, u64>, Failure> {
    let directory = tempfile::tempdir().map_err(Failure::failed)?;
    let data = directory.path().join("perf.data");
    record(pid, seconds, &data).await?;
    let mut script = Command::new("perf");
    script.args(["script", "--no-inline", "--fields", "comm,ip,sym", "--input"]).arg(&data);
    let script = read_output(script).await?;
    Ok(fold(&script))
}

async fn record(pid: u32, seconds: u16, data: &Path) -> Result<(), Failure> {
    let mut record = Command::new("perf");
    record.args(["record", "--quiet", "--event", "cpu-clock", "--freq", FREQUENCY, "--call-graph", "dwarf"]);
    record.args(["--pid", &pid.to_string(), "--output"]).arg(data);
    record.args(["--", "sleep", &seconds.to_string()]);
    read_output(record).await.map(drop)
}

/// Runs `perf` and returns its output.
async fn read_output(mut perf: Command) -> Result<String, Failure> {
    let output = perf.kill_on_drop(true).output().await;
    let output = output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            Failure::failed("`perf` is not installed; on Debian, install the package `linux-perf`")
        }
        _ => Failure::failed(format!("cannot run `perf`: {error}")),
    })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let reason = String::from_utf8_lossy(&output.stderr);
    Err(Failure::failed(format!("`perf` failed ({}): {}", output.status, reason.trim())))
}

/// Counts the samples per stack. A stack is the thread name followed by the functions from
/// outermost to innermost, separated by semicolons.
fn fold(script: &str) -> BTreeMap<String, u64> {
    let mut stacks = BTreeMap::new();
    // The first line of a sample is the thread. The innermost function follows.
    for sample in script.split("\n\n") {
        let mut lines = sample.lines().map(str::trim).filter(|line| !line.is_empty());
        let Some(thread) = lines.next() else { continue };
        let function = |line: &str| line.split_once(' ').map_or(line, |(_, name)| name).replace(';', ":");
        let mut functions: Vec<String> = lines.map(function).collect();
        functions.push(thread.to_owned());
        functions.reverse();
        *stacks.entry(functions.join(";")).or_default() += 1;
    }
    stacks
}

/// The functions that use most of the CPU time.
#[derive(Debug, Serialize)]
pub struct Profile {
    pub samples: u64,
    pub functions: Vec<FunctionShare>,
}

/// The CPU time of a function, as a percentage of the whole profile.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FunctionShare {
    pub function: String,
    /// Excludes time spent in callees.
    pub self_percent: f64,
    /// Includes time spent in callees.
    pub total_percent: f64,
}

impl Profile {
    pub fn new(stacks: &BTreeMap<String, u64>) -> Self {
        let samples: u64 = stacks.values().sum();
        let mut counts: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for (stack, count) in stacks {
            let functions = || stack.split(';').skip(1);
            if let Some(innermost) = functions().last() {
                counts.entry(innermost).or_default().0 += count;
            }
            for function in functions().collect::<BTreeSet<_>>() {
                counts.entry(function).or_default().1 += count;
            }
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let percent = |count: u64| 100.0 * count as f64 / samples as f64;
        let functions =
            counts.into_iter().take(FUNCTIONS_MAX).map(|(function, (own, total))| FunctionShare {
                function: function.to_owned(),
                self_percent: percent(own),
                total_percent: percent(total),
            });
        Self { samples, functions: functions.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of `perf script`.
    const SCRIPT: &str = "dmq-worker \n\t    41fc memcpy\n\t    3fff broker::append\n\t    2db2 main\n\n\
                          dmq-worker \n\t    41ff memcpy\n\t    3ffa broker::append\n\t    2db2 main\n\n\
                          dmq-worker \n\t    3ff0 broker::append\n\t    2db2 main\n\n\
                          dmq-log \n\t    77 <[u8; 4] as Read>::read\n\n";

    #[test]
    fn samples_are_counted_by_stack() {
        let stacks = fold(SCRIPT);
        let expected = [
            ("dmq-log;<[u8: 4] as Read>::read", 1),
            ("dmq-worker;main;broker::append", 1),
            ("dmq-worker;main;broker::append;memcpy", 2),
        ];
        assert_eq!(stacks, expected.map(|(stack, count)| (stack.to_owned(), count)).into());
        assert_eq!(Profile::new(&fold("")).samples, 0);
    }
}

//! `dmq node profile`: shows which functions of a process on this machine use the CPU.
//!
//! The samples come from the kernel through `perf`. A profiler inside the process would interrupt
//! its threads with signals, and can deadlock or crash it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    str::FromStr,
};

use clap::Args;
use common::ClusterMember;
use local_cluster::process_search::find_started;
use serde::Serialize;
use settings::Quantity;
use tokio::process::Command;

use crate::{
    exit::Failure,
    output::{Format, Render, Table, say},
};

/// Samples per second for each running thread. It is not a round number, to avoid sampling in
/// lockstep with periodic work.
const FREQUENCY: &str = "99";

/// The maximum number of functions in the result.
const FUNCTIONS_MAX: usize = 30;

/// The options of `dmq node profile`.
#[derive(Debug, Args)]
pub(crate) struct ProfileArgs {
    /// The process on this machine: `broker-101`, `metadata-1` or a process id
    #[arg(value_name = "PROCESS")]
    target: Target,
    /// Duration in seconds
    #[arg(long, default_value_t = 10, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u16>(1..=60))]
    seconds: u16,
    /// Also write all stacks to this file, for flame graph viewers such as speedscope.app
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The process to profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    Member(ClusterMember),
    Pid(u32),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(pid) => Ok(Self::Pid(pid)),
            Err(_) => text.parse().map(Self::Member).map_err(|_| {
                format!("`{text}` is not a process; use `broker-<id>`, `metadata-<id>` or a process id")
            }),
        }
    }
}

impl Target {
    fn pid(self) -> Result<u32, Failure> {
        let member = match self {
            Self::Pid(pid) => return Ok(pid),
            Self::Member(member) => member,
        };
        let found = find_started(member);
        match found.as_slice() {
            [pid] => Ok(*pid),
            [] => Err(Failure::failed(format!("{member} is not running on this machine"))),
            _ => Err(Failure::usage(format!(
                "{member} matches {} processes on this machine; use one of the process ids {found:?}",
                found.len()
            ))),
        }
    }
}

impl ProfileArgs {
    pub(crate) async fn run(self, output: Format) -> Result<(), Failure> {
        let pid = self.target.pid()?;
        let directory = tempfile::tempdir().map_err(Failure::failed)?;
        let data = directory.path().join("perf.data");
        say!("profiling process {pid} for {} s", self.seconds);
        record(pid, self.seconds, &data).await?;
        let mut script = Command::new("perf");
        script.args(["script", "--no-inline", "--fields", "comm,ip,sym", "--input"]).arg(&data);
        let script = read_output(script).await?;
        let stacks = fold(&script);
        if let Some(path) = &self.out {
            let lines: String = stacks.iter().map(|(stack, count)| format!("{stack} {count}\n")).collect();
            let written = fs::write(path, lines);
            written.map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
        }
        output.emit(&Profile::new(&stacks))
    }
}

/// Samples a process.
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
struct Profile {
    samples: u64,
    functions: Vec<FunctionShare>,
}

/// The CPU time of a function, as a percentage of the whole profile.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct FunctionShare {
    function: String,
    /// Excludes time spent in callees.
    self_percent: f64,
    /// Includes time spent in callees.
    total_percent: f64,
}

impl Profile {
    fn new(stacks: &BTreeMap<String, u64>) -> Self {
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

impl Render for Profile {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.samples == 0 {
            return writeln!(out, "The process did not use the CPU.");
        }
        let mut table = Table::new(["SELF", "TOTAL", "FUNCTION"]);
        for FunctionShare { function, self_percent, total_percent } in &self.functions {
            table.row([format!("{self_percent:.1} %"), format!("{total_percent:.1} %"), function.clone()]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use common::BrokerId;

    use super::*;

    /// The output of `perf script`.
    const SCRIPT: &str = "dmq-worker \n\t    41fc memcpy\n\t    3fff broker::append\n\t    2db2 main\n\n\
                          dmq-worker \n\t    41ff memcpy\n\t    3ffa broker::append\n\t    2db2 main\n\n\
                          dmq-worker \n\t    3ff0 broker::append\n\t    2db2 main\n\n\
                          dmq-log \n\t    77 <[u8; 4] as Read>::read\n\n";

    #[test]
    fn samples_are_counted_by_stack_and_function() {
        let stacks = fold(SCRIPT);
        let expected = [
            ("dmq-log;<[u8: 4] as Read>::read", 1),
            ("dmq-worker;main;broker::append", 1),
            ("dmq-worker;main;broker::append;memcpy", 2),
        ];
        assert_eq!(stacks, expected.map(|(stack, count)| (stack.to_owned(), count)).into());
        let mut out = Vec::new();
        Profile::new(&stacks).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[1], "50.0 %  50.0 %  memcpy");
        assert_eq!(lines[2], "25.0 %  75.0 %  broker::append");
        assert_eq!(lines[4], "0.0 %   75.0 %  main");
        assert_eq!(Profile::new(&fold("")).samples, 0);
    }

    #[test]
    fn processes_have_names_or_ids() {
        assert_eq!("broker-101".parse::<Target>(), Ok(Target::Member(ClusterMember::Broker(BrokerId(101)))));
        assert_eq!("4711".parse::<Target>(), Ok(Target::Pid(4711)));
        assert!("broker".parse::<Target>().is_err());
    }
}

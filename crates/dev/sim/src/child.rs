//! Runs each plan in a separate process, because tokio and `std` keep random state per process.

use std::{
    env, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use common::Mutant;
use tempfile::TempDir;
use tracing::level_filters::LevelFilter;

use crate::{
    coverage, entropy, logs, panics,
    plan::Plan,
    report::Report,
    simulation::{self, PROGRESS},
};

/// The maximum real time that one simulated second may take. A process that never yields stalls the
/// simulated clock.
const STANDSTILL_MAX: Duration = Duration::from_secs(300);

/// The interval at which to check whether a process has exited.
const CHECK_PAUSE: Duration = Duration::from_millis(10);

/// The report file, in the child process's directory. A file is used because a panic message can be
/// too long for a pipe.
const REPORT: &str = "report.json";

/// An in-memory file system. Brokers sync their small files, which would take milliseconds on a
/// disk.
const MEMORY: &str = "/dev/shm";

/// The stack size of a simulation. All hosts share this stack.
pub(crate) const STACK_BYTES: usize = 32 * 1024 * 1024;

/// How plans are run.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Runner {
    /// A known bug to inject into all servers and clients.
    pub(crate) mutant: Option<Mutant>,
    /// The log level of the child process, or `None` for no logs.
    pub(crate) log: Option<LevelFilter>,
}

impl Runner {
    /// Runs a plan in a new process.
    pub(crate) fn run(&self, plan: &Plan) -> Report {
        let report = self.run_until(plan, None);
        report.unwrap_or_else(|| Report::of_simulator("the process was interrupted".to_owned()))
    }

    /// Like [`run`](Self::run), but kills the process and returns `None` if `deadline` passes.
    pub(crate) fn run_until(&self, plan: &Plan, deadline: Option<Instant>) -> Option<Report> {
        self.run_child(plan, deadline).unwrap_or_else(|error| Some(Report::of_simulator(error)))
    }

    fn run_child(&self, plan: &Plan, deadline: Option<Instant>) -> Result<Option<Report>, String> {
        let failed = |action: &str, error: io::Error| format!("cannot {action}: {error}");
        let program = env::current_exe().map_err(|error| failed("find this program", error))?;
        let directory = temporary_directory().map_err(|error| failed("create a directory", error))?;
        let mut command = Command::new(program);
        command.arg("--child").arg(directory.path()).stdin(Stdio::piped()).stdout(Stdio::null());
        if let Some(mutant) = self.mutant {
            command.args(["--mutant", &format!("{mutant:?}")]);
        }
        match self.log {
            Some(level) => command.args(["--log", &level.to_string()]),
            None => command.stderr(Stdio::null()),
        };
        let plan = serde_json::to_vec(plan).map_err(|error| error.to_string())?;
        let mut child = command.spawn().map_err(|error| failed("start a process", error))?;
        // Dropping the pipe ends the input.
        let written = child.stdin.take().map_or(Ok(()), |mut input| input.write_all(&plan));
        let progress = directory.path().join(PROGRESS);
        match wait(&mut child, deadline, &progress) {
            Ok(true) => {}
            Ok(false) => return Ok(None),
            Err(error) => return Err(format!("{error}; simulated time: {} ms", simulated_ms(&progress))),
        }
        written.map_err(|error| failed("send the plan", error))?;
        let report = fs::read(directory.path().join(REPORT));
        let report = report.map_err(|error| failed("read the report", error))?;
        serde_json::from_slice(&report).map(Some).map_err(|error| format!("the report is invalid: {error}"))
    }
}

/// Creates a directory for the files of a run.
pub(crate) fn temporary_directory() -> io::Result<TempDir> {
    TempDir::new_in(MEMORY).or_else(|_| TempDir::new())
}

/// Returns the simulated time in the file `progress`.
fn simulated_ms(progress: &Path) -> u64 {
    fs::read_to_string(progress).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Waits for a process to exit. Kills it and returns `false` if `deadline` passes.
fn wait(child: &mut Child, deadline: Option<Instant>, progress: &Path) -> Result<bool, String> {
    let mut checked_ms = 0;
    let mut checked_at = Instant::now();
    let end = |child: &mut Child| {
        let ended = child.kill().and_then(|()| child.wait());
        ended.map_err(|error| format!("cannot end the process: {error}"))
    };
    let status = loop {
        if let Some(status) =
            child.try_wait().map_err(|error| format!("cannot wait for the process: {error}"))?
        {
            break status;
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return end(child).map(|_| false);
        }
        if checked_at.elapsed() >= STANDSTILL_MAX {
            let now_ms = simulated_ms(progress);
            if now_ms == checked_ms {
                end(child)?;
                return Err(format!("the simulated time has not advanced for {STANDSTILL_MAX:?}"));
            }
            (checked_ms, checked_at) = (now_ms, Instant::now());
        }
        thread::sleep(CHECK_PAUSE);
    };
    if status.success() { Ok(true) } else { Err(format!("the process has failed: {status}")) }
}

/// Runs the plan read from stdin, and writes the report to a file in `directory`.
#[expect(clippy::disallowed_methods, reason = "the simulator is not part of `dmq`")]
pub(crate) fn run_here(runner: Runner, directory: PathBuf) -> Result<(), String> {
    let plan: Plan =
        serde_json::from_reader(io::stdin()).map_err(|error| format!("cannot read the plan: {error}"))?;
    match runner.log {
        Some(level) => logs::write_to_stderr(level),
        None => coverage::observe(),
    }
    if let Some(mutant) = runner.mutant {
        mutant.activate();
    }
    plan.fault_points.iter().for_each(|point| point.activate());
    let report_file = directory.join(REPORT);
    let simulation = move || {
        entropy::seed(plan.seed);
        panics::record();
        simulation::run(&plan, &directory)
    };
    let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(simulation);
    let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
    let report = match thread.join() {
        Ok(result) => result.unwrap_or_else(Report::of_simulator),
        Err(_) => Report::of_simulator(panics::first().unwrap_or_default()),
    };
    let json = serde_json::to_vec(&report).map_err(|error| error.to_string())?;
    fs::write(&report_file, json).map_err(|error| format!("cannot write {}: {error}", report_file.display()))
}

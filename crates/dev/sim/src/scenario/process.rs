//! Runs each scenario in a process of its own.
//!
//! tokio and `std` keep random state per process, so other tests in the same process would change
//! the events. The test therefore starts its binary again, for only this test.

use std::{
    cell::Cell,
    env,
    process::{self, Command, Stdio},
    str::FromStr,
    sync::Once,
    thread,
};

use tracing::level_filters::LevelFilter;

use super::{
    SimCluster,
    driver::{self, Script},
};
use crate::{child::STACK_BYTES, logs, panics};

/// The variable that marks the process of a scenario.
const IS_CHILD: &str = "DMQ_SIM_CHILD";

/// The variable with the seed, which determines random ids and the order of concurrent tasks.
const SEED: &str = "DMQ_SIM_SEED";

/// The variable with the log level. If it is set, a test prints all logs, even if it passes.
const LOG: &str = "DMQ_SIM_LOG";

/// The start of the line that the process prints after a scenario has passed.
const PASSED: &str = "event hash ";

/// The start of a line with a result.
const REPORT: &str = "report: ";

/// The number of lines that a failed test prints.
const LINES_MAX: usize = 150;

thread_local! {
    /// Whether this test has already run in a process, with all of its scenarios.
    static HAS_RUN: Cell<bool> = const { Cell::new(false) };
}

/// Runs a script against a cluster with one metadata node. The script starts the brokers.
///
/// Call it on the thread of a `#[test]` function. The script runs on the host of the clients, in
/// simulated time. Its connections must use the crate `transport`, as all clients of this project
/// do.
///
/// # Panics
/// If the script or a server panics, a server exits unexpectedly, or an invariant is violated. The
/// message contains the last logs and events.
pub fn scenario(script: impl AsyncFnOnce(&SimCluster) + Send + 'static) {
    scenario_with_nodes(1, script);
}

/// Like [`scenario`], with this number of metadata nodes. Their ids start at 1.
///
/// # Panics
/// If the scenario fails.
pub fn scenario_with_nodes(nodes: u16, script: impl AsyncFnOnce(&SimCluster) + Send + 'static) {
    if env::var_os(IS_CHILD).is_some() {
        run_here(nodes, Box::new(|cluster| Box::pin(async move { script(&cluster).await })));
    } else if !HAS_RUN.replace(true) {
        run_test_in_child();
    }
}

/// Prints a result of a scenario. Unlike the logs, it is also shown if the test passes.
pub fn report(line: &str) {
    eprintln!("{REPORT}{line}");
}

fn run_test_in_child() {
    let thread = thread::current();
    let test = thread.name().expect("the thread of a test has its name");
    let mut command = Command::new(env::current_exe().expect("the test binary exists"));
    command.args(["--exact", test, "--nocapture"]).env(IS_CHILD, "1").stdin(Stdio::null());
    let output = command.output().expect("the test binary can be started");
    let logs = String::from_utf8_lossy(&output.stderr);
    if env::var_os(LOG).is_some() {
        eprint!("{logs}");
    }
    logs.lines().filter_map(|line| line.strip_prefix(REPORT)).for_each(|line| println!("{line}"));
    // The binary also succeeds if no test has the name.
    let hash = logs.lines().rfind(|line| line.starts_with(PASSED));
    if let Some(hash) = hash.filter(|_| output.status.success()) {
        println!("{hash}");
        return;
    }
    let skipped = logs.lines().count().saturating_sub(LINES_MAX);
    let last: Vec<&str> = logs.lines().skip(skipped).collect();
    panic!("{}\nthe scenario has failed ({}); {LOG}=debug prints all logs", last.join("\n"), output.status);
}

/// Runs a scenario in this process. Ends the process if it fails.
fn run_here(nodes: u16, script: Script) {
    static OBSERVE: Once = Once::new();
    OBSERVE.call_once(|| {
        logs::write_to_stderr(variable(LOG).unwrap_or(LevelFilter::INFO));
        panics::record();
    });
    let seed = variable(SEED).unwrap_or(1);
    let simulation = move || driver::run(seed, nodes, script);
    let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(simulation);
    let result = thread.expect("a thread can be started").join();
    match result.unwrap_or_else(|_| Err(panics::first().unwrap_or_default())) {
        Ok(hash) => eprintln!("{PASSED}{hash:016x}"),
        Err(message) => {
            eprintln!("{message}");
            // A test with `should_panic` would pass if this were a panic.
            process::exit(1);
        }
    }
}

/// Returns the value of an environment variable, if it is set.
fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("`{name}` has the invalid value `{text}`")))
}

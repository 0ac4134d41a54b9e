//! Runs cargo commands, and runs the whole test suite with a single summary.

use std::{
    env, fmt,
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use crate::{minio, programs};

/// Runs cargo. Returns an error if it fails.
pub fn cargo(args: &[&str]) -> Result<(), String> {
    finish(Command::new(cargo_path()).args(args), args)
}

/// Runs the long form of the hostile tests one after the other, because they load the machine.
pub fn hostile(args: &[String]) -> Result<(), String> {
    let test = ["test", "--package", "cli", "--test", "hostile", "--", "--test-threads=1", "--nocapture"];
    let args: Vec<_> = test.into_iter().chain(args.iter().map(String::as_str)).collect();
    finish(Command::new(cargo_path()).args(&args).env("DMQ_HOSTILE_LONG", "1"), &args)
}

fn finish(command: &mut Command, args: &[&str]) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`cargo {}` exited with {status}", args.join(" "))),
        Err(error) => Err(format!("cannot start `cargo {}`: {error}", args.join(" "))),
    }
}

/// The default profile of tests with random inputs: optimized, with debug assertions.
pub const RANDOM_TEST_PROFILE: &str = "fuzzing";

/// The Cargo profile for the workspace's tests.
const TEST_PROFILE: &str = "dev";

/// Test brokers report their disk as almost full only if the free space drops below this value.
/// Many tests expect a healthy cluster, and must not depend on how full the disk of the machine is.
const MIN_FREE_BYTES: &str = "100000000";

/// Compiles all tests, and all programs that they start.
const BUILD_TESTS: [&str; 4] = ["test", "--workspace", "--no-run", "--quiet"];

/// Builds and runs the program of the crate `fuzz` or `sim`.
///
/// With the `dev` profile, reuses the workspace's test build. Otherwise, both programs are built
/// together with the union of their features, so that cargo compiles their common dependencies
/// once.
pub fn run_random_test(name: &str, profile: &str, args: &[String]) -> Result<(), String> {
    if profile == TEST_PROFILE {
        cargo(&BUILD_TESTS)?;
    } else {
        let packages = ["--package", "fuzz", "--package", "sim", "--bin", name];
        cargo(&[&["build", "--quiet", "--profile", profile][..], &packages].concat())?;
    }
    // This executable is in `target/<profile>`, so the target directory is two levels up.
    let own = env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let target = own.parent().and_then(Path::parent).unwrap_or_else(|| Path::new("target"));
    let directory = if profile == TEST_PROFILE { "debug" } else { profile };
    match Command::new(target.join(directory).join(name)).args(args).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{name}` exited with {status}")),
        Err(error) => Err(format!("cannot start `{name}`: {error}")),
    }
}

/// Runs all tests of the workspace, the console in a browser, other Kafka clients against a
/// cluster, and a selection of those clients' own tests. Prints the totals of all results. With
/// arguments for cargo, such as a filter, it runs only the workspace's tests.
///
/// A failure does not stop the run, so that one run shows all failures.
pub fn test(extra: &[String]) -> Result<(), String> {
    if extra.is_empty() {
        build_tests()?;
    } else {
        programs::install_all()?;
    }
    let mut totals = Totals::default();
    let mut cargo_test = Command::new(cargo_path());
    cargo_test.args(["test", "--workspace", "--no-fail-fast"]).args(extra);
    let mut results = vec![run_counted(cargo_test, &mut totals)];
    if extra.is_empty() {
        if minio::is_available() {
            results.push(run_counted(test_on_s3(S3_SHORT), &mut totals));
        } else {
            totals.ignored += 1;
        }
        results.push(run_counted(script("scripts/console/run.sh"), &mut totals));
        results.push(run_counted(script("scripts/clients/run.sh"), &mut totals));
        let mut suites = script("scripts/suites/run.sh");
        suites.arg("--short");
        results.push(run_counted(suites, &mut totals));
    }
    println!("\n{totals}");
    results.into_iter().collect::<Result<Vec<()>, String>>()?;
    if totals.passed == 0 { Err("no test ran".to_owned()) } else { Ok(()) }
}

/// The tests of `testkit::simulated_storage` that send few requests and start no cluster.
const S3_SHORT: &str = "--test tier --test expiry -- --skip crash_at_any_request \
                        --skip no_unpublished_object --skip many_partitions --skip every_interruption";

/// All tests of `testkit::simulated_storage`.
const S3_LONG: [&str; 2] = [
    "--test tier --test expiry",
    "--lib --test scenarios -- partition::tier:: interrupted_copies_change backups::",
];

/// Runs the tests of tiered storage and backups with an S3 server instead of objects in memory.
pub fn s3() -> Result<(), String> {
    minio::install();
    if !minio::is_available() {
        return Err("the S3 server MinIO is not installed".to_owned());
    }
    let mut totals = Totals::default();
    let results = S3_LONG.map(|tests| run_counted(test_on_s3(tests), &mut totals));
    println!("\n{totals}");
    results.into_iter().collect()
}

/// Returns the command for some tests. It selects the whole workspace, which reuses its test build.
fn test_on_s3(tests: &str) -> Command {
    let mut command = Command::new(cargo_path());
    command.args(["test", "--workspace", "--no-fail-fast"]).args(tests.split_whitespace());
    command.env("DMQ_TEST_STORAGE", "s3");
    command
}

/// Compiles all tests, and meanwhile installs the programs that they need, a browser, and other
/// Kafka clients with their tests. The compiler often uses a single core, and downloads need almost
/// no CPU.
pub fn build_tests() -> Result<(), String> {
    let mut build = Command::new(cargo_path())
        .args(BUILD_TESTS)
        .spawn()
        .map_err(|error| format!("cannot start `cargo {}`: {error}", BUILD_TESTS.join(" ")))?;
    // The build can take a long time, so the reason for a failure is also printed at once.
    let programs = programs::install_all().inspect_err(|failure| eprintln!("xtask: {failure}"));
    // Errors are ignored here, because the scripts repeat each failed step before their tests.
    let install = "scripts/console/run.sh --install; scripts/clients/run.sh --install; \
                   scripts/suites/run.sh --install --short";
    let _ = Command::new("bash").args(["-c", install]).stdout(Stdio::null()).status();
    match build.wait() {
        Ok(status) if status.success() => programs,
        Ok(status) => Err(format!("`cargo {}` exited with {status}", BUILD_TESTS.join(" "))),
        Err(error) => Err(format!("cannot wait for cargo: {error}")),
    }
}

/// A script that tests `dmq`. It uses the binary that the tests have built next to this program.
/// Building that binary on its own would recompile most crates, because it enables fewer features.
fn script(path: &str) -> Command {
    let mut command = Command::new(path);
    let built = env::current_exe().map(|program| program.with_file_name("dmq"));
    if let Ok(built) = built
        && built.exists()
        && env::var_os("DMQ").is_none()
    {
        command.env("DMQ", built);
    }
    command
}

/// Runs a command, prints its output, and adds its results to the totals.
fn run_counted(mut command: Command, totals: &mut Totals) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    command.env("DMQ_MIN_FREE_BYTES", MIN_FREE_BYTES);
    let mut child =
        command.stdout(Stdio::piped()).spawn().map_err(|error| format!("cannot start `{name}`: {error}"))?;
    if let Some(stdout) = child.stdout.take() {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            println!("{line}");
            totals.add(&line);
        }
    }
    match child.wait() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{name}` exited with {status}")),
        Err(error) => Err(format!("cannot wait for `{name}`: {error}")),
    }
}

fn cargo_path() -> std::ffi::OsString {
    env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// The number of lines that the summary repeats for each failure, and their maximum length.
const FAILURE_LINES: usize = 4;
const FAILURE_LINE_CHARS: usize = 300;

/// Sums of all `test result:` lines, and the start of each failure's message. The summary repeats
/// the messages, because they are hard to find in the output and CI systems shorten it.
#[derive(Debug, Default)]
struct Totals {
    passed: u64,
    failed: u64,
    ignored: u64,
    failures: Vec<String>,
    /// The number of further lines that belong to the last failure.
    lines_to_keep: usize,
}

impl Totals {
    fn add(&mut self, line: &str) {
        self.add_failure(line);
        let Some(counts) = line.strip_prefix("test result: ") else { return };
        for part in counts.split(['.', ';']) {
            let mut words = part.split_whitespace();
            let Some(count) = words.next().and_then(|word| word.parse::<u64>().ok()) else { continue };
            match words.next() {
                Some("passed") => self.passed += count,
                Some("failed") => self.failed += count,
                Some("ignored") => self.ignored += count,
                _ => {}
            }
        }
    }

    /// Keeps the first lines of a panic. The test harness prints only those of failed tests.
    fn add_failure(&mut self, line: &str) {
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            self.lines_to_keep = FAILURE_LINES;
        } else if line.is_empty() || line.starts_with("note: run with") || line == "stack backtrace:" {
            self.lines_to_keep = 0;
        }
        if self.lines_to_keep > 0 {
            self.lines_to_keep -= 1;
            self.failures.push(line.chars().take(FAILURE_LINE_CHARS).collect());
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.failures {
            writeln!(f, "{line}")?;
        }
        write!(f, "total: {} passed, {} failed, {} skipped", self.passed, self.failed, self.ignored)
    }
}

#[cfg(test)]
mod tests {
    use super::Totals;

    #[test]
    fn only_result_lines_are_counted() {
        let mut totals = Totals::default();
        totals.add("test store::reopen ... ok");
        totals.add(
            "test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured; 3 filtered out; finished in 0.11s",
        );
        totals.add("test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.0s");
        assert_eq!(totals.to_string(), "total: 15 passed, 2 failed, 1 skipped");
    }

    #[test]
    fn the_summary_repeats_the_start_of_each_failure() {
        let first = "thread 'a' (7) panicked at a.rs:1:2:\nno leader\n";
        let second = "thread 'b' (8) panicked at b.rs:3:4:\none\ntwo\nthree\n";
        let output = format!("---- a stdout ----\nlog\n{first}\n---- b stdout ----\n{second}four\n");
        let mut totals = Totals::default();
        output.lines().for_each(|line| totals.add(line));
        assert_eq!(totals.to_string(), format!("{first}{second}total: 0 passed, 0 failed, 0 skipped"));
    }
}

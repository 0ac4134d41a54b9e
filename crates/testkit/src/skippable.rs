//! Runs a test whose requirements this machine may not meet. If the test cannot run, it is reported
//! as skipped, never as passed. With `--required`, it fails instead.

#![expect(clippy::print_stdout, reason = "this replaces the output of the test harness")]

use std::process::ExitCode;

/// The result of a test that did not panic.
#[derive(Debug)]
pub enum TestResult {
    /// All assertions passed.
    Passed,
    /// The test cannot run here, for this reason.
    Skipped(String),
}

/// Runs the only test of a binary without a test harness. The output has the format of `cargo
/// test`, so that totals include the test.
pub fn main(name: &str, test: impl FnOnce() -> TestResult + std::panic::UnwindSafe) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.iter().any(|arg| arg == "--list") {
        println!("{name}: test");
        return ExitCode::SUCCESS;
    }
    // `cargo test FILTER` passes the filter to every test binary.
    if args.first().is_some_and(|arg| !arg.starts_with('-') && !name.contains(arg.as_str())) {
        println!("\ntest result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 1 filtered out\n");
        return ExitCode::SUCCESS;
    }
    println!("\nrunning 1 test");
    let required = args.iter().any(|arg| arg == "--required");
    let (message, counts, code) = match std::panic::catch_unwind(test) {
        Ok(TestResult::Passed) => ("ok".to_owned(), "ok. 1 passed; 0 failed; 0 ignored", ExitCode::SUCCESS),
        Ok(TestResult::Skipped(reason)) if !required => {
            (format!("ignored, {reason}"), "ok. 0 passed; 0 failed; 1 ignored", ExitCode::SUCCESS)
        }
        Ok(TestResult::Skipped(reason)) => {
            (format!("FAILED\n{reason}"), "FAILED. 0 passed; 1 failed; 0 ignored", ExitCode::FAILURE)
        }
        // The panic message has been printed already.
        Err(_) => ("FAILED".to_owned(), "FAILED. 0 passed; 1 failed; 0 ignored", ExitCode::FAILURE),
    };
    println!("test {name} ... {message}");
    println!("\ntest result: {counts}; 0 measured; 0 filtered out\n");
    code
}

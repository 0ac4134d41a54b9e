//! The optimized build that tests, the simulator and the fuzzer share.

use std::{path::PathBuf, process::Command};

use serde::Deserialize;

use super::{process, summary::Summary};

/// The options of each cargo command that uses the build. With a subset of the workspace, cargo
/// would enable fewer features, and compile most crates again.
pub(super) const OPTIONS: &str = "--workspace --locked --profile checked";

/// A finished build.
pub(super) struct Build {
    /// The output of `cargo metadata`.
    pub(super) metadata: Vec<u8>,
    /// The directory with the programs.
    pub(super) directory: PathBuf,
}

#[derive(Deserialize)]
struct Metadata {
    target_directory: PathBuf,
}

impl Build {
    /// Compiles all programs and tests.
    pub(super) fn run() -> Result<Self, String> {
        Self::of("--bins --tests")
    }

    /// Compiles only the programs. The one test enables the features that all tests need.
    pub(super) fn of_programs() -> Result<Self, String> {
        Self::of("--bins --test tidy")
    }

    fn of(targets: &str) -> Result<Self, String> {
        process::run(&mut cargo("build", targets))?;
        let metadata = process::output(&mut process::cargo("metadata --locked --format-version 1"))?;
        let parsed: Metadata = serde_json::from_slice(&metadata)
            .map_err(|error| format!("the output of `cargo metadata` is invalid: {error}"))?;
        Ok(Self { metadata, directory: parsed.target_directory.join("checked") })
    }

    pub(super) fn command(&self, program: &str) -> Command {
        process::command(self.directory.join(program))
    }
}

fn cargo(subcommand: &str, words: &str) -> Command {
    let mut cargo = process::cargo(&format!("{subcommand} {OPTIONS} {words}"));
    process::with_rustc_wrapper(&mut cargo);
    cargo
}

/// Fails if rustc or clippy has warned about any target. Cargo repeats the warnings of the targets
/// that it has already compiled, and otherwise prints nothing.
pub(super) fn check_lints() -> Result<(), String> {
    let printed = process::run_quietly(&mut cargo("build", "--all-targets --keep-going --quiet"))?;
    if printed.is_empty() { Ok(()) } else { Err(printed) }
}

/// Runs the examples in doc comments, which nextest does not run.
pub(super) fn test_examples(summary: &Summary) {
    let mut examples = cargo("test", "--doc --quiet");
    summary.check("examples in doc comments", || process::run_quietly(&mut examples).map(drop));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_compiler_of_the_tests_reports_lints_of_clippy() {
        let source = "pub fn f(bytes: &[u8]) -> bool { bytes.len() == 0 }";
        let compile =
            format!("echo '{source}' | \"$RUSTC_WORKSPACE_WRAPPER\" rustc --crate-type=lib --emit=mir=- -");
        let mut shell = process::command("sh");
        let printed = process::run_quietly(process::with_rustc_wrapper(&mut shell).args(["-c", &compile]));
        assert!(printed.as_ref().is_ok_and(|text| text.contains("clippy::len_zero")), "{printed:?}");
    }
}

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
        process::run(&mut process::cargo(&format!("build {OPTIONS} {targets}")))?;
        let metadata = process::output(&mut process::cargo("metadata --locked --format-version 1"))?;
        let parsed: Metadata = serde_json::from_slice(&metadata)
            .map_err(|error| format!("the output of `cargo metadata` is invalid: {error}"))?;
        Ok(Self { metadata, directory: parsed.target_directory.join("checked") })
    }

    /// Returns a command for a program of the workspace.
    pub(super) fn command(&self, program: &str) -> Command {
        process::command(self.directory.join(program))
    }
}

/// Runs the examples in doc comments, which nextest does not run.
pub(super) fn test_examples(summary: &Summary) {
    let mut examples = process::cargo(&format!("test {OPTIONS} --doc --quiet"));
    summary.check("examples in doc comments", || process::run_quietly(&mut examples).map(drop));
}

//! Runs tests with cargo-nextest, and reads their results. `.config/nextest.toml` has its settings.

use std::{env, fs, num::NonZero, path::PathBuf, process::Command, thread, time::Duration};

use super::{
    build::{self, Build},
    process,
    requirements::{self, Unmet},
    summary::{Summary, TestResult},
};

/// Test brokers report their disk as almost full only if the free space drops below this value.
/// Many tests expect a healthy cluster, and must not depend on how full the disk of the machine is.
const MIN_FREE_BYTES: &str = "100000000";

/// Clusters wait for timers most of the time, so one test for each core would leave the cores idle.
const TESTS_PER_CORE: usize = 2;

/// The files that describe the build. With them, nextest does not start cargo, and so does not wait
/// for the lock of a clippy that runs in the background.
const CARGO_METADATA: &str = "cargo-metadata.json";
const BINARIES_METADATA: &str = "binaries-metadata.json";

/// A profile in `.config/nextest.toml`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Profile {
    Default,
    /// Has no limit for the duration of a test.
    Long,
}

impl Profile {
    fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Long => "long",
        }
    }
}

/// The test runner and the tests that it can run.
pub(super) struct Nextest {
    program: PathBuf,
    pub(super) profile: Profile,
    pub(super) build: Build,
}

impl Nextest {
    pub(super) fn new(program: PathBuf, build: Build) -> Result<Self, String> {
        let mut list = process::command(&program);
        process::with_rustc_wrapper(&mut list);
        list.args(["nextest", "list", "--cargo-quiet", "--list-type=binaries-only", "--message-format=json"]);
        let binaries = process::output(list.args(build::OPTIONS.split(' ')).args(build.targets.split(' ')))?;
        for (name, content) in [(CARGO_METADATA, &build.metadata), (BINARIES_METADATA, &binaries)] {
            let path = build.directory.join(name);
            fs::write(&path, content).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        Ok(Self { program, profile: Profile::Default, build })
    }

    /// Replaces the tests with those of another build.
    pub(super) fn with_build(self, build: Build) -> Result<Self, String> {
        Self::new(self.program, build)
    }

    fn command(&self, subcommand: &str, filterset: &str) -> Command {
        let mut command = process::command(&self.program);
        command.args(["nextest", subcommand, "--filterset", filterset, "--profile", self.profile.name()]);
        // An ignored test would be missing from the summary.
        command.arg("--run-ignored=all");
        command.arg("--cargo-metadata").arg(self.build.directory.join(CARGO_METADATA));
        command.arg("--binaries-metadata").arg(self.build.directory.join(BINARIES_METADATA));
        command.env("DMQ_MIN_FREE_BYTES", MIN_FREE_BYTES).env("PATH", requirements::path());
        command.env_remove("NEXTEST_RETRIES");
        command
    }

    /// Runs the tests of a filterset as a phase, except those whose requirements are `unmet`. A
    /// failure does not end the run, so that one run shows all failures.
    pub(super) fn run(
        &self,
        summary: &Summary,
        phase: &str,
        filterset: &str,
        unmet: &[Unmet],
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) {
        summary.check(phase, || {
            let mut filterset = format!("({filterset})");
            for Unmet { reason, tests } in unmet {
                summary.add_skipped(reason, self.list(&format!("{filterset} & ({tests})"))?);
                filterset += &format!(" & not ({tests})");
            }
            let mut command = self.command("run", &filterset);
            if env::var_os("NEXTEST_TEST_THREADS").is_none() {
                let cores = thread::available_parallelism().map_or(1, NonZero::get);
                command.env("NEXTEST_TEST_THREADS", (cores * TESTS_PER_CORE).to_string());
            }
            let junit = process::root().join("target/nextest").join(self.profile.name()).join("junit.xml");
            let _ = fs::remove_file(&junit);
            let status = configure(&mut command).status();
            let status = status.map_err(|error| format!("cannot start nextest: {error}"))?;
            match fs::read_to_string(&junit) {
                Ok(report) => summary.add_tests(read_junit(&report)?),
                Err(error) if status.success() => {
                    return Err(format!("cannot read {}: {error}", junit.display()));
                }
                Err(_) => {}
            }
            if status.success() { Ok(()) } else { Err(format!("nextest ended with {status}")) }
        });
    }

    fn list(&self, filterset: &str) -> Result<Vec<String>, String> {
        let names = process::output(self.command("list", filterset).arg("--message-format=oneline"))?;
        Ok(String::from_utf8_lossy(&names).lines().map(str::to_owned).collect())
    }
}

fn read_junit(report: &str) -> Result<Vec<TestResult>, String> {
    let invalid = |reason: &dyn std::fmt::Display| format!("the report of nextest is invalid: {reason}");
    let document = roxmltree::Document::parse(report).map_err(|error| invalid(&error))?;
    let read_case = |case: roxmltree::Node<'_, '_>| {
        let name = format!("{} {}", case.attribute("classname")?, case.attribute("name")?);
        let duration = Duration::try_from_secs_f64(case.attribute("time")?.parse().ok()?).ok()?;
        let failure =
            case.children().find(|child| child.has_tag_name("failure") || child.has_tag_name("error"));
        // A test that was ended after its timeout has no message.
        let message = failure.map(|failure| failure.text().or_else(|| failure.attribute("type")));
        Some(TestResult { name, duration, failure: message.map(|text| text.unwrap_or_default().to_owned()) })
    };
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    cases.map(|case| read_case(case).ok_or_else(|| invalid(&"a test has no name or no time"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_passes_panics_and_timeouts() {
        let report = r#"<testsuites><testsuite name="broker">
            <testcase name="a" classname="broker" time="0.250"/>
            <testcase name="b" classname="broker" time="2.000">
                <failure message="panicked" type="test failure">left &lt; right</failure>
            </testcase>
            <testcase name="c" classname="broker" time="180.000"><failure type="test timeout"/></testcase>
        </testsuite></testsuites>"#;
        let results = read_junit(report).unwrap();
        let results: Vec<_> = results
            .iter()
            .map(|it| (it.name.as_str(), it.duration.as_millis(), it.failure.as_deref()))
            .collect();
        let expected = [
            ("broker a", 250, None),
            ("broker b", 2_000, Some("left < right")),
            ("broker c", 180_000, Some("test timeout")),
        ];
        assert_eq!(results, expected);
    }

    #[test]
    fn an_incomplete_report_is_an_error() {
        assert!(read_junit("<testsuites><testsuite>").is_err());
        assert!(read_junit(r#"<testsuites><testcase name="a"/></testsuites>"#).is_err());
    }
}

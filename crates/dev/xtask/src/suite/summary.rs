//! [`Summary`]: the durations, skips and failures of a run, which are its last output.

use std::{
    cmp::Reverse,
    fmt::{self, Write as _},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

const SLOWEST_TESTS: usize = 20;

/// The summary repeats a part of each failure, because CI systems shorten long output.
const FAILURES_WITH_MESSAGE: usize = 10;
const FAILURE_LINES: usize = 8;
const FAILURE_LINE_CHARS: usize = 300;

/// The result of a test that has run.
#[derive(Debug)]
pub(super) struct TestResult {
    pub(super) name: String,
    pub(super) duration: Duration,
    /// The message, if the test has failed.
    pub(super) failure: Option<String>,
}

/// Collects the results of phases, which can run on several threads.
#[derive(Debug, Default)]
pub(super) struct Summary(Mutex<Results>);

#[derive(Debug, Default)]
struct Results {
    phases: Vec<Phase>,
    tests: Vec<TestResult>,
    /// The names of tests, by what they need.
    skipped: Vec<(String, Vec<String>)>,
}

#[derive(Debug)]
struct Phase {
    name: String,
    duration: Duration,
    failure: Option<String>,
}

impl Summary {
    /// Calls `run` and prints the summary, also if `run` ends early. Returns an error if anything
    /// has failed, or if `refuses_skips` is set and a test was skipped.
    pub(super) fn run(
        refuses_skips: bool,
        run: impl FnOnce(&Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let summary = Self::default();
        let begun = Instant::now();
        let ended = run(&summary);
        let results = summary.results();
        let verdict = ended.and_then(|()| results.verdict(refuses_skips));
        let mut text = String::new();
        let _ = results.write(&mut text, begun.elapsed(), verdict.is_ok());
        println!("{text}");
        verdict
    }

    /// Runs a phase that later ones depend on.
    pub(super) fn phase<T>(&self, name: &str, run: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        eprintln!("xtask: {name}: started");
        let begun = Instant::now();
        let result = run();
        let duration = begun.elapsed();
        match &result {
            Ok(_) => eprintln!("xtask: {name}: finished after {}", minutes(duration)),
            Err(failure) => eprintln!("xtask: {name}: FAILED after {}: {failure}", minutes(duration)),
        }
        let failure = result.as_ref().err().cloned();
        self.results().phases.push(Phase { name: name.to_owned(), duration, failure });
        result
    }

    /// Runs a phase whose failure does not end the run.
    pub(super) fn check(&self, name: &str, run: impl FnOnce() -> Result<(), String>) {
        let _ = self.phase(name, run);
    }

    pub(super) fn add_tests(&self, tests: Vec<TestResult>) {
        self.results().tests.extend(tests);
    }

    pub(super) fn add_skipped(&self, reason: &str, tests: Vec<String>) {
        if !tests.is_empty() {
            self.results().skipped.push((reason.to_owned(), tests));
        }
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Results {
    fn skipped_count(&self) -> usize {
        self.skipped.iter().map(|(_, tests)| tests.len()).sum()
    }

    fn verdict(&self, refuses_skips: bool) -> Result<(), String> {
        let failed = self.phases.iter().filter(|phase| phase.failure.is_some());
        let failed: Vec<&str> = failed.map(|phase| phase.name.as_str()).collect();
        if !failed.is_empty() {
            return Err(format!("failed: {}", failed.join("; ")));
        }
        match self.skipped_count() {
            count @ 1.. if refuses_skips => {
                Err(format!("{count} tests were skipped, which CI does not allow"))
            }
            _ => Ok(()),
        }
    }

    fn write(&self, out: &mut String, total: Duration, has_passed: bool) -> fmt::Result {
        let mut slowest: Vec<&TestResult> = self.tests.iter().collect();
        slowest.sort_by_key(|test| Reverse(test.duration));
        if !slowest.is_empty() {
            writeln!(out, "\nSlowest tests")?;
        }
        for test in slowest.iter().take(SLOWEST_TESTS) {
            writeln!(out, "{:>8.1} s  {}", test.duration.as_secs_f64(), test.name)?;
        }
        writeln!(out, "\nPhases (minutes:seconds)")?;
        for Phase { name, duration, failure } in &self.phases {
            writeln!(
                out,
                "{:>10}  {name}{}",
                minutes(*duration),
                if failure.is_some() { ": FAILED" } else { "" }
            )?;
        }
        writeln!(out, "{:>10}  total", minutes(total))?;
        for (reason, tests) in &self.skipped {
            writeln!(out, "\nSKIPPED: {} tests that need {reason}", tests.len())?;
            tests.iter().try_for_each(|test| writeln!(out, "    {test}"))?;
        }
        for Phase { name, failure, .. } in &self.phases {
            // A program prints its result last.
            let lines: Vec<&str> = failure.iter().flat_map(|failure| failure.lines()).collect();
            write_failure(out, name, lines.iter().copied().skip(lines.len().saturating_sub(FAILURE_LINES)))?;
        }
        let mut failed = 0;
        for TestResult { name, failure, .. } in &self.tests {
            let Some(failure) = failure else { continue };
            failed += 1;
            let lines = failure.lines().take_while(|line| *line != "stack backtrace:");
            if failed <= FAILURES_WITH_MESSAGE {
                write_failure(out, name, lines.chain(failure.is_empty().then_some("no message")))?;
            } else {
                writeln!(out, "FAILED: {name}")?;
            }
        }
        let word = if has_passed { "ok" } else { "FAILED" };
        let passed = self.tests.len() - failed;
        write!(
            out,
            "\ntest result: {word}. {passed} passed; {failed} failed; {} skipped",
            self.skipped_count()
        )
    }
}

fn write_failure<'a>(out: &mut String, name: &str, lines: impl Iterator<Item = &'a str>) -> fmt::Result {
    for (number, line) in lines.take(FAILURE_LINES).enumerate() {
        if number == 0 {
            writeln!(out, "\nFAILED: {name}")?;
        }
        writeln!(out, "    {}", line.chars().take(FAILURE_LINE_CHARS).collect::<String>())?;
    }
    Ok(())
}

fn minutes(duration: Duration) -> String {
    format!("{}:{:02}", duration.as_secs() / 60, duration.as_secs() % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(name: &str, seconds: u64, failure: Option<&str>) -> TestResult {
        TestResult {
            name: name.to_owned(),
            duration: Duration::from_secs(seconds),
            failure: failure.map(str::to_owned),
        }
    }

    fn text(results: &Results) -> String {
        let mut text = String::new();
        results.write(&mut text, Duration::from_secs(601), results.verdict(false).is_ok()).unwrap();
        text
    }

    #[test]
    fn the_summary_names_each_failure_and_each_skip() {
        let phase = |name: &str, seconds, failure: Option<&str>| Phase {
            name: name.to_owned(),
            duration: Duration::from_secs(seconds),
            failure: failure.map(str::to_owned),
        };
        let results = Results {
            phases: vec![phase("build", 65, None), phase("tests", 9, Some("nextest ended with 100"))],
            tests: vec![test("a", 1, None), test("b", 7, Some("no leader\nstack backtrace:\n0: main"))],
            skipped: vec![("IPv6".to_owned(), vec!["c".to_owned()])],
        };
        let expected = "
Slowest tests
     7.0 s  b
     1.0 s  a

Phases (minutes:seconds)
      1:05  build
      0:09  tests: FAILED
     10:01  total

SKIPPED: 1 tests that need IPv6
    c

FAILED: tests
    nextest ended with 100

FAILED: b
    no leader

test result: FAILED. 1 passed; 1 failed; 1 skipped";
        assert_eq!(text(&results), expected);
    }

    #[test]
    fn only_the_twenty_slowest_tests_are_listed() {
        let tests = (1..=21).map(|seconds| test(&format!("t{seconds}."), seconds, None)).collect();
        let text = text(&Results { tests, ..Results::default() });
        assert!(text.contains("t21.") && text.contains("t2.") && !text.contains("t1."), "{text}");
    }

    #[test]
    fn a_skip_fails_only_in_ci() {
        let skip = |summary: &Summary| {
            summary.add_skipped("Postgres", vec!["a".to_owned()]);
            Ok(())
        };
        assert_eq!(Summary::run(false, skip), Ok(()));
        assert_eq!(Summary::run(true, skip).unwrap_err(), "1 tests were skipped, which CI does not allow");
    }

    #[test]
    fn a_failed_check_fails_the_run_but_does_not_end_it() {
        let run = |summary: &Summary| {
            summary.check("clippy", || Err("a warning".to_owned()));
            summary.check("rustdoc", || Ok(()));
            summary.check("fuzzing", || Err("a panic".to_owned()));
            Ok(())
        };
        assert_eq!(Summary::run(false, run).unwrap_err(), "failed: clippy; fuzzing");
    }
}

//! Builds and runs the tests. `docs/develop/contributing.md` describes the four tiers.
//!
//! | module | contents |
//! |---|---|
//! | `build` | the release build, with the tests |
//! | `requirements` | the tests of each tier, and what they need from the machine |
//! | `debian`, `tools` | install Debian packages, and programs that Debian does not have |
//! | `nextest` | runs tests and reads their results |
//! | `summary` | durations, skips and failures of a run |
//! | `verify` | the tier of CI |
//! | [`long`] | tests that take too long for CI |
//! | `lab` | its parts that need Docker or Kubernetes |
//! | `process` | runs other programs |

mod build;
mod debian;
mod lab;
pub mod long;
mod nextest;
mod packages;
pub(crate) mod process;
mod requirements;
mod summary;
mod tools;
mod verify;

use std::{env, thread};

use self::{
    build::{Build, Scope},
    nextest::Nextest,
    requirements::Unmet,
    summary::Summary,
};
pub use self::{requirements::Tier, verify::verify};

/// The tests of a tier that a user asks for. The default is all of them.
#[derive(Debug, Default, clap::Args)]
pub struct Selection {
    /// Run only the tests whose names contain one of these words
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    /// Run only the tests that match this filterset of nextest
    #[arg(short = 'E', long, value_name = "EXPRESSION")]
    filterset: Option<String>,
    /// Arguments for `cargo nextest run`, such as `--no-capture` or `--stress-count 20`
    #[arg(last = true)]
    nextest_args: Vec<String>,
}

impl Selection {
    /// Returns `None` if all tests are selected.
    fn to_filterset(&self) -> Option<String> {
        let names: Vec<String> = self.names.iter().map(|name| format!("test(~{name})")).collect();
        let parts = [
            (!names.is_empty()).then(|| names.join(" | ")),
            self.scope.package.as_ref().map(|package| format!("package(={package})")),
            self.filterset.clone(),
        ];
        parts.into_iter().flatten().map(|part| format!("({part})")).reduce(|all, part| all + " & " + &part)
    }
}

/// Whether the environment variable `CI` is set. A skipped test is then a failure.
fn is_ci() -> bool {
    env::var("CI").is_ok_and(|value| !["", "0", "false"].contains(&value.as_str()))
}

/// Builds and runs the selected tests of a tier and of the tiers below it.
///
/// # Errors
/// Returns an error if the build or a test fails, or if no test runs.
pub fn test(tier: Tier, selection: &Selection) -> Result<(), String> {
    Summary::run(is_ci(), |summary| {
        let (nextest, unmet) = prepare(summary, tier, &selection.scope)?;
        let selected = selection.to_filterset();
        let candidates = if selection.names.is_empty() { tier.filterset() } else { tier.runnable() };
        let tests = format!("({candidates}) & ({})", selected.as_deref().unwrap_or("all()"));
        nextest.run(summary, "tests", &tests, &unmet, |command| command.args(&selection.nextest_args));
        if selected.is_none() && tier > Tier::Quick && !selection.scope.incremental {
            summary.check("examples in doc comments", build::test_examples);
        }
        Ok(())
    })
}

/// Compiles the tests of one crate or of all, and meanwhile installs what those of `tier` need.
/// Downloads use almost no CPU time.
fn prepare(summary: &Summary, tier: Tier, scope: &Scope) -> Result<(Nextest, Vec<Unmet>), String> {
    let (build, installed) = thread::scope(|threads| {
        let installation = threads.spawn(|| {
            summary.phase("installation, during the build", || {
                let nextest = tools::NEXTEST.install()?;
                Ok((nextest, requirements::install(tier)))
            })
        });
        let build = summary.phase("build", || Build::of_tests(scope));
        (build, installation.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    let (program, unmet) = installed?;
    Ok((Nextest::new(program, build?)?, unmet))
}

/// Compiles all programs and tests.
///
/// # Errors
/// Returns an error if the build fails.
pub fn build() -> Result<(), String> {
    Build::of_tests(&Scope::default()).map(drop)
}

/// Installs mdBook, and builds the documentation site.
///
/// # Errors
/// Returns an error if the installation or [`crate::site::build`] fails.
pub fn build_site() -> Result<(), String> {
    let root = process::root();
    let site = crate::site::build(&tools::MDBOOK.install()?, root, &root.join("target/site"))?;
    println!("Open {} in a browser.", site.join("index.html").display());
    Ok(())
}

/// Builds and runs a program of a crate.
///
/// # Errors
/// Returns an error if the build or the program fails.
pub fn run_program(package: &str, name: &str, args: &[String]) -> Result<(), String> {
    process::run(Build::of_programs(package)?.command(name).args(args))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_must_match_one_name_and_all_other_conditions() {
        assert_eq!(Selection::default().to_filterset(), None);
        let selection = Selection {
            names: vec!["jobs".to_owned(), "kv".to_owned()],
            scope: Scope { package: Some("broker".to_owned()), incremental: false },
            filterset: Some("kind(lib) | kind(test)".to_owned()),
            nextest_args: Vec::new(),
        };
        let expected = "(test(~jobs) | test(~kv)) & (package(=broker)) & (kind(lib) | kind(test))";
        assert_eq!(selection.to_filterset().unwrap(), expected);
    }
}

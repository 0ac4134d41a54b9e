//! The tier of CI: all tests, lints, the simulation and fuzzing.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    process::Command,
    thread,
};

use super::{
    build::{self, Build, Scope},
    is_ci, long, prepare, process,
    requirements::Tier,
    summary::Summary,
    tools,
};
use crate::workspace::Workspace;

/// Consecutive seeds of the simulation. It adds seeds for the kinds of plans that these lack.
const SEEDS: &str = "30";

/// Known bugs that the first seeds find. The long tier tests all of them.
const MUTANTS: [&str; 4] =
    ["ReadWithoutQuorum", "ExpireSessions", "TrustEarlierEpochs", "TruncateToHighWatermark"];

const FUZZ_SECONDS: &str = "60";

/// The tests of `testkit::simulated_storage` that send few requests and start no cluster.
const S3_SHORT: &str = "(binary(=tier) | binary(=expiry)) & \
     not test(/crash_at_any_request|no_unpublished_object|many_partitions|every_interruption/)";

/// Variables with which tests would rewrite their expected results, or check other programs.
const OVERRIDES: [&str; 5] = ["DMQ_REWRITE", "UPDATE_FIXTURES", "UPDATE_GOLDEN", "DMQ", "BOOTSTRAP"];

/// Runs everything that CI runs, and changes no source file.
///
/// # Errors
/// Returns an error if a check fails, after all others have run.
pub fn verify() -> Result<(), String> {
    if let Some(name) = OVERRIDES.into_iter().find(|name| std::env::var_os(name).is_some()) {
        return Err(format!("the variable {name} changes what the tests check; unset it"));
    }
    Summary::run(is_ci(), |summary| {
        summary.check("formatting", || process::run(&mut process::cargo("fmt --all --check")));
        let seed = seed_of_sources()?;
        // Clusters wait for a third of the time, in which the other tests are compiled.
        let first = Scope { package: Some("system-tests".to_owned()), ..Scope::default() };
        let (nextest, unmet) = prepare(summary, Tier::Full, &first)?;
        thread::scope(|scope| {
            scope.spawn(|| build_and_lint(summary));
            let standard = Tier::Standard.filterset();
            nextest.run(summary, "system tests of `cargo xtask test`", &standard, &unmet, |command| command);
            let others = format!("({}) & not ({standard})", Tier::Full.filterset());
            nextest.run(summary, "exhaustive tests, Kafka clients and browser", &others, &unmet, |it| it);
        });
        let nextest = nextest.with_build(Build::of_tests(&Scope::default())?)?;
        summary.check("examples in doc comments", build::test_examples);
        thread::scope(|scope| {
            scope.spawn(|| check_dependencies(summary));
            let others = format!("({}) & not package(=system-tests)", Tier::Full.filterset());
            nextest.run(summary, "tests of the other crates", &others, &unmet, |command| command);
            long::test_on_s3(summary, &nextest, S3_SHORT, &unmet);
            let mut fuzz = nextest.build.command("fuzz");
            fuzz.args(["--seed", &seed, "--seconds", FUZZ_SECONDS]);
            summary.check("fuzzing", || process::run(&mut fuzz));
            simulate(summary, &nextest.build, &seed);
        });
        Ok(())
    })
}

/// Returns a seed that differs for each version of the code, and is the same on all machines.
fn seed_of_sources() -> Result<String, String> {
    let workspace = Workspace::load()?;
    let mut files: Vec<_> = workspace.crates.values().flat_map(|info| &info.files).collect();
    files.sort_by_key(|file| &file.path);
    let mut hasher = DefaultHasher::new();
    files.iter().for_each(|file| file.text.hash(&mut hasher));
    Ok((hasher.finish() >> 32).to_string())
}

/// Runs a command on idle cores, and prints its output at the end.
fn check_when_idle(summary: &Summary, name: &str, command: impl FnOnce() -> Result<Command, String>) {
    summary.check(&format!("{name}, on idle cores"), || {
        let printed = process::run_quietly(&mut process::when_idle(&command()?))?;
        if !printed.is_empty() {
            eprintln!("{printed}");
        }
        Ok(())
    });
}

fn build_and_lint(summary: &Summary) {
    let all = build::cargo("build", "--workspace --bins --tests --bench * --examples --keep-going --quiet");
    summary.check("build of the other tests, Clippy and rustdoc, on idle cores", || {
        build::check_lints(&mut process::when_idle(&all))
    });
}

fn check_dependencies(summary: &Summary) {
    check_when_idle(summary, "licences", || {
        let mut deny = process::command(tools::DENY.install()?);
        deny.args(["--locked", "check", "--config", ".config/deny.toml", "licenses", "bans", "sources"]);
        Ok(deny)
    });
    check_when_idle(summary, "unused dependencies", || {
        let mut machete = process::command(tools::MACHETE.install()?);
        machete.arg("machete");
        Ok(machete)
    });
}

fn simulate(summary: &Summary, build: &Build, seed: &str) {
    let check = |name: &str, args: &[&str]| {
        summary.check(name, || process::run(build.command("sim").args(args)));
    };
    check("simulation", &["--first-seed", seed, "--seeds", SEEDS, "--all-kinds"]);
    for mutant in MUTANTS {
        check(&format!("mutant {mutant}"), &["--mutants", "--mutant", mutant, "--first-seed", "1"]);
    }
}

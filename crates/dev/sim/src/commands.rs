//! The commands: run one plan, search for failures, test known bugs.

use std::{
    fs,
    num::NonZero,
    path::Path,
    process::Command,
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use common::Mutant;

use crate::{
    Args, child,
    child::Runner,
    coverage, effects, kinds, mutants,
    plan::Plan,
    report::{FailureKind, Report},
    search::{Search, SearchResults},
    shrink::shrink,
    speed::Speed,
};

/// The directory for plans that fail.
const PLANS: &str = "target/sim";

const SEARCH_SECONDS: u64 = 100;

/// The duration of the nightly search, in seconds. The mutants take additional time.
const NIGHTLY_SECONDS: u64 = 4 * 60 * 60;

/// Runs the command that the arguments select. A failed run is an error.
pub(crate) fn run(args: &Args) -> Result<(), String> {
    if (args.nightly || args.mutants || args.mutant.is_some()) && !common::Mutant::ARE_COMPILED {
        return Err("the profile `dist` has no mutants; use `cargo xtask sim`".to_owned());
    }
    let runner = Runner { mutant: args.mutant, log: args.log };
    if let Some(directory) = &args.child {
        return child::run_here(runner, directory.clone());
    }
    let jobs = args.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, NonZero::get));
    if args.mutants {
        let selected = args.mutant.map_or_else(|| Mutant::ALL.to_vec(), |mutant| vec![mutant]);
        return mutants::test(&selected, args.first_seed.unwrap_or_else(random_seed), jobs);
    }
    if args.nightly {
        return run_nightly(args, runner, jobs);
    }
    let (plan, replay) = match (&args.plan, args.seed) {
        (Some(path), _) => (read_plan(path)?, format!("--plan {}", path.display())),
        (None, Some(seed)) => (Plan::from_seed(seed), format!("--seed {seed}")),
        (None, None) => return search_and_print(args, runner, jobs).map(drop),
    };
    let mut speed = Speed::default();
    let report = runner.run(&plan);
    speed.add(&report);
    println!("{speed}");
    println!("effects: {:?}", report.effects);
    println!("event hash {:016x}", report.hash);
    for run in 2..=args.repeat {
        let hash = runner.run(&plan).hash;
        if hash != report.hash {
            return Err(format!("run {run} has different events: {hash:016x}"));
        }
    }
    finish(args, runner, plan, &report, &replay)
}

fn read_plan(path: &Path) -> Result<Plan, String> {
    let text =
        fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    serde_json::from_str(&text).map_err(|error| format!("invalid plan in {}: {error}", path.display()))
}

/// Returns a seed based on the clock, since the overridden `getrandom` always returns the same
/// value.
fn random_seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (u64::from(now.subsec_nanos()) ^ (now.as_secs() << 8)) & 0xffff_ffff
}

/// Tests random seeds. Returns the rare situations that no run has reached.
fn search_and_print(args: &Args, runner: Runner, jobs: usize) -> Result<Vec<String>, String> {
    let default = if args.nightly { NIGHTLY_SECONDS } else { SEARCH_SECONDS };
    let seconds = args.seconds.or_else(|| args.seeds.is_none().then_some(default));
    let first_seed = args.first_seed.unwrap_or_else(random_seed);
    let count = args.seeds.unwrap_or(u64::MAX);
    let selected = args.all_kinds.then(|| kinds::seeds_with_all_kinds(first_seed, count));
    let span = selected.iter().flatten().map(|seed| seed.wrapping_sub(first_seed) + 1).max();
    let search = Search {
        first_seed,
        seeds: span.unwrap_or(count),
        time: seconds.map(Duration::from_secs),
        repeats_first: true,
        keeps_going: args.keep_going,
        jobs,
    };
    println!("seeds from {}", search.first_seed);
    let run = |plan: &Plan, deadline| {
        let report = runner.run_until(plan, deadline)?;
        if args.keep_going {
            print_run(plan, &report);
        }
        Some(report)
    };
    let is_selected = |plan: &Plan| match &selected {
        Some(seeds) => seeds.contains(&plan.seed),
        None => args.with.is_empty() || args.with.iter().any(|feature| plan.has(*feature)),
    };
    let results = search.run(is_selected, run);
    let SearchResults { runs, writes, reads, records, records_during_faults, elections, .. } = results;
    for (kind, speed) in &results.speeds {
        println!("{kind}: {speed}");
    }
    println!("{writes} writes, {reads} reads, {elections} elections");
    println!("{records} records, {records_during_faults} of them during faults");
    let failed = results.failures.len();
    let interrupted = results.interrupted_runs;
    println!("{runs} seeds, {failed} of them failed; {interrupted} runs were interrupted");
    println!("effects: {:?}", results.effects);
    let missing = coverage::missing(&results.reached).into_iter().map(str::to_owned);
    let missing: Vec<String> = missing.chain(effects::missing(&results.effects)).collect();
    println!("rare situations that no run reached: {missing:?}");
    if let Some((seed, (plan, report))) = results.failures.into_iter().next() {
        finish(args, runner, plan, &report, &format!("--seed {seed}"))?;
    }
    if runs == 0 {
        return Err("no run finished in time".to_owned());
    }
    Ok(missing)
}

/// Prints the result of a run in one line.
fn print_run(plan: &Plan, report: &Report) {
    let Report { failure, simulated_ms, cpu_ms, .. } = report;
    let result = failure.as_ref().map_or_else(
        || "passed".to_owned(),
        |failure| format!("{:?}: {}", failure.kind, failure.message.replace('\n', " ")),
    );
    println!("seed {} ({}, {simulated_ms} ms in {cpu_ms} ms): {result}", plan.seed, plan.kind());
}

/// Runs all nightly tests, continuing after failures.
fn run_nightly(args: &Args, runner: Runner, jobs: usize) -> Result<(), String> {
    let searched = search_and_print(args, runner, jobs).and_then(|missing| {
        if missing.is_empty() { Ok(()) } else { Err(format!("no run has reached {missing:?}")) }
    });
    if let Err(problem) = &searched {
        eprintln!("sim: {problem}");
    }
    let tested = mutants::test(&Mutant::ALL, random_seed(), jobs);
    searched.and(tested)
}

/// Prints a failure and how to reproduce it. Shrinks the plan if that was requested.
fn finish(args: &Args, runner: Runner, plan: Plan, report: &Report, replay: &str) -> Result<(), String> {
    let Some(failure) = &report.failure else { return Ok(()) };
    report.events.iter().for_each(|event| println!("{event}"));
    println!("{:>7} ms  {:?}: {}", failure.at_ms, failure.kind, failure.message);
    println!("options: {:?}", Plan { faults: Vec::new(), triggered_faults: Vec::new(), ..plan.clone() });
    let repeat = if failure.kind == FailureKind::NotReproducible { " --repeat 10" } else { "" };
    let commit = commit();
    let mutant = runner.mutant.map_or_else(String::new, |mutant| format!(" --mutant {mutant:?}"));
    if args.shrink && repeat.is_empty() {
        let seed = plan.seed;
        let quiet = Runner { log: None, ..runner };
        let smallest = shrink(plan, failure, |plan| quiet.run(plan));
        let path = Path::new(PLANS).join(format!("{seed}.json"));
        let json = serde_json::to_string_pretty(&smallest).map_err(|error| error.to_string())?;
        let written = fs::create_dir_all(PLANS).and_then(|()| fs::write(&path, json));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        println!("{} faults are necessary", smallest.faults.len() + smallest.triggered_faults.len());
        return Err(format!("reproduce in {commit}: cargo xtask sim --plan {}{mutant}", path.display()));
    }
    Err(format!("reproduce in {commit}: cargo xtask sim {replay}{repeat}{mutant}"))
}

/// Returns the commit of the source code. The suffix `-dirty` indicates uncommitted changes.
fn commit() -> String {
    let described = Command::new("git").args(["describe", "--always", "--dirty", "--exclude", "*"]).output();
    let commit = described.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    commit.ok().filter(|commit| !commit.is_empty()).unwrap_or_else(|| "this version".to_owned())
}

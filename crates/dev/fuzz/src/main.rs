//! `cargo run -p fuzz -- --seconds 60`: runs all fuzz targets, or the given ones.

use std::{fs, path::PathBuf, process::ExitCode, time::Duration};

use clap::Parser;
use fuzz::{
    Target,
    runner::{Budget, Failure, replay, run},
    targets,
};
use peak_alloc::PeakAlloc;

#[global_allocator]
static METER: PeakAlloc = PeakAlloc;

/// The directory for inputs that caused a failure.
const FAILURES: &str = "target/fuzz-failures";

#[derive(Parser)]
#[command(name = "cargo xtask fuzz", about = "Runs fuzz targets on mutated inputs")]
struct Args {
    /// Targets to run [default: all]
    #[arg(value_name = "TARGET")]
    targets: Vec<String>,
    /// Total duration across all targets
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Run each target this many times instead
    #[arg(long, conflicts_with = "seconds")]
    executions: Option<u64>,
    /// Seed of the random inputs
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run a single target once on this input
    #[arg(long, value_name = "FILE")]
    replay: Option<PathBuf>,
    /// List the targets
    #[arg(long)]
    list: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    match run_command(&args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("fuzz: {message}");
            ExitCode::FAILURE
        }
    }
}

fn run_command(args: &Args) -> Result<(), String> {
    let chosen = choose(&args.targets)?;
    if args.list {
        chosen.iter().for_each(|target| println!("{:14} {}", target.name, target.about));
        return Ok(());
    }
    if let Some(path) = &args.replay {
        let [target] = chosen.as_slice() else { return Err("--replay needs exactly one target".to_owned()) };
        let input = fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        return replay(target, &input, &METER)
            .map(|fingerprint| println!("{}: passed, fingerprint {fingerprint:x}", target.name))
            .map_err(|failure| format!("{}: {}", target.name, failure.reason));
    }
    let each = Duration::from_secs(args.seconds) / u32::try_from(chosen.len()).unwrap_or(1).max(1);
    let budget = args.executions.map_or(Budget::Time(each), Budget::Executions);
    for target in chosen {
        match run(target, budget, args.seed, &METER) {
            Ok(report) => println!("{}: {report}", target.name),
            Err(failure) => return Err(save_input(target, &failure)),
        }
    }
    Ok(())
}

fn choose(names: &[String]) -> Result<Vec<&'static Target>, String> {
    if names.is_empty() {
        return Ok(targets::ALL.iter().collect());
    }
    let find = |name: &String| {
        targets::ALL
            .iter()
            .find(|target| target.name == name)
            .ok_or_else(|| format!("unknown target `{name}`; --list shows all"))
    };
    names.iter().map(find).collect()
}

/// Saves the input of a failure. Returns a message with the command that reproduces it.
fn save_input(target: &Target, failure: &Failure) -> String {
    let path =
        PathBuf::from(FAILURES).join(format!("{}-{:08x}", target.name, crc32c::crc32c(&failure.input)));
    let written = fs::create_dir_all(FAILURES).and_then(|()| fs::write(&path, &failure.input));
    let place = match written {
        Ok(()) => {
            format!("`cargo xtask fuzz {} --replay {}` reproduces the failure", target.name, path.display())
        }
        Err(error) => format!("{}: {error}", path.display()),
    };
    format!("{}: {}\n{place}", target.name, failure.reason)
}

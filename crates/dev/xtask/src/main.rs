//! `cargo xtask`: development tasks of the workspace.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::{
    kafka_messages,
    suite::{self, Selection, Tier, long},
    tidy,
    workspace::Workspace,
};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Development tasks of the workspace")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Install the programs that the tests need, and run the tests, including real clusters.
    Test {
        /// Run only the tests that start no other program
        #[arg(long)]
        quick: bool,
        /// Also run the exhaustive tests, Kafka clients, a browser and an S3 server
        #[arg(long, conflicts_with = "quick")]
        full: bool,
        #[command(flatten)]
        selection: Selection,
    },
    /// Run what CI runs: all tests, lints, the simulation and fuzzing. Changes no source file.
    Verify,
    /// Run the tests that take too long for CI. All parts together take several hours.
    Long {
        /// The parts to run [default: all]
        #[arg(value_name = "PART")]
        parts: Vec<long::Part>,
    },
    /// Compile all programs and tests in target/release.
    Build,
    /// Run all fuzz targets, or the given ones, on mutated inputs. `-- --help` shows the options.
    Fuzz {
        /// Arguments for the runner: `--seconds 60`, names of targets.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Simulate clusters with random faults for 100 seconds. `-- --help` shows the options.
    Sim {
        /// Arguments for the simulator: `--seconds N`, `--seed N`, `--shrink`, `--plan FILE`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run a drill or benchmark that is not part of `dmq`. `-- --help` shows the commands.
    Lab {
        /// Arguments for dmq-lab: `drill list`, `drill run soak --ephemeral`, `bench metadata`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Check the rules of the source tree: layers, purity, sizes, tasks, language, links, commits.
    Tidy,
    /// Build the documentation into a site with search in target/site/html, and check its links.
    Site,
    /// Generate the Rust messages of kafka-wire from the schemas in the kafka-clients jar (needs
    /// mvn and unzip).
    KafkaMessages {
        /// Change nothing. Fail if the generated files differ.
        #[arg(long)]
        check: bool,
    },
}

fn main() -> ExitCode {
    let done = match Args::parse().command {
        Command::Test { quick: true, selection, .. } => suite::test(Tier::Quick, &selection),
        Command::Test { full: true, selection, .. } => suite::test(Tier::Full, &selection),
        Command::Test { selection, .. } => suite::test(Tier::Standard, &selection),
        Command::Verify => suite::verify(),
        Command::Long { parts } => long::run(&parts),
        Command::Build => suite::build(),
        Command::Fuzz { args } => suite::run_program("fuzz", "fuzz", &args),
        Command::Sim { args } => suite::run_program("sim", "sim", &args),
        Command::Lab { args } => suite::run_program("lab", "dmq-lab", &args),
        Command::Tidy => run_tidy(),
        Command::Site => suite::build_site(),
        Command::KafkaMessages { check } => {
            Workspace::load().and_then(|workspace| kafka_messages::run(&workspace.root, check))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn run_tidy() -> Result<(), String> {
    let workspace = Workspace::load()?;
    let findings = tidy::check(&workspace);
    for finding in &findings {
        println!("{finding}");
    }
    if findings.is_empty() { Ok(()) } else { Err(format!("{} findings", findings.len())) }
}

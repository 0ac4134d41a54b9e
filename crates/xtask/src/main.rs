//! `cargo xtask`: development tasks of the workspace.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::{faketime, kafka_messages, package, suite, tidy, workspace::Workspace};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Development tasks of the workspace")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Install the programs that tests need, then run all tests of the workspace.
    Test {
        /// Arguments for `cargo test`, for example a filter.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        cargo_args: Vec<String>,
    },
    /// Compile all tests, and meanwhile install the programs that they need.
    BuildTests,
    /// Run all fuzz targets, or the given ones, on mutated inputs. `-- --help` shows the options.
    Fuzz {
        /// Cargo profile; must precede all other arguments. `dev` reuses the build from
        /// `cargo xtask test`.
        #[arg(long, default_value = suite::RANDOM_TEST_PROFILE)]
        profile: String,
        /// Arguments for the runner: `--seconds 60`, names of targets.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Simulate clusters with random faults for 100 seconds. `-- --help` shows the options.
    Sim {
        /// Cargo profile; must precede all other arguments. `dev` reuses the build from
        /// `cargo xtask test`.
        #[arg(long, default_value = suite::RANDOM_TEST_PROFILE)]
        profile: String,
        /// Arguments for the simulator: `--seconds N`, `--seed N`, `--shrink`, `--plan FILE`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run the long form of the tests in `crates/cli/tests/hostile`.
    Hostile {
        /// Arguments for the test binary, for example the name of a test.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run the tests of tiered storage and backups with an S3 server, including all crash points.
    S3,
    /// Repeatedly simulate power loss on a real file system while a log is being written. Needs
    /// root.
    PowerCut {
        /// Number of power cuts.
        #[arg(long, default_value_t = 200)]
        cycles: u32,
        /// Seed for the random timing of the cuts.
        #[arg(long, default_value_t = 1)]
        seed: u32,
    },
    /// Install `dmq` with cargo, build the Linux packages in target/package, and start servers from
    /// the Debian package.
    Package,
    /// Check the rules of the source tree: layers, purity, sizes, tasks, language, links, commits.
    Tidy,
    /// Generate the Rust messages of kafka-wire from the schemas in the kafka-clients jar (needs
    /// mvn and unzip).
    KafkaMessages {
        /// Change nothing. Fail if the generated files differ.
        #[arg(long)]
        check: bool,
    },
    /// Check formatting, lints and tidy rules, and run all tests. Changes nothing.
    Verify,
}

fn main() -> ExitCode {
    let done = match Args::parse().command {
        Command::Test { cargo_args } => suite::test(&cargo_args),
        Command::BuildTests => suite::build_tests(),
        Command::PowerCut { cycles, seed } => power_cut(cycles, seed),
        Command::Hostile { args } => faketime::ensure_installed().and_then(|()| suite::hostile(&args)),
        Command::Fuzz { profile, args } => suite::run_random_test("fuzz", &profile, &args),
        Command::Sim { profile, args } => suite::run_random_test("sim", &profile, &args),
        Command::S3 => suite::s3(),
        Command::Package => package::build_and_test(),
        Command::Tidy => run_tidy(),
        Command::KafkaMessages { check } => {
            Workspace::load().and_then(|workspace| kafka_messages::run(&workspace.root, check))
        }
        Command::Verify => verify(),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn power_cut(cycles: u32, seed: u32) -> Result<(), String> {
    let (cycles, seed) = (cycles.to_string(), seed.to_string());
    let test = ["test", "--quiet", "--package", "commit-log", "--test", "power_cut", "--"];
    let args = ["--required", "--cycles", &cycles, "--seed", &seed];
    suite::cargo(&[&test[..], &args].concat())
}

fn run_tidy() -> Result<(), String> {
    let workspace = Workspace::load()?;
    let findings = tidy::check(&workspace);
    for finding in &findings {
        println!("{finding}");
    }
    if findings.is_empty() { Ok(()) } else { Err(format!("{} findings", findings.len())) }
}

fn verify() -> Result<(), String> {
    suite::cargo(&["fmt", "--all", "--check"])?;
    suite::cargo(&["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"])?;
    run_tidy()?;
    suite::test(&[])
}

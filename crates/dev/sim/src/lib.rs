//! Runs a cluster with simulated time, network and disks. See `docs/develop/simulation.md`.
//!
//! - [`run_command`] is `cargo xtask sim`, which derives clients and faults from a seed.
//! - [`scenario()`] runs a test whose script controls a [`SimCluster`].

use std::{path::PathBuf, process::ExitCode};

use clap::Parser;
use common::Mutant;
use tracing::level_filters::LevelFilter;

mod altered_files;
mod child;
mod cleanup;
mod clients;
mod cluster;
mod commands;
mod coverage;
mod diagnosis;
mod durability;
mod effects;
mod entropy;
mod events;
mod faults;
mod features;
mod gray_failures;
mod groups;
mod host;
mod intruder;
mod invariants;
mod jobs;
mod keys;
mod kinds;
mod logs;
mod machine;
mod mutants;
mod network;
mod operator;
mod panics;
mod plan;
mod quorum;
mod records;
mod report;
mod scenario;
mod schemas;
mod search;
mod servers;
mod shrink;
mod simulation;
mod speed;
mod streams;
mod topic_client;
mod topics;
mod triggers;
mod usage;
mod waiting;
mod workload;

pub use gray_failures::GrayFailure;
pub use scenario::{SimCluster, Stopwatch, eventually, report, scenario, scenario_with_nodes, sleep_ms};
pub use servers::{BrokerFile, BrokerFiles};
pub use usage::{CpuUsage, LinkUsage, Usage};

#[derive(Parser)]
#[command(name = "cargo xtask sim", about = "Simulates a cluster from one seed")]
struct Args {
    /// Test random seeds for this long, stopping at the first failure [default: 100, 14400 with
    /// --nightly, no limit with --seeds]
    #[arg(long)]
    seconds: Option<u64>,
    /// Test at most this number of consecutive seeds
    #[arg(long)]
    seeds: Option<u64>,
    /// The seed at which a search begins [default: a random one]
    #[arg(long, value_name = "SEED")]
    first_seed: Option<u64>,
    /// After these seeds, test later ones until each kind of cluster, client and fault has occurred
    #[arg(long, requires = "seeds", conflicts_with = "seconds")]
    all_kinds: bool,
    /// Skip the seeds whose plans have none of these features
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "all_kinds")]
    with: Vec<features::Feature>,
    /// Continue a search after a failure, and print a line for each run
    #[arg(long)]
    keep_going: bool,
    /// Run a single seed
    #[arg(long)]
    seed: Option<u64>,
    /// Run the plan in this file
    #[arg(long, value_name = "FILE", conflicts_with = "seed")]
    plan: Option<PathBuf>,
    /// Run the seed or plan this many times, and check that all runs have the same events
    #[arg(long, default_value_t = 1)]
    repeat: u32,
    /// If the run fails, write the smallest plan that still fails to a file
    #[arg(long)]
    shrink: bool,
    /// Write logs of this level: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL")]
    log: Option<LevelFilter>,
    /// Add a mutant, which is a known bug, to all servers and clients
    #[arg(long, value_name = "NAME", value_parser = parse_mutant)]
    mutant: Option<Mutant>,
    /// Check that each mutant (or only the one given by --mutant) is found within 1,000 seeds, and
    /// that those seeds pass without it
    #[arg(long, conflicts_with_all = ["seed", "plan"])]
    mutants: bool,
    /// Test random seeds for hours, check that they reach all rare situations, and then test each
    /// mutant
    #[arg(long, conflicts_with_all = ["seed", "plan", "mutant", "mutants"])]
    nightly: bool,
    /// Number of concurrent runs [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Run the plan on stdin in this process, with files in this directory
    #[arg(long, hide = true)]
    child: Option<PathBuf>,
}

fn parse_mutant(name: &str) -> Result<Mutant, String> {
    let mutant = Mutant::ALL.into_iter().find(|mutant| format!("{mutant:?}") == name);
    mutant.ok_or_else(|| format!("unknown mutant; expected one of {:?}", Mutant::ALL))
}

/// Runs the command that the arguments of this process select.
pub fn run_command() -> ExitCode {
    match commands::run(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("sim: {message}");
            ExitCode::FAILURE
        }
    }
}

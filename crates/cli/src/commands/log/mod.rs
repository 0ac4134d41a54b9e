//! `dmq log`: inspect and verify partition files. It is read-only and does not require a broker.
//!
//! It accepts the directory of a partition, or the data directory of a broker with many partitions.

mod dirs;
mod inspect;
mod journal;
mod records;
mod verify;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::{exit::Failure, output::Format};

/// Commands for log files.
#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Show segments, batches, indexes, producers, leader epochs and transactions
    Inspect(InspectArgs),
    /// Read all files and report damage; exit code 6 if there is any
    Verify {
        /// A partition's directory, or a broker's data directory
        dir: PathBuf,
    },
}

/// The log and the batches to show.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// A partition's directory, or a broker's data directory
    dir: PathBuf,
    /// Start with the batch that contains this offset [default: the first]
    #[arg(long, default_value_t = 0, hide_default_value = true, value_parser = clap::value_parser!(i64).range(0..))]
    offset: i64,
    /// Number of batches [default: 20 for a partition, 0 for a data directory]
    #[arg(long, value_name = "BATCHES")]
    limit: Option<usize>,
    /// Also show the records
    #[arg(long)]
    records: bool,
}

impl LogCommand {
    /// Runs the command. It only reads files, so it needs no runtime.
    pub(crate) fn run(self, format: Format) -> Result<(), Failure> {
        match self {
            Self::Inspect(args) => inspect::run(&args, format),
            Self::Verify { dir } => verify::run(&dir, format),
        }
    }
}

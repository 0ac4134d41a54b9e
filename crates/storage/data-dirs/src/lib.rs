//! The data directories of a broker (`log.dirs` in Kafka), usually one per disk.
//!
//! [`DataDirs::open`] reads the facts about each directory, asks `verdict.rs` whether it is
//! current, and only then writes. `OVERVIEW.md` lists the parts. All functions block.

mod error;
mod facts;
mod files;
mod identity;
mod known;
mod location;
mod open;
pub mod quorum_file;
pub mod refusal_file;
mod stamps;
#[cfg(test)]
mod tests;
mod verdict;

pub use error::DataDirError;
pub use files::PARTITION_METADATA;
pub use identity::{DataDir, check_disk};
pub use known::KnownDirs;
pub use location::{check_device, check_outside};
pub use open::DataDirs;
pub use stamps::{DirectoryStamps, RunStamps};

//! The journal of a data directory: one sync makes the small appends of all its logs durable.
//!
//! A flush either syncs the segments of its log, or adds a copy of its batches to a [`Group`].
//! Reads never use the journal. After a crash, each log replays its entries when it is opened.
//!
//! **Outdated entries are harmless.** An entry states that a log has certain batches at certain
//! offsets. It names the log by a random [`LogId`] and an incarnation. Within an incarnation, a log
//! only grows above its recovery point, and replay changes nothing below that point.
//!
//! - `format`: the bytes of a group, and the names of files.
//! - `state`: the files, and the logs that depend on them.
//! - `write`: writes groups.
//! - `maintenance`: creates files, and frees them with checkpoints.
//! - `scan`, `recovery`: find the entries of a log.

mod format;
mod maintenance;
mod recovery;
mod scan;
mod state;
mod write;

pub use format::{Entry, LogId, entries_of_group};
pub use maintenance::JournalCheckpoint;
pub use recovery::JournalLink;
pub use scan::JournalReport;
pub use state::{JOURNAL_DIR, Journal, JournalOptions, JournalStats};
pub use write::{Group, WrittenGroup};

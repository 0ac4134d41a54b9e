//! Everything that makes records survive a crash.
//!
//! - [`flush`] syncs appended records and moves the recovery point of the log.
//! - [`sync_threads`] are the threads that do both.
//! - [`journal_writer`] syncs the small appends of a disk together, at the [`group_pace`].
//! - [`journals`] creates and frees the files of the journals.
//! - [`boot_file`] detects a power failure at the next start.
//! - [`clean_mark`] removes the mark of a clean shutdown before the first append.
//! - [`high_watermarks`] stores the high watermarks of all partitions.

pub(super) mod boot_file;
pub(super) mod clean_mark;
pub(super) mod flush;
mod group_pace;
pub(super) mod high_watermarks;
pub(super) mod journal_metrics;
mod journal_writer;
pub(super) mod journals;
pub(super) mod sync_threads;

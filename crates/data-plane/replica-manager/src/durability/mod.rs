//! Everything that makes records survive a crash.
//!
//! - [`flush`] syncs appended records and moves the recovery point of the log.
//! - [`sync_threads`] are the threads that do both.
//! - [`journal_writer`] syncs the small appends of a disk together, at the [`group_pace`].
//! - [`journals`] creates and frees the files of the journals.
//! - [`boot_file`] detects a power failure at the next start.
//! - [`clean_mark`] removes the mark of a clean shutdown before the first append.
//! - [`high_watermarks`] stores the high watermarks of all partitions.

pub(crate) mod boot_file;
pub(crate) mod clean_mark;
pub(crate) mod flush;
mod group_pace;
pub(crate) mod high_watermarks;
pub(crate) mod journal_metrics;
mod journal_writer;
pub(crate) mod journals;
mod log_start;
pub(crate) mod sync_threads;

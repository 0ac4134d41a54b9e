//! Everything that makes records survive a crash.
//!
//! - [`workers`] starts the threads that drain the [queues](crate::partition::sync_queues).
//!   A simulation runs the same loops with other [`waits`].
//! - [`flush`] syncs appended records, and [`checkpoint`] moves the recovery point of the log.
//! - [`journal_writer`] syncs the small appends of a disk together, at the [`group_pace`].
//! - [`journals`] creates and frees the files of the journals.
//! - [`log_start`] stores a new start of a log.
//! - [`write_behind`] writes appended batches to their segments.
//! - [`high_watermarks`] stores the high watermarks of all partitions.

pub(crate) mod checkpoint;
pub(crate) mod flush;
mod group_pace;
pub(crate) mod high_watermarks;
pub(crate) mod journal_metrics;
mod journal_writer;
mod journals;
pub(crate) mod log_start;
mod waits;
pub(crate) mod workers;
pub(crate) mod write_behind;

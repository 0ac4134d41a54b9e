//! Periodic work on logs, and the handling of damaged logs and failed disks.
//!
//! - [`task`] starts most of the work below. Each second, it visits the partitions that
//!   [`activity`] selects.
//! - [`retention`] deletes old records. [`segment_age`] finds the age of segments whose header
//!   timestamps are wrong.
//! - [`eviction`] frees the memory of producers, and [`segment_limit`] bounds that of segments.
//! - [`paced_io`] frees removed files and writes segments back in small steps.
//! - [`compaction`] keeps the newest record of each key.
//! - [`compaction_pauses`] delays it during backups.
//! - [`holds`] delays both for records that share groups and delay topics still need.
//! - [`scrub`] searches for bit rot. [`repair`] fetches damaged records from another replica.
//! - [`full_or_failed_disk`] reopens logs after their disk failed or filled up.
//! - [`relocation`] moves a log to another data directory.
//! - [`older_copy`] detects that the disk holds an older copy of the log.
//! - [`rebuild_check`] keeps such a log until the leader has shown that it can replace it.
//! - [`unsure`] keeps a replica from leading if a crash may have cost it acknowledged records.
//! - [`open_transactions`] reports transactions that stay open.
//! - [`after_panic`] closes a partition after a panic.
//! - [`metrics`] counts damage and repairs.

pub(super) mod activity;
mod after_panic;
pub(super) mod compaction;
pub(super) mod compaction_pauses;
pub(super) mod eviction;
pub(super) mod full_or_failed_disk;
pub(super) mod holds;
pub(super) mod metrics;
mod older_copy;
pub(super) mod open_transactions;
pub(super) mod paced_io;
pub(super) mod rebuild_check;
mod relocation;
mod repair;
mod retention;
pub(super) mod scrub;
pub(super) mod segment_age;
pub(super) mod segment_limit;
pub(super) mod task;
pub(super) mod unsure;

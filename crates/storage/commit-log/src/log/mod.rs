//! The log of one partition.
//!
//! One owner makes all changes. Slow work is a job in three steps: a method of [`Log`] plans it,
//! the job runs without access to the log, and another method installs the result.
//!
//! - `state`, `positions`, `tail`: the log in memory.
//! - `append`, `read`, `truncate`: the basic operations.
//! - `transactional`, `transaction_guards`: transactional batches and markers on the leader.
//! - `stored_batch`: reads the batch with which a retry is compared.
//! - `eviction`, `page_cache`: free the memory of producers and of old batches.
//! - `producer_snapshot`: passes producers to a new replica.
//! - `write_behind`, `flush`, `recovery_point`: durability.
//! - `journal_flush`, `deferred_syncs`, `replay`: the log's side of the journal.
//! - `open`, `salvage`, `read_only`: recovery after a crash.
//! - `consistency`, `segment_marks`, `start_over`: files from different times or logs.
//! - `retention`, `log_start`, `deleted_files`: delete old records.
//! - `compaction`, `segment_swap`, `file_swap`: replace segments.
//! - `scrub`, `repair`, `index_rebuild`, `unapplied`: find and repair bit rot.

mod append;
mod compaction;
mod consistency;
mod deferred_syncs;
mod deleted_files;
mod eviction;
mod file_swap;
mod flush;
mod index_rebuild;
mod journal_flush;
mod log_start;
mod open;
mod page_cache;
mod positions;
mod producer_snapshot;
mod ranges;
mod read;
mod read_only;
mod recovery_point;
mod repair;
mod replay;
mod retention;
mod salvage;
mod scrub;
mod segment_marks;
mod segment_swap;
mod start_over;
mod state;
mod stored_batch;
mod tail;
mod transaction_guards;
mod transactional;
mod truncate;
mod unapplied;
mod write_behind;

pub use append::{AppendedBatch, Origin, RejectedBatch, ReplicaError, detach_batch};
pub use compaction::{CompactionJob, CompactionOptions, CompactionStep};
pub use deleted_files::FileRemoval;
pub use flush::{FlushJob, FlushResult};
pub use index_rebuild::{IndexRebuildJob, RebuiltIndex};
pub(crate) use journal_flush::UncachedBatches;
pub use log_start::LogStartJob;
pub use open::{
    RecoveryReport,
    intact::{LogFiles, NEW_LOG_FILES},
};
pub use page_cache::CacheRelease;
pub use positions::DurableOffset;
pub use producer_snapshot::ProducerSnapshot;
pub use read::{FileRange, ReadPlan, ReadResult, TimestampMatch, TimestampQuery, TimestampSpec};
pub use recovery_point::{CheckpointJob, CheckpointResult};
pub use repair::{FillError, FillJob, FilledRange};
pub use retention::{
    AgeCheck, AgeCheckResult, RetentionOptions, WriteTimeLookup, WriteTimes, has_timestamps,
};
pub use scrub::{ScrubJob, ScrubResult};
pub(crate) use segment_marks::MARK_SUFFIX;
pub use segment_swap::SwapJob;
pub use state::Log;
pub use stored_batch::{BatchRead, StoredBatch};
pub use transaction_guards::TransactionGuard;
pub use transactional::TransactionMarker;
pub use write_behind::{WriteJob, WriteResult};

pub(crate) use compaction::{CleanedOffsets, Leftovers};
pub(crate) use file_swap::FileSwap;
pub(crate) use open::format_1::is_small_file;
pub(crate) use start_over::OLD_SUFFIX;
pub(crate) use state::JobContext;
pub(crate) use unapplied::UnappliedLoss;

#[cfg(test)]
mod tests;

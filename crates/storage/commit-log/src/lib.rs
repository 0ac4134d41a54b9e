//! The storage engine of a partition: segment files that contain record batches in Kafka's format.
//!
//! The crate has no network, async runtime, threads or clock. The owner of a [`Log`] makes all
//! changes and passes the time as an argument. Slow work is returned as a job, such as a
//! [`FlushJob`] or a [`ReadPlan`], which the owner can run on any thread.
//!
//! - `log`: append, read, flush, truncate, recover, compact.
//! - `segment`: `.log` files with batches, and `.frames` files that index and protect them.
//! - `derived`: state derived from the batches: leader epochs, producers, transactions.
//! - `compact`: decides which records remain in a compacted log.
//! - [`journal`]: makes the small appends of many logs durable with one sync.
//! - [`inspect`]: examines a directory without changing it.
//! - [`tier`]: log objects, which contain a part of a log in object storage.
//! - [`disk`]: the file system interface, and a simulated disk that fails like real ones.
//!
//! `OVERVIEW.md` describes the model and the crash safety. `docs/develop/data-files.md` describes
//! the file formats.

mod checkpoint;
mod compact;
mod derived;
mod error;
mod log;
mod open_files;
mod options;
mod removed_files;
mod segment;
mod write_queue;

pub mod disk;
pub mod inspect;
pub mod journal;
pub mod tier;

pub use derived::{
    AbortedTransaction, AbortedTransactions, EpochEnd, OpenTransaction, PRODUCERS_KEPT, ProducerBatch,
    ProducerError, ProducerState, RequestProducer, TransactionVersion,
};
pub use error::{Damage, DiskError, Fence, LogError};
pub use log::{
    AgeCheck, AgeCheckResult, AppendedBatch, BatchRead, CacheRelease, CheckpointJob, CheckpointResult,
    CompactionJob, CompactionOptions, CompactionStep, DurableOffset, FileRange, FileRemoval, FillError,
    FillJob, FilledRange, FlushJob, FlushResult, IndexRebuildJob, Log, LogFiles, LogStartJob, NEW_LOG_FILES,
    Origin, ProducerSnapshot, ReadPlan, ReadResult, RebuiltIndex, RecoveryReport, RejectedBatch,
    ReplicaError, RetentionOptions, ScrubJob, ScrubResult, StoredBatch, SwapJob, TimestampMatch,
    TimestampQuery, TimestampSpec, TransactionGuard, TransactionMarker, WriteJob, WriteResult,
    WriteTimeLookup, WriteTimes, detach_batch, has_timestamps,
};
pub use open_files::{OPEN_FILES_DEFAULT, OpenFiles};
pub use options::{FlushPolicy, LogOptions};
pub use removed_files::RemovedFiles;

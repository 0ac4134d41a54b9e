//! The replicas of this broker.
//!
//! ```text
//!                    metadata image
//!                          |
//!                     reconciler        opens and closes logs, assigns roles
//!                          v
//! clients, followers -> Partition { Mutex<PartitionState>: log + role } <- fetchers
//!       serve/             |    ^                                          serve/follow
//!                          v    |
//!        durability/  flush and checkpoint threads
//!       maintenance/  retention, compaction, scrub, repair, failed disks
//! ```
//!
//! - `partition` is one replica, `state` is the data behind its lock, and `table` finds a
//!   replica by name or id.
//! - `reconciler` is the task that makes the replicas match the cluster metadata.
//! - `serve` has one file per operation: produce, fetch, offsets, follow.
//! - `durability` syncs the logs and moves their recovery points.
//! - `maintenance` has the periodic work and the handling of damaged logs and failed disks.
//! - `tier` copies old records to object storage, and reads them there.
//! - `peers` queries other replicas and the controllers.
//! - `history` has the latest events of all replicas.
//! - `services` holds what all replicas share, `options` derives log options from topic
//!   settings.
//!
//! The rules are in other crates: `replica` decides which records are committed and which replicas
//! are in sync, `commit-log` decides which records survive a crash. This module puts both behind
//! one lock, and runs everything that takes time outside of it.

mod durability;
mod error;
mod error_codes;
mod history;
mod idle_replicas;
mod lookup;
mod maintenance;
mod metrics;
mod options;
#[expect(clippy::module_inception, reason = "the file defines the type that the module is named after")]
mod partition;
mod peers;
mod reconciler;
mod serve;
mod services;
mod state;
mod table;
pub mod testing;
#[cfg(test)]
mod tests;
mod tier;

pub(crate) use durability::high_watermarks::read_high_watermarks;
pub use durability::journal_metrics::JournalCollector;
pub use error::PartitionError;
pub use history::PartitionHistory;
pub use lookup::{LeaderHint, ROLE_WAIT, TopicRef};
pub use maintenance::{
    compaction_pauses::CompactionPauses,
    holds::{CleanupHolds, ExpiredRecords},
    metrics::IntegrityMetrics,
    unsure::UnsureReplicaTask,
};
pub use metrics::PartitionCollector;
pub use partition::{Partition, PartitionEvent, PartitionName};
pub(crate) use peers::Peers;
pub use peers::{COMPACTED_TIMESTAMP, THIS_REPLICA};
pub use reconciler::PartitionReconciler;
pub(crate) use serve::lead::{FollowerSession, LeaderStatus};
pub use serve::{
    acks::{AckResult, PendingAck},
    confirmations::ReplicationTimes,
    decompression::{Decompression, DecompressionBusy, DecompressionJob, ReservedMemory},
    fetch::{PartitionOffsets, PlannedRead, ReadRecords, Reader},
    follow::{FetchOutcome, NextFetch},
    leadership::LeadershipCheck,
    offsets::{FoundOffset, LogStats, OffsetLookup, OffsetSpec},
    prepare::PreparedBatch,
    produce::ProducedBatch,
    producer_memory::{ProducerPools, RequestKind},
    schemas::{
        BatchValidation, INVALID_RECORDS_MAX, InvalidRecord, RecordValidator, SchemaCheck,
        ValidationAllowance, ValidationEffort, ValidationVerdict,
    },
    throttle::{Quota, Throttles},
    watchers::{ChangedPartitions, EventMark, Watch},
};
pub use services::{PartitionQueue, PartitionSettings, Services};
pub use table::Partitions;
pub use tier::{TierSize, TieredStorage};

/// The minimum reservation for the first read from disk, which returns a batch of unknown size.
pub const FIRST_BATCH_BYTES: usize = 1 << 20;

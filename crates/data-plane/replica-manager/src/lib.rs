//! The replicas on the disk of one broker. `OVERVIEW.md` explains how the parts work together.
//!
//! - [`directories`] creates and removes the directories of replicas to match the cluster metadata.
//! - [`disk_space`] keeps a reserve on each disk, so that a full one can be freed.
//! - [`Partition`] is one replica: its lock, log, role and acknowledgements.
//! - [`replication`] fetches from partition leaders and sends ISR changes to the controllers.

mod cleanup;
pub mod directories;
pub mod disk_space;
mod durability;
mod holds;
mod maintenance;
mod manager;
mod metrics;
mod partition;
mod reconciler;
mod recovery;
pub mod replication;
mod serve;
pub mod testing;
#[cfg(test)]
mod tests;
mod tier;

pub use cleanup::{cleaner::Cleaner, compaction_pauses::CompactionPauses};
pub use durability::workers::DATA_DIRS_MAX;
pub use holds::{CleanupHolds, ExpiredRecords, HoldCoverage};
pub use maintenance::open_transactions::OpenTransactions;
pub use manager::Partitions;
pub use metrics::PartitionCollector;
pub use partition::{
    AckResult, COMPACTED_TIMESTAMP, ChangedPartitions, EventMark, FIRST_BATCH_BYTES, HAS_SPACE_TIMESTAMP,
    IntegrityMetrics, LeaderHint, Partition, PartitionError, PartitionEvent, PartitionHistory, PartitionName,
    PartitionQueue, PartitionSettings, PartitionTable, PendingAck, ProducerPools, ROLE_WAIT, RequestKind,
    Services, THIS_REPLICA, TopicRef, Watch,
    confirmations::{Confirmations, ReplicationTimes},
    decompression::{Decompression, DecompressionBusy, DecompressionJob, ReservedMemory},
    error::InvalidRecord,
    name::ReplicaId,
    throttle::Quota,
};
pub use reconciler::PartitionReconciler;
pub use recovery::status::RecoveryStatus;
pub use replica::Hold;
pub use serve::{
    fetch::{PartitionOffsets, PlannedRead, ReadRecords, Reader},
    import::Import,
    leader_log::LeaderLog,
    leadership::LeadershipCheck,
    offsets::{FoundOffset, LogStats, OffsetLookup, OffsetSpec},
    prepare::{ClientBatch, PreparedBatch},
    produce::ProducedBatch,
    schemas::{
        BatchValidation, INVALID_RECORDS_MAX, RecordValidator, SchemaCheck, ValidationAllowance,
        ValidationEffort, ValidationVerdict,
    },
};
pub use tier::{TierSize, TieredStorage, Tiers};

//! The part of a log that is in object storage: its reader, its start, and how a new leader
//! continues it.

use std::sync::{Arc, OnceLock};

use commit_log::Log;
use common::{Offset, TierPointer};
use replica::{Replica, TierRange, TierSearch};
use tiered_storage::{TierPartition, TierReader};

use super::{
    Partition, PartitionError, PartitionName, PartitionQueue,
    state::{DesiredState, PartitionState, Stage},
};

/// The access of requests to object storage.
#[derive(Debug, Default)]
pub(crate) struct TierAccess {
    pub(crate) reader: OnceLock<TierReader>,
    /// Leaders whose clients wait for their [`replica::TierStart`].
    pub(crate) requests: PartitionQueue,
}

impl TierAccess {
    /// Returns `None` if `remote.storage.url` is not set.
    pub(crate) fn reader(&self) -> Option<&TierReader> {
        self.reader.get()
    }

    pub(crate) fn require_reader(&self) -> Result<&TierReader, PartitionError> {
        self.reader().ok_or_else(|| {
            let reason = "the records are in object storage, but this broker has no `remote.storage.url`";
            PartitionError::Storage(reason.to_owned())
        })
    }
}

impl PartitionName {
    /// Returns the name of the partition in object storage.
    pub(crate) fn in_tier(&self) -> TierPartition {
        TierPartition { topic_id: self.topic_id, partition: self.partition }
    }
}

impl DesiredState {
    /// Returns the copied records according to the cluster metadata.
    pub(crate) fn tier(&self) -> TierRange {
        let config = &self.config;
        let is_frozen = config.remote_log_copy_disable || config.read_only;
        TierRange {
            pointer: self.metadata.partition.tier.as_deref().copied(),
            // The topic can inherit `cleanup.policy=compact` from the cluster default.
            copies: config.remote_storage_enable && !config.cleanup_policy.compact && !is_frozen,
            is_disabled: config.deletes_tier(),
        }
    }
}

impl PartitionState {
    /// Whether the metadata may be older than the records in object storage, and this leader has
    /// not searched for them yet. The metadata may not even know that the topic is tiered.
    pub(crate) fn may_have_unlisted_copies(&self, partition: &Partition) -> bool {
        (self.desired.config.is_cleanup_paused || self.has_recovery_gap())
            && self.tier_search(partition).is_some_and(|search| search != TierSearch::Done)
    }

    /// Whether the start of the log is unknown after a recovery of the metadata. It must then be
    /// neither reported nor moved, and this requests the search in object storage.
    pub(crate) fn awaits_tier_search(&self, partition: &Arc<Partition>) -> bool {
        let awaits = self.is_start_unknown(partition);
        if awaits {
            partition.services.tier.requests.add(partition);
        }
        awaits
    }

    pub(super) fn is_start_unknown(&self, partition: &Partition) -> bool {
        // After a loss, the operator must be able to trim the records that cannot be read.
        self.has_recovery_gap() && self.tier_search(partition) == Some(TierSearch::Pending)
    }

    /// Returns `None` unless this replica leads, and object storage can have earlier records.
    fn tier_search(&self, partition: &Partition) -> Option<TierSearch> {
        let Stage::Running(running) = &self.stage else { return None };
        let Replica::Leader(leader) = &running.replica else { return None };
        let may_have_copies = !self.desired.config.cleanup_policy.compact
            && !partition.name().topic.is_internal()
            && partition.services.tier.reader().is_some()
            && running.log.log_start() > Offset(0);
        may_have_copies.then_some(leader.tier_start.search)
    }

    /// Whether a recovery has left open which records exist before the local log. Once that log
    /// starts later, the metadata decides again.
    fn has_recovery_gap(&self) -> bool {
        let Some(recovery) = &self.desired.metadata.partition.tier_recovery else { return false };
        let Stage::Running(running) = &self.stage else { return false };
        recovery.log_start.is_none_or(|start| running.log.log_start() <= start)
    }
}

impl Partition {
    /// If the log lacks the most recently copied records, empties it so that it starts after them.
    /// They remain readable in object storage. Call this before the replica becomes the leader.
    ///
    /// After an unclean election, or with an empty disk, new records would otherwise get offsets
    /// that the object store already contains.
    pub(crate) fn continue_after_copied(&self, desired: &DesiredState, log: &mut Log) {
        let tier = desired.tier();
        let Some(pointer) = tier.pointer else { return };
        if pointer.has_objects() && self.services.tier.reader().is_none() {
            tracing::error!(
                event = "tier.no_storage", partition = %self.name(),
                "this broker has no `remote.storage.url`: clients cannot read records in object \
                 storage, and records that are not yet copied stay on the local disk",
            );
        }
        if log.fence().is_some() || log.log_end() >= pointer.end && !is_replaced(log, &pointer) {
            return;
        }
        // The copies of a disabled tier are about to be deleted, and records of a later leader
        // epoch were never copied.
        let has_others = tier.is_disabled || log.latest_epoch() > Some(pointer.end_epoch);
        if pointer.has_objects() && has_others {
            return;
        }
        tracing::warn!(
            event = "tier.log_replaced", partition = %self.name(), log_end = %log.log_end(),
            copied_end = %pointer.end,
            "the new leader's log is missing records that are in object storage; the log now \
             starts after them",
        );
        if let Err(error) = log.reset(pointer.end) {
            // The log is now fenced and will be reopened later.
            tracing::error!(
                event = "partition.storage_failed", partition = %self.name(),
                "the log accepts no more records: {error}",
            );
        }
        self.clean_mark.update(log);
    }
}

/// Whether a later leader has replaced the last records of this log. The leader epochs in a log
/// never decrease, so the records at and after the last copied one were not committed.
fn is_replaced(log: &Log, pointer: &TierPointer) -> bool {
    let is_older = log.latest_epoch().is_some_and(|latest| latest < pointer.end_epoch);
    // Damaged records can be fetched from other replicas.
    pointer.has_objects() && log.log_start() < pointer.end && log.missing().is_empty() && is_older
}

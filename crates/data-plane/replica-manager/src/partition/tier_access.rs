//! The part of a log that is in object storage: its reader and its start.

use std::sync::{Arc, OnceLock};

use common::Offset;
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

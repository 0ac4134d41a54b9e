//! Collects the facts for [`replica::deletion_limit`] that a partition has itself.

use replica::{CleanupSettings, Deletion, DeletionFacts, Replica};

use super::{
    Partition,
    state::{LogView, PartitionState, Stage},
};

impl PartitionState {
    /// Returns `None` if the log is not open. Holds and confirmed copies are unknown until their
    /// owners add them.
    pub(crate) fn deletion_facts(&self, partition: &Partition, deletion: Deletion) -> Option<DeletionFacts> {
        let Stage::Running(running) = &self.stage else { return None };
        let log = &running.log;
        let config = &self.desired.config;
        let tier = self.desired.tier().with_storage(partition.services.tier.reader().is_some());
        Some(DeletionFacts {
            deletion,
            settings: partition.services.has_session().then_some(CleanupSettings {
                deletes: config.cleanup_policy.delete,
                compacts: config.cleanup_policy.compact,
                is_paused: config.is_cleanup_paused,
                is_read_only: config.read_only,
            }),
            log_start: log.log_start(),
            high_watermark: running.replica.high_watermark(),
            is_log_fenced: log.fence().is_some(),
            is_log_inconsistent: !running.completeness.may_follow(),
            tier,
            continues_tier: tier.is_continued_by(&(log.log_start()..log.log_end()), |at| log.epoch_at(at)),
            awaits_tier_search: self.is_start_unknown(partition),
            confirmed_copies: None,
            holds: None,
        })
    }

    /// Whether the log begins with records that were deleted in object storage. Clients cannot read
    /// them, so they must be removed soon, or a search by timestamp would keep finding them. On a
    /// follower, these are the records that its leader has deleted.
    pub(crate) fn has_deleted_records(&self) -> bool {
        let Stage::Running(running) = &self.stage else { return false };
        let start = running.log.log_start();
        match &running.replica {
            Replica::Leader(_) => self.desired.tier().log_start(start) > start,
            Replica::Follower(follower) => follower.pending_start(&LogView(&running.log)).is_some(),
        }
    }
}

//! Detects a replica whose files are older than they should be: a restored volume, or a copy that
//! was made file by file. Such a replica lacks committed records, so it must not lead while another
//! replica has them. It asks the controllers to remove it from the ISR, even as the last member,
//! and catches up as a follower.
//!
//! Most copies are detected when the broker registers, see
//! [`data_dirs`]. Here the log itself reveals the copy in
//! one of two ways:
//! - The log ends below its own high watermark, as stored on disk.
//! - A follower knows a high watermark above all records that this leader had when it was elected.
//!
//! A partition with a single replica has no better copy and stays available.
//!
//! A snapshot of a running broker can pass both checks. It can also have keys whose tombstones were
//! removed everywhere after the snapshot. A follower therefore copies the whole log again if, after
//! a start, it finds that records which it lacks have been compacted. It first runs a
//! [`rebuild_check`](crate::recovery::rebuild_check).

use std::sync::Arc;

use bytes::Bytes;
use commit_log::Log;
use common::Offset;
use record_batch::Batch;
use replica::{FetchPosition, FollowerFetch, LeaderResponse, Replica, ReplicaSettings};

use crate::{
    partition::{
        Partition, PartitionError,
        state::{DesiredState, LogView, PartitionState, Running},
    },
    replication::follow::FetchOutcome,
};

impl Partition {
    /// Whether a log that was just opened ends below its `stored` high watermark although the
    /// controllers rely on it.
    pub(crate) fn is_older_copy(
        &self,
        desired: &DesiredState,
        settings: &ReplicaSettings,
        log: &Log,
        stored: Offset,
    ) -> bool {
        let metadata = &desired.metadata;
        let is_older = log.log_end() < stored
            && !settings.committed_may_be_lost
            && metadata.partition.replicas.len() > 1
            && metadata.relies_on(self.services.settings.broker_id);
        if is_older {
            tracing::error!(
                event = "partition.older_copy", partition = %self.name(),
                log_end = %log.log_end(), high_watermark = %stored,
                "the log ends below its own high watermark: this replica leaves the ISR and catches up",
            );
        }
        is_older
    }

    /// Returns the offset below which the next start repairs a loss even in a log that was not
    /// closed: the stored high watermark reveals the loss, and another replica has the records.
    pub(crate) fn protected_end(&self) -> Option<Offset> {
        let mut state = self.peek();
        let DesiredState { config, metadata } = &state.desired;
        let has_copy = !self.services.replica_settings(config, metadata).committed_may_be_lost
            && metadata
                .partition
                .replicas
                .iter()
                .any(|id| *id != self.services.settings.broker_id && metadata.relies_on(*id));
        let high_watermark = state.running().ok()?.replica.high_watermark();
        has_copy.then_some(high_watermark)
    }

    /// Steps down if a follower's fetch shows that this leader lacks committed records. An
    /// [`unsure`](crate::recovery::unsure) replica can become the leader instead.
    pub(crate) fn step_down_if_behind(self: &Arc<Self>, state: &mut PartitionState, fetch: &FollowerFetch) {
        self.compare_if_unsure(state, fetch);
        let Ok(Running { replica: Replica::Leader(leader), is_older_copy, .. }) = state.running() else {
            return;
        };
        if *is_older_copy || !leader.lacks_committed(fetch) {
            return;
        }
        *is_older_copy = true;
        tracing::error!(
            event = "partition.older_copy", partition = %self.name(), follower = %fetch.broker_id,
            epoch_start = %leader.epoch_start(), high_watermark = %fetch.high_watermark,
            "a follower has committed records that this leader lacks: the leader steps down",
        );
        self.services.isr_proposals.add(self);
        self.wake_readers();
    }

    /// Empties a log that may have missed a tombstone. Returns `None` if the response can be
    /// applied instead. Blocks.
    pub(crate) fn rebuild_if_overtaken(
        self: &Arc<Self>,
        state: &mut PartitionState,
        position: &FetchPosition,
        response: &LeaderResponse,
        records: &Bytes,
    ) -> Result<Option<FetchOutcome>, PartitionError> {
        let LeaderResponse::Records { high_watermark, log_start } = *response else { return Ok(None) };
        let is_relied_on = state.desired.metadata.relies_on(self.services.settings.broker_id);
        let Running { log, replica: Replica::Follower(follower), may_be_restored, rebuild_check, .. } =
            state.running()?
        else {
            return Ok(None);
        };
        if !*may_be_restored || !follower.is_current(position, &LogView(log)) {
            return Ok(None);
        }
        let end = log.log_end();
        *may_be_restored = log_start < end && end < high_watermark;
        if !*may_be_restored || !Batch::has_gaps(end, records) {
            return Ok(None);
        }
        if is_relied_on || !self.check_before_rebuild(rebuild_check, position, log_start) {
            return Ok(Some(FetchOutcome::NoProgress));
        }
        // Earlier fetches cannot add this replica to the ISR: they end below the high watermark.
        tracing::info!(
            event = "partition.renewed", partition = %self.name(), log_end = %end,
            "the leader has compacted records that this replica lacks; fetching all records again",
        );
        let emptied = log.reset_keeping_producers(log_start);
        follower.on_truncate(&LogView(log));
        self.finish_change(state, emptied)?;
        Ok(Some(FetchOutcome::Truncated))
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, Offset};
    use settings::Configs;

    use crate::testing::{ME, partition};

    #[test]
    fn only_a_second_copy_protects_a_log_that_is_not_closed() {
        let both = [ME, BrokerId(2)];
        let end = |topic: &Configs, isr: &[BrokerId]| {
            partition(&SimDisk::new(), topic, &[], &both, isr).protected_end()
        };
        let unclean = Configs::from([("unclean.leader.election.enable".into(), "true".into())]);
        assert_eq!(end(&Configs::new(), &both), Some(Offset(0)));
        assert_eq!(end(&Configs::new(), &[ME]), None);
        assert_eq!(end(&unclean, &both), None);
    }
}

//! Detects a replica whose files are older than they should be: a restored volume, or a copy that
//! was made file by file. Such a replica lacks committed records, so it must not lead while another
//! replica has them. It asks the controllers to remove it from the ISR, even as the last member,
//! and catches up as a follower.
//!
//! Most copies are detected when the broker registers, see
//! [`directory_stamps`](cluster_link::directory_stamps). Here the log itself reveals the copy in
//! one of two ways:
//! - The log ends below its own high watermark, as stored on disk.
//! - A follower knows a high watermark above all records that this leader had when it was elected.
//!
//! A partition with a single replica has no better copy and stays available.

use std::sync::Arc;

use commit_log::Log;
use common::Offset;
use metadata_core::command::DIRECTORY_STAMPS_LEVEL;
use replica::{FollowerFetch, Replica, ReplicaSettings};

use crate::partition::{
    Partition,
    state::{DesiredState, PartitionState, Running},
};

impl Partition {
    /// Whether a log that was just opened ends below its `stored` high watermark although the
    /// controllers rely on it.
    pub(in crate::partition) fn is_older_copy(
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
            && metadata.relies_on(self.services.settings.broker_id)
            && self.can_withdraw();
        if is_older {
            tracing::error!(
                event = "partition.older_copy", partition = %self.name(),
                log_end = %log.log_end(), high_watermark = %stored,
                "the log ends below its own high watermark: this replica leaves the ISR and catches up",
            );
        }
        is_older
    }

    /// Steps down if a follower's fetch shows that this leader lacks committed records.
    pub(in crate::partition) fn step_down_if_behind(
        self: &Arc<Self>,
        state: &mut PartitionState,
        fetch: &FollowerFetch,
    ) {
        let Ok(Running { replica: Replica::Leader(leader), is_older_copy, .. }) = state.running() else {
            return;
        };
        if *is_older_copy || !leader.lacks_committed(fetch) || !self.can_withdraw() {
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

    /// Whether the cluster's feature level lets this replica withdraw from the ISR. At an older
    /// level, the controllers reject the request.
    pub(in crate::partition) fn can_withdraw(&self) -> bool {
        self.services.config().feature_level() >= DIRECTORY_STAMPS_LEVEL
    }
}

//! The state of retention and compaction on this broker.

use std::sync::Arc;

use runtime::{TaskKind, Tasks, blocking, budget::PoolCollector};

use super::{compaction_pauses::CompactionPauses, segment_limit::SegmentPool};
use crate::{
    holds::CleanupHolds,
    partition::{PartitionQueue, PartitionTable},
    tier::Tiers,
};

/// Runs retention and compaction for all replicas of a broker.
#[derive(Debug, Default)]
pub struct Cleaner {
    pub(crate) tiers: Arc<Tiers>,
    pauses: CompactionPauses,
    /// Leaders whose first segment must be read to know its age.
    pub(super) age_checks: PartitionQueue,
    pub(crate) segments: SegmentPool,
}

impl Cleaner {
    /// Starts the tasks. The periodic retention checks are a part of the maintenance task.
    pub(crate) fn start(self: &Arc<Self>, tasks: &Tasks, partitions: &PartitionTable) {
        self.start_compaction(tasks, partitions);
        self.start_age_checks(tasks);
        let cleaner = Arc::clone(self);
        let services = Arc::clone(partitions.services());
        tasks.spawn(TaskKind::Replication, "partition.deletion", move |stop| async move {
            while let Some(waiting) = stop.or(services.deletions.take()).await {
                for partition in waiting {
                    if stop.is_requested() {
                        return;
                    }
                    let cleaner = Arc::clone(&cleaner);
                    blocking::run(move || cleaner.run_retention_passes(&partition)).await;
                }
            }
        });
    }

    /// Returns the records that must not be removed yet, neither here nor in object storage.
    pub fn holds(&self) -> &CleanupHolds {
        &self.tiers.holds
    }

    pub fn compaction_pauses(&self) -> &CompactionPauses {
        &self.pauses
    }

    /// Adds the pool of segments to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        self.segments.report(pools);
    }
}

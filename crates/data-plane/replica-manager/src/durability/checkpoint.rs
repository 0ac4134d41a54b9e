//! Moves the recovery point of a log, while appends and syncs continue.
//!
//! A checkpoint is due after a few MiB of durable records or a full segment. A partition runs one
//! at a time. If checkpoints fall behind, only the next recovery takes longer. Shutdown needs no
//! checkpoint, because closing a log moves its recovery point to the end.

use std::sync::Arc;

use commit_log::{CacheRelease, CheckpointJob};
use replica::Replica;
use settings::broker_config;

use crate::partition::{Partition, options::SEGMENTS_PER_PASS, state::PartitionState};

/// A checkpoint that was planned under the lock of the partition, and runs without it.
pub(crate) struct Checkpoint<'a> {
    partition: &'a Arc<Partition>,
    job: CheckpointJob,
    release: Option<CacheRelease>,
}

impl<'a> Checkpoint<'a> {
    pub(crate) fn queue_if_due(partition: &Arc<Partition>, state: &mut PartitionState) {
        if !state.checkpoint_queued && state.running().is_ok_and(|running| running.log.checkpoint_due()) {
            state.checkpoint_queued = true;
            partition.disk().checkpoints.push(Arc::clone(partition));
        }
    }

    /// Runs a checkpoint if one is due. Returns whether another one is due immediately. Blocks.
    pub(crate) fn run_next(partition: &Arc<Partition>) -> bool {
        Checkpoint::plan(partition).is_some_and(Checkpoint::run)
    }

    fn plan(partition: &'a Arc<Partition>) -> Option<Self> {
        let mut state = partition.lock_with_log();
        state.checkpoint_queued = false;
        let planned = state.running().ok()?.log.start_checkpoint();
        let job = planned.inspect_err(|error| partition.storage_failed(&mut state, error)).ok()??;
        state.checkpoint_queued = true;
        let release = Self::take_cache_limit(partition, &mut state)
            .and_then(|kept_bytes| Some(state.running().ok()?.log.plan_cache_release(&job, kept_bytes)));
        Some(Self { partition, job, release })
    }

    fn run(self) -> bool {
        let done = self.job.run();
        if let Some(release) = self.release {
            release.run();
        }
        let mut state = self.partition.lock_with_log();
        state.checkpoint_queued = false;
        let Ok(running) = state.running() else { return false };
        let completed = running.log.complete_checkpoint(done);
        // Segments below the start of the log are kept until recovery no longer needs them.
        match completed.and_then(|()| running.log.queue_obsolete_segments(SEGMENTS_PER_PASS)) {
            Ok(deleted) => {
                state.checkpoint_queued = running.log.checkpoint_due();
                self.partition.queue_write(&mut state, deleted > 0);
                state.checkpoint_queued
            }
            Err(error) => {
                self.partition.storage_failed(&mut state, &error);
                false
            }
        }
    }

    /// Returns how many bytes the log should leave in the page cache, or `None` if it has readers.
    /// Compaction reads all replicas, and a new coordinator reads its whole log.
    pub(crate) fn take_cache_limit(partition: &Partition, state: &mut PartitionState) -> Option<u64> {
        let is_read_by_broker =
            state.desired.config.cleanup_policy.compact || partition.name().topic.is_internal();
        let running = state.running().ok()?;
        let has_consumers = std::mem::take(&mut running.has_served_consumers)
            || matches!(running.replica, Replica::Leader(_));
        (!has_consumers && !is_read_by_broker)
            .then(|| partition.services.config.get(broker_config::FOLLOWER_PAGE_CACHE_BYTES) as u64)
    }
}

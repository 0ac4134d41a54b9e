//! Deletes records that exceed the topic's retention limits, and expired producer state.

use std::sync::Arc;

use commit_log::{LogError, LogStartJob, RetentionOptions};
use common::Offset;
use replica::{Deletion, DeletionFacts, Expiry, KeptBecause, Replica, deletion_limit};
use settings::broker_config;

use super::cleaner::Cleaner;
use crate::{
    durability::{flush::Flush, log_start::LogStartChange},
    partition::{
        Partition,
        options::{retention, total_retention},
        state::{DesiredState, LogView, PartitionState, Running},
    },
};

/// The maximum number of retention passes for one partition in one round.
const PASSES_MAX: usize = 32;

type PlannedDeletion = Result<Option<LogStartJob>, LogError>;

impl Cleaner {
    /// Deletes records that exceed the retention limits. After a limited number of passes, the rest
    /// waits for the next round. Blocks.
    pub(crate) fn run_retention_passes(&self, partition: &Arc<Partition>) {
        let _ = (0..PASSES_MAX).all(|_| self.apply_retention(partition));
    }

    /// Deletes some records below the [`deletion_limit`]. Returns whether there may be more.
    /// Blocks.
    pub(crate) fn apply_retention(&self, partition: &Arc<Partition>) -> bool {
        let services = &partition.services;
        let expiration = i64::from(services.config.get(broker_config::PRODUCER_ID_EXPIRATION_MS));
        partition.load_write_times();
        if unsynced_start(partition).is_some_and(|start| Flush::sync_until(partition, start).is_err()) {
            return false;
        }
        let mut state = partition.lock();
        let Ok(Running { log, replica, .. }) = state.running() else { return false };
        if log.fence().is_some() {
            return false;
        }
        log.expire_producers(services.monotonic_ms(), expiration);
        let mut is_following = false;
        let job = match replica.as_follower() {
            None => self.plan_on_leader(partition, &mut state),
            Some(follower) => match follower.pending_start(&LogView(log)) {
                None => Ok(None),
                Some(leader_start) => {
                    is_following = follower.begin_deletion(&LogView(log));
                    if !is_following {
                        return false;
                    }
                    self.plan_start(partition, &mut state, Deletion::Follow { leader_start })
                }
            },
        };
        drop(state);
        // A checkpoint can delete the segments first, so their number does not show the progress.
        let moves_start = matches!(job, Ok(Some(_)));
        let segments = LogStartChange { partition, job }.run().unwrap_or(0);
        if is_following
            && let Ok(Running { replica: Replica::Follower(follower), .. }) =
                partition.lock_with_log().running()
        {
            follower.end_deletion();
            partition.wake_readers();
        }
        if segments > 0 {
            let partition = partition.name();
            tracing::info!(event = "partition.retained", %partition, segments, "deleted old segments");
        }
        moves_start || segments > 0
    }

    /// Whether a follower may continue at the start of its leader's log. If not, ask again later.
    pub(crate) fn permits_skip(&self, partition: &Arc<Partition>, leader_start: Offset) -> bool {
        let mut state = partition.lock();
        state.running().is_ok_and(|running| leader_start < running.log.log_end())
            || self.confirmed_limit(partition, &state, Deletion::Skip { leader_start }) >= leader_start
    }

    fn plan_on_leader(&self, partition: &Arc<Partition>, state: &mut PartitionState) -> PlannedDeletion {
        if let Some(job) = self.plan_start(partition, state, Deletion::BelowTierStart)? {
            return Ok(Some(job));
        }
        let now_ms = partition.services.now().wall.confirmed_ms();
        let limits = local_limits(partition, &state.desired);
        let Some(facts) = self.retention_facts(partition, state, now_ms) else { return Ok(None) };
        let (limit, reason) = self.holds().release(partition.name(), &state.desired, facts);
        if reason == KeptBecause::StartUnknown {
            partition.services.tier.requests.add(partition);
        }
        let (Some(limits), Ok(Running { log, .. })) = (limits, state.running()) else { return Ok(None) };
        if now_ms.and_then(|now_ms| log.plan_age_check(&limits, now_ms)).is_some() {
            self.age_checks.add(partition);
        }
        if let KeptBecause::CopiesUnconfirmed { end } = reason {
            // Only whole segments are worth a request to the store.
            let end = log.expired_end(&limits, now_ms, end);
            if end > limit.max(log.log_start()) {
                self.tiers.guard.request(partition, end);
            }
        }
        if limit < log.log_start() || limit == Offset(0) {
            return Ok(None);
        }
        log.plan_retention(&limits, now_ms, limit.min(log.durable().offset()))
    }

    /// Plans to move the start of the log to the limit of `deletion`, also within a segment.
    fn plan_start(
        &self,
        partition: &Arc<Partition>,
        state: &mut PartitionState,
        deletion: Deletion,
    ) -> PlannedDeletion {
        let limit = self.confirmed_limit(partition, state, deletion);
        state
            .running()
            .map_or(Ok(None), |Running { log, .. }| log.plan_log_start(limit.min(log.durable().offset())))
    }

    /// Returns the limit of `deletion`, and requests the confirmation that would raise it.
    fn confirmed_limit(
        &self,
        partition: &Arc<Partition>,
        state: &PartitionState,
        deletion: Deletion,
    ) -> Offset {
        let Some(facts) = self.facts(partition, state, deletion) else { return Offset(0) };
        let (limit, reason) = deletion_limit(&facts);
        if let KeptBecause::CopiesUnconfirmed { end } = reason {
            self.tiers.guard.request(partition, end);
        }
        limit
    }

    /// Collects the facts for the retention of a leader.
    pub(super) fn retention_facts(
        &self,
        partition: &Partition,
        state: &mut PartitionState,
        now_ms: Option<i64>,
    ) -> Option<DeletionFacts> {
        let limits = local_limits(partition, &state.desired);
        let Running { log, replica, .. } = state.running().ok()?;
        let end = limits.map_or(Offset(0), |it| log.expired_end(&it, now_ms, replica.high_watermark()));
        let expiry = Expiry { end, is_clock_confirmed: now_ms.is_some() };
        self.facts(partition, state, Deletion::Retention(expiry))
    }

    fn facts(
        &self,
        partition: &Partition,
        state: &PartitionState,
        deletion: Deletion,
    ) -> Option<DeletionFacts> {
        let confirmed_copies = self.tiers.guard.confirmed_end(partition);
        Some(DeletionFacts { confirmed_copies, ..state.deletion_facts(partition, deletion)? })
    }
}

/// Returns the highest start that retention may give the log, if that offset is not durable yet.
fn unsynced_start(partition: &Partition) -> Option<Offset> {
    let now_ms = partition.services.now().wall.confirmed_ms();
    let mut state = partition.peek();
    let limits = local_limits(partition, &state.desired);
    let tier = state.desired.tier();
    let Running { log, replica, .. } = state.running().ok().filter(|it| it.log.fence().is_none())?;
    let start = match replica.as_follower() {
        Some(follower) => follower.pending_start(&LogView(log)),
        None => limits
            .map(|it| log.expired_end(&it, now_ms, replica.high_watermark()))
            .max(Some(tier.log_start(log.log_start()))),
    };
    start.filter(|start| *start > log.durable().offset())
}

/// Returns the retention limits of the local log. Without copies in object storage, it holds all
/// records of the partition.
pub(super) fn local_limits(partition: &Partition, desired: &DesiredState) -> Option<RetentionOptions> {
    let tier = desired.tier().with_storage(partition.services.tier.reader().is_some());
    if tier.is_used() { retention(&desired.config) } else { total_retention(&desired.config) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use commit_log::disk::sim::SimDisk;
    use record_batch::BatchBuilder;
    use replica::Acks;
    use tokio::time::Instant;

    use super::*;
    use crate::testing::{SyncNow as _, leader};

    fn produce(partition: &Arc<Partition>) {
        let batch = BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0)).unwrap().into();
        partition.produce(batch, Acks::All).unwrap();
        while partition.flush() {}
    }

    #[test]
    fn retention_waits_for_a_session() {
        let partition = leader(&SimDisk::new(), &[("segment.bytes", "1024"), ("retention.bytes", "2000")]);
        (0..40).for_each(|_| produce(&partition));
        let start_after_retention = |session_ends| {
            partition.services.session.set_end(session_ends);
            Cleaner::default().run_retention_passes(&partition);
            partition.lock().running().unwrap().log.log_start()
        };
        assert_eq!(start_after_retention(None), Offset(0));
        assert!(start_after_retention(Some(Instant::now() + Duration::from_secs(3_600))) > Offset(0));
    }

    #[test]
    fn producers_continue_while_records_are_deleted() {
        let disk = SimDisk::new();
        let partition = leader(&disk, &[("segment.bytes", "1024")]);
        (0..40).for_each(|_| produce(&partition));
        let other = Arc::clone(&partition);
        disk.interrupt_after(2, move || produce(&other));
        assert_eq!(partition.delete_records(None), Ok((Offset(40), Offset(40))));
        assert!(!disk.cancel_interruption());
        let mut state = partition.lock();
        let log = &state.running().unwrap().log;
        assert_eq!((log.log_start(), log.log_end()), (Offset(40), Offset(41)));
        assert!(log.segment_count() <= 2, "{} segments are left", log.segment_count());
    }
}

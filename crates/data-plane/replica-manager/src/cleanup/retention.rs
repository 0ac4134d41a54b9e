//! Deletes records that exceed the topic's retention limits, and expired producer state.

use std::sync::Arc;

use commit_log::{LogError, LogStartJob};
use replica::Replica;
use settings::broker_config;

use crate::{
    partition::{
        Partition, PartitionError,
        options::{SEGMENTS_PER_PASS, total_retention},
        state::Running,
    },
    tier::range::TierRange,
};

/// The maximum number of passes. Each one deletes a few segments, and appends run between them.
const PASSES_MAX: usize = 8;

impl Partition {
    /// Deletes some records that exceed the topic's retention limits. Returns whether there may be
    /// more. Nothing is deleted by age while the wall clock is unconfirmed. Blocks.
    ///
    /// A leader deletes nothing while it may have missed a longer retention.
    /// A follower deletes only what its leader has deleted.
    pub(crate) fn apply_retention(self: &Arc<Self>) -> bool {
        let now = self.services.now();
        let expiration = i64::from(self.services.config.get(broker_config::PRODUCER_ID_EXPIRATION_MS));
        let mut state = self.lock();
        let is_start_unknown = self.awaits_tier_search(&mut state);
        let tier = TierRange::of(&state.desired).with_storage(self.services.tier_reader().is_some());
        // Without copies in object storage, the local log holds all records of the partition.
        let total = if tier.is_used() { None } else { total_retention(&state.desired.config) };
        let Ok(Running {
            log, replica, retention, deletion_guard, leader_log_start, stored_log_start, ..
        }) = state.running()
        else {
            return false;
        };
        if log.fence().is_some() || is_start_unknown || stored_log_start.is_some() {
            return false;
        }
        log.expire_producers(now.monotonic_ms, expiration);
        let job = match &*replica {
            Replica::Leader(_) if !self.services.has_current_settings() => Ok(None),
            Replica::Leader(leader) => {
                let range = log.log_start()..log.log_end();
                let end = tier.deletable_end(&range, leader.high_watermark(), |offset| log.epoch_at(offset));
                let start = tier.log_start(range.start).min(end);
                let expired = total.map(|total| log.expired_end(&total, now.wall.confirmed_ms(), end));
                let holds = self.services.cleanup_holds();
                let end = match expired.transpose() {
                    // Clients can still read the records from object storage.
                    Ok(_) if tier.is_used() => end,
                    Ok(expired) => holds.limit_retention(self.name(), expired.unwrap_or_default()),
                    Err(error) => {
                        drop(state);
                        return self.advance_log_start(Err(error)).is_ok();
                    }
                };
                match total.as_ref().or(retention.as_ref()) {
                    // Records that are deleted in object storage are deleted here, too. This
                    // also applies to topics without retention, such as read-only ones.
                    _ if start > range.start => log.plan_log_start(start),
                    Some(retention) => {
                        let now_ms = now.wall.confirmed_ms();
                        let check = now_ms.map(|now_ms| log.plan_age_check(retention, now_ms));
                        if let Some(Ok(Some(_))) = check {
                            self.services.age_checks.add(self);
                        }
                        let end = match tier.copied().map(|_| log.expired_end(retention, now_ms, end)) {
                            Some(Ok(expired)) if expired > range.start => {
                                Ok(deletion_guard.limit(self, tier, expired).max(range.start))
                            }
                            Some(other) => other,
                            None => Ok(end),
                        };
                        end.and_then(|end| log.plan_retention(retention, now_ms, end))
                    }
                    None => Ok(None),
                }
            }
            Replica::Follower(follower) => {
                let own = log.log_start();
                leader_log_start.take_if(|(epoch, start)| *epoch != follower.leader_epoch() || *start <= own);
                let start = leader_log_start.map(|(_, start)| deletion_guard.limit(self, tier, start));
                let start = start.map(|it| it.min(follower.high_watermark())).filter(|it| *it > own);
                *stored_log_start = start.map(|_| own);
                start.map_or(Ok(None), |start| log.plan_log_start(start))
            }
        };
        let is_follower_deletion = stored_log_start.is_some();
        drop(state);
        self.finish_retention(job, is_follower_deletion)
    }

    /// Runs the job of a retention pass. Returns whether it has deleted segments. Blocks.
    fn finish_retention(
        self: &Arc<Self>,
        job: Result<Option<LogStartJob>, LogError>,
        is_follower_deletion: bool,
    ) -> bool {
        let segments = self.advance_log_start(job).unwrap_or(0);
        if is_follower_deletion && let Ok(running) = self.lock().running() {
            running.stored_log_start = None;
            self.wake_readers();
        }
        if segments > 0 {
            tracing::info!(event = "partition.retained", partition = %self.name(), segments, "deleted old segments");
        }
        segments > 0
    }

    /// Whether the log begins with records that were deleted in object storage. Clients cannot read
    /// them, so they must be removed soon, or a search by timestamp would keep finding them. On a
    /// follower, these are the records that its leader has deleted.
    pub(crate) fn has_deleted_records(&self) -> bool {
        let mut state = self.lock();
        let tier = TierRange::of(&state.desired);
        match state.running() {
            Ok(Running { log, replica: Replica::Leader(_), .. }) => {
                tier.log_start(log.log_start()) > log.log_start()
            }
            Ok(follower) => follower.leader_log_start.is_some(),
            Err(_) => false,
        }
    }

    /// Runs `job`, which moves the start of the log, and then deletes some of the segments below
    /// it. Returns the number of deleted segments. Blocks.
    pub(crate) fn advance_log_start(
        self: &Arc<Self>,
        job: Result<Option<LogStartJob>, LogError>,
    ) -> Result<usize, PartitionError> {
        let mut moved = match job {
            Ok(Some(job)) => job.run().map(|_| true),
            job => job.map(|_| false),
        };
        if matches!(moved, Ok(true))
            && let Ok(Running { log, .. }) = self.lock().running()
            && log.log_start() == log.log_end()
        {
            moved = log.retire_last_segment().map(|()| true);
        }
        if moved.is_ok() {
            // Segments that recovery would read are not deleted.
            while self.checkpoint() {}
        }
        let mut deleted = 0;
        for _ in 0..PASSES_MAX {
            let mut state = self.lock();
            let Running { log, .. } = state.running()?;
            match moved.and_then(|moved| Ok((moved, log.delete_obsolete_segments(SEGMENTS_PER_PASS)?))) {
                Ok((moved, segments)) => {
                    if moved {
                        self.handle_log_change(&mut state);
                        self.wake_readers();
                    }
                    deleted += segments;
                    if segments < SEGMENTS_PER_PASS {
                        break;
                    }
                }
                Err(error) => {
                    self.storage_failed(&mut state, &error);
                    return Err(error.into());
                }
            }
            moved = Ok(false);
        }
        Ok(deleted)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use commit_log::disk::sim::SimDisk;
    use common::Offset;
    use record_batch::BatchBuilder;
    use replica::Acks;
    use tokio::time::Instant;

    use super::*;
    use crate::testing::leader;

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
            partition.services.set_session(session_ends);
            partition.run_retention_passes();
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

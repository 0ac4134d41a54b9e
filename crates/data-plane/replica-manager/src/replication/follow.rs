//! Follower fetching: which records to request from the leader, and how to apply the response.

use std::sync::Arc;

use bytes::Bytes;
use commit_log::ProducerSnapshot;
use common::Offset;
use record_batch::Batch;
use replica::{FetchPosition, LeaderResponse, LogAction, Replica};
use settings::broker_config;

use crate::{
    disk_space::admission::admit_replicated,
    partition::{
        Partition, PartitionError,
        state::{LogView, Running},
    },
    recovery::steps,
};

/// The replica's next request to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NextFetch {
    /// Fetch from this position.
    Fetch {
        position: FetchPosition,
        /// Whether the topic throttles replication to this broker. Replicas in the ISR are not
        /// throttled.
        throttled: bool,
        /// Whether only the reserve is left on the disk.
        is_full: bool,
    },
    /// Wait until all records are durable, see [`Partition::watch`].
    AwaitFlush,
    /// Nothing to fetch, because the replica is the leader, the partition has no leader, the disk
    /// has failed, or the log is about to be emptied.
    Idle,
}

/// The outcome of a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FetchOutcome {
    /// The records were appended. The leader's next records belong at this position.
    Appended(FetchPosition),
    /// The log was truncated or emptied. Fetch again from its new end.
    Truncated,
    /// The response was not usable. Fetch again after a pause.
    NoProgress,
    /// The disk has no space for the records. The offsets of the response were applied, so that the
    /// replica still deletes what its leader has deleted.
    NoSpace,
    /// The leader lacks committed records, see [`LogAction::CommittedLost`]. The log was not
    /// truncated.
    CommittedLost {
        /// The offset at which the leader's log ends.
        to: Offset,
    },
}

impl Partition {
    /// Returns the next request to the leader.
    pub(crate) fn next_fetch(&self) -> NextFetch {
        self.report_position(None)
    }

    /// Returns the durable position of a replica that has received records up to `received`.
    /// Returns [`NextFetch::Idle`] if the leader or the log has changed in another way.
    pub(super) fn report_position(&self, received: Option<&FetchPosition>) -> NextFetch {
        let me = self.services.settings.broker_id;
        let mut state = self.lock();
        let in_isr = state.desired.metadata.partition.isr.contains(&me);
        let is_listed = state.desired.config.follower_throttled_replicas.contains(self.name().partition, me);
        let is_moving_here = !in_isr && state.desired.metadata.partition.reassignment.is_some();
        let throttled =
            is_listed || (is_moving_here && self.services.config.get(broker_config::AUTO_BALANCE_ENABLE));
        // A replica that is about to be recreated must not rejoin the ISR.
        let is_leaving = state.data_dir_failure.is_some() && !in_isr;
        let Ok(Running { log, replica: Replica::Follower(follower), completeness, .. }) = state.running()
        else {
            return NextFetch::Idle;
        };
        if is_leaving || !completeness.may_follow() {
            return NextFetch::Idle;
        }
        let next = match received {
            None => follower.next_fetch(&LogView(log)),
            Some(received) if follower.is_current(received, &LogView(log)) => {
                follower.confirmation(&LogView(log))
            }
            Some(_) => return NextFetch::Idle,
        };
        match next {
            Some(position) => {
                let is_full = self.services.disks.is_full(log.dir());
                state.fetched_in = Some(position.leader_epoch);
                NextFetch::Fetch { position, throttled, is_full }
            }
            None if follower.leader().is_some() && log.fence().is_none() => NextFetch::AwaitFlush,
            None => NextFetch::Idle,
        }
    }

    /// Returns the position of a follower that can be elected but cannot fetch, for example because
    /// its disk is full. An unsure leader may be waiting for it.
    pub(super) fn witness_position(&self) -> Option<FetchPosition> {
        let mut state = self.peek();
        let counts = state.data_dir_failure.is_none()
            && state.desired.metadata.relies_on(self.services.settings.broker_id);
        let Running { log, replica, completeness, .. } = state.running().ok()?;
        let position = replica.as_follower()?.position(&LogView(log));
        position.filter(|_| counts && completeness.is_settled() && log.fence().is_some())
    }

    /// Applies the response to a fetch from `position`. Blocks if the log has to be truncated.
    /// With [`LeaderResponse::OutOfRange`], `records` is the leader's producer snapshot, and the
    /// caller first asks `Cleaner::permits_skip`.
    pub(crate) fn apply_fetch(
        self: &Arc<Self>,
        position: &FetchPosition,
        response: &LeaderResponse,
        records: &Bytes,
    ) -> Result<FetchOutcome, PartitionError> {
        let producers = leader_producers(response, records)?;
        let mut state = self.lock();
        let has_space = admit_replicated(self, &mut state, response, records);
        let Running { log, replica: Replica::Follower(follower), completeness, .. } = state.running()? else {
            return Ok(FetchOutcome::NoProgress);
        };
        if !completeness.may_follow() {
            return Ok(FetchOutcome::NoProgress);
        }
        let outcome = match follower.on_response(position, response, &LogView(log)) {
            LogAction::Append => {
                let LeaderResponse::Records { high_watermark, log_start } = *response else {
                    return Ok(FetchOutcome::NoProgress);
                };
                let are_compacted = || Batch::has_gaps(position.fetch_offset, records);
                if !completeness.may_append(
                    position.leader_epoch,
                    log_start..high_watermark,
                    &LogView(log),
                    !records.is_empty(),
                    are_compacted,
                ) {
                    if completeness.has_always_lagged() {
                        // This spares the partition a new leader epoch.
                        state.fetched_in = None;
                        steps::run_next(self, state);
                        state = self.lock();
                    }
                    self.refresh_role(&mut state);
                    return Ok(FetchOutcome::Truncated);
                }
                if has_space && log.begins_within(records).is_some() {
                    return self
                        .check_out(state, |Running { log, replica, .. }| {
                            let Replica::Follower(follower) = replica else {
                                return Ok(FetchOutcome::NoProgress);
                            };
                            log.append_replicated(records)
                                .map_err(|error| PartitionError::not_copied(self.name(), error))?;
                            follower.on_append(high_watermark, log_start, &LogView(log));
                            Ok(follower
                                .position(&LogView(log))
                                .map_or(FetchOutcome::NoProgress, FetchOutcome::Appended))
                        })?
                        .inspect(|_| self.services.deletions.add(self));
                }
                if has_space && !records.is_empty() {
                    log.append_replicated(records)
                        .map_err(|error| PartitionError::not_copied(self.name(), error))?;
                }
                let pending_start = follower.pending_start(&LogView(log));
                let progress = follower.on_append(high_watermark, log_start, &LogView(log));
                if let Some(high_watermark) = progress.high_watermark {
                    log.note_replicated(high_watermark);
                    // Consumers can wait for records on a follower (KIP-392).
                    self.wake_consumers();
                }
                if progress.log_start > pending_start {
                    // A deletion needs several syncs, for which the next records must not wait.
                    self.services.deletions.add(self);
                }
                if !has_space {
                    return Ok(FetchOutcome::NoSpace);
                }
                let outcome =
                    follower.position(&LogView(log)).map_or(FetchOutcome::NoProgress, FetchOutcome::Appended);
                if records.is_empty() {
                    return Ok(outcome);
                }
                outcome
            }
            LogAction::Truncate { to } => {
                self.check_out(state, |running| running.log.truncate(to))??;
                return Ok(FetchOutcome::Truncated);
            }
            LogAction::Reset { to } => {
                self.check_out(state, |running| running.log.reset_with_producers(to, &producers))??;
                return Ok(FetchOutcome::Truncated);
            }
            LogAction::CommittedLost { to } => FetchOutcome::CommittedLost { to },
            LogAction::Ignore => FetchOutcome::NoProgress,
        };
        follower.on_truncate(&LogView(log));
        // In a restored topic, only new records show that this replica has caught up.
        let has_new_evidence = !completeness.may_lead() || log.inconsistency().is_some();
        // The follower has nothing to confirm before the disk has the records.
        self.queue_disk_work(&mut state);
        if has_new_evidence {
            self.refresh_role(&mut state);
        }
        Ok(outcome)
    }
}

fn leader_producers(response: &LeaderResponse, bytes: &[u8]) -> Result<ProducerSnapshot, PartitionError> {
    let LeaderResponse::OutOfRange { .. } = response else { return Ok(ProducerSnapshot::default()) };
    ProducerSnapshot::decode(bytes)
        .ok_or_else(|| PartitionError::Storage("the leader's producer snapshot is damaged".to_owned()))
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::BrokerId;
    use futures_util::FutureExt as _;
    use record_batch::BatchBuilder;
    use tokio::sync::Notify;

    use super::*;
    use crate::{
        Cleaner,
        partition::PartitionEvent,
        testing::{ME, SyncNow as _, partition},
    };

    #[test]
    fn follower_wakes_consumers_when_its_high_watermark_advances() {
        let replicas = [BrokerId(2), ME];
        let follower = partition(&SimDisk::new(), &Default::default(), &[], &replicas, &replicas);
        let news = Arc::new(Notify::new());
        let _watch = follower.watch(PartitionEvent::Committed, &news);
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(1), log_start: Offset(0) };
        assert!(matches!(follower.apply_fetch(&position, &response, &batch), Ok(FetchOutcome::Appended(_))));
        assert!(news.notified().now_or_never().is_some());
    }

    #[test]
    fn a_deletion_is_left_to_another_task_and_reported_once_it_is_stored() {
        let disk = SimDisk::new();
        let replicas = [BrokerId(2), ME];
        let follower = partition(&disk, &Default::default(), &[], &replicas, &replicas);
        let reporting = Arc::clone(&follower);
        let log_start = move || match reporting.next_fetch() {
            NextFetch::Fetch { position, .. } => position.log_start,
            other => panic!("{other:?}"),
        };
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        let response = LeaderResponse::Records { high_watermark: Offset(1), log_start: Offset(1) };
        follower.apply_fetch(&position, &response, &batch).unwrap();
        while follower.flush() {}
        assert_eq!(log_start(), Offset(0));
        assert!(follower.lock().has_deleted_records());
        let during_write = log_start.clone();
        disk.interrupt_after(0, move || assert_eq!(during_write(), Offset(0)));
        Cleaner::default()
            .run_retention_passes(&follower.services.deletions.take().now_or_never().unwrap()[0]);
        assert!(!disk.cancel_interruption());
        assert_eq!(log_start(), Offset(1));
        while follower.flush() {}
        Cleaner::default().apply_retention(&follower);
        assert_eq!(follower.lock().running().unwrap().log.size_bytes(), 0);
    }

    #[test]
    fn a_reopened_log_is_emptied_once_if_the_leader_has_compacted_the_next_records() {
        let disk = SimDisk::new();
        let open = || partition(&disk, &Default::default(), &[], &[BrokerId(2), ME], &[BrokerId(2)]);
        let end_after = |follower: &Arc<Partition>, offset| {
            let NextFetch::Fetch { position, .. } = follower.next_fetch() else {
                panic!("the replica follows")
            };
            let batch = BatchBuilder::default().record(0, None, None).build(Offset(offset)).unwrap().into();
            let response = LeaderResponse::Records { high_watermark: Offset(9), log_start: Offset(0) };
            follower.apply_fetch(&position, &response, &batch).unwrap();
            while follower.flush() {}
            follower.lock().running().unwrap().log.log_end().0
        };
        let follower = open();
        assert_eq!([0, 2].map(|offset| end_after(&follower, offset)), [1, 3]);
        follower.close().unwrap();
        let follower = open();
        assert_eq!([3, 5].map(|offset| end_after(&follower, offset)), [4, 0]);
        assert!(follower.lock().running().unwrap().log.has_old_copy());
        assert_eq!([2, 5].map(|offset| end_after(&follower, offset)), [3, 6]);
    }
}

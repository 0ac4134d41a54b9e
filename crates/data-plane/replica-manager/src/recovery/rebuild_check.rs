//! Checks that the leader can read the records that a follower is about to delete and copy again.
//! Bit rot is found only by a read, so the follower may have their last intact copy.
//!
//! The follower reads them as a consumer, which cannot affect the ISR, and discards them. Damage
//! that these reads find starts a repair on the leader.

use std::{ops::Range, sync::Arc};

use common::{BrokerId, LeaderEpoch, Offset};
use record_batch::Batch;
use replica::FetchPosition;

use crate::partition::Partition;

/// The progress of a check. It is valid for one leader epoch and one end of the follower's log.
#[derive(Debug, Clone)]
pub(crate) struct RebuildCheck {
    pub(crate) leader: BrokerId,
    pub(crate) leader_epoch: LeaderEpoch,
    /// The offsets that the leader has not returned yet.
    pub(crate) unread: Range<Offset>,
    failures: u64,
}

impl RebuildCheck {
    fn has_same_scope(&self, other: &Self) -> bool {
        self.leader_epoch == other.leader_epoch && self.unread.end == other.unread.end
    }
}

impl Partition {
    /// Whether the leader has returned its records from `log_start` to `position`. If not, starts
    /// or resumes the check, so the back-off of the follower's fetches also paces its retries.
    pub(crate) fn check_before_rebuild(
        self: &Arc<Self>,
        check: &mut Option<Box<RebuildCheck>>,
        position: &FetchPosition,
        log_start: Offset,
    ) -> bool {
        let FetchPosition { leader, leader_epoch, fetch_offset, .. } = *position;
        let new = RebuildCheck { leader, leader_epoch, unread: log_start..fetch_offset, failures: 0 };
        let mut current = check.take().filter(|it| it.has_same_scope(&new)).unwrap_or_else(|| Box::new(new));
        // The leader may have deleted records since the check began.
        current.unread.start = current.unread.start.max(log_start);
        if current.unread.is_empty() {
            return true;
        }
        *check = Some(current);
        self.services.rebuild_checks.add(self);
        false
    }

    /// Returns the check if it needs another read from the current leader.
    pub(crate) fn pending_rebuild_check(&self) -> Option<RebuildCheck> {
        let mut state = self.lock();
        let running = state.running().ok()?;
        let epoch = running.replica.leader_epoch();
        let check = running.rebuild_check.as_deref()?;
        (check.leader_epoch == epoch && !check.unread.is_empty()).then(|| check.clone())
    }

    /// Records the result of a read at the first unread offset of `requested`.
    pub(crate) fn advance_rebuild_check(
        self: &Arc<Self>,
        requested: &RebuildCheck,
        read: Result<&[u8], String>,
    ) {
        let from = requested.unread.start;
        let next = read.and_then(|records| {
            let next = Batch::all(records).flatten().last().map(|batch| batch.header().next_offset());
            // Only a later batch proves a gap. A read is also empty if damage follows the gap.
            next.filter(|next| *next > from).ok_or_else(|| "the response has no records".to_owned())
        });
        let mut state = self.lock();
        let check = state.running().ok().and_then(|running| running.rebuild_check.as_deref_mut());
        let Some(check) = check.filter(|it| it.has_same_scope(requested) && from <= it.unread.start) else {
            return;
        };
        match next {
            Ok(next) => {
                check.unread.start = check.unread.start.max(next);
                self.services.rebuild_checks.add(self);
            }
            Err(error) => {
                check.failures += 1;
                // Damage can last for days.
                if check.failures.is_power_of_two() {
                    tracing::warn!(
                        event = "partition.not_renewed", partition = %self.name(), offset = %from,
                        "this replica keeps its log and stays out of the ISR until the leader \
                         returns the records at this offset: {error}",
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use commit_log::disk::sim::SimDisk;
    use record_batch::BatchBuilder;
    use replica::LeaderResponse;
    use settings::Configs;

    use super::*;
    use crate::{
        replication::follow::NextFetch,
        testing::{ME, flush, partition},
    };

    fn batch(offset: i64) -> Bytes {
        BatchBuilder::default().record(0, None, None).build(Offset(offset)).unwrap().into()
    }

    /// Replicates the batch at `offset` from a log that begins at `start`. Returns the log end.
    fn replicate(follower: &Arc<Partition>, start: i64, offset: i64) -> i64 {
        let NextFetch::Fetch { position, .. } = follower.next_fetch() else { panic!("the replica follows") };
        let response = LeaderResponse::Records { high_watermark: Offset(9), log_start: Offset(start) };
        follower.apply_fetch(&position, &response, &batch(offset)).unwrap();
        flush(follower);
        follower.lock().running().unwrap().log.log_end().0
    }

    /// Returns a reopened follower with three records, whose leader has compacted the next ones.
    fn overtaken_follower() -> Arc<Partition> {
        let disk = SimDisk::new();
        let open = || partition(&disk, &Configs::new(), &[], &[BrokerId(2), ME], &[BrokerId(2)]);
        let follower = open();
        assert_eq!([0, 1, 2].map(|offset| replicate(&follower, 0, offset)), [1, 2, 3]);
        follower.close().unwrap();
        let follower = open();
        assert_eq!(replicate(&follower, 0, 5), 3);
        follower
    }

    #[test]
    fn a_log_is_kept_until_the_leader_has_returned_all_of_its_offsets() {
        let follower = overtaken_follower();
        let end_after = |read: Result<&[u8], String>| {
            follower.advance_rebuild_check(&follower.pending_rebuild_check().unwrap(), read);
            replicate(&follower, 0, 5)
        };
        assert_eq!(end_after(Ok(&batch(1)[..])), 3);
        assert_eq!(end_after(Err("damaged".to_owned())), 3);
        assert_eq!(end_after(Ok(&Bytes::new()[..])), 3);
        assert_eq!(end_after(Ok(&batch(2)[..])), 0);
    }

    #[test]
    fn a_check_starts_again_in_a_new_leader_epoch() {
        let follower = overtaken_follower();
        let old = follower.pending_rebuild_check().unwrap();
        follower.advance_rebuild_check(&old, Ok(&batch(2)[..]));
        let mut desired = follower.lock().desired.clone();
        desired.metadata.partition.leader_epoch.0 += 1;
        desired.metadata.partition.partition_epoch.0 += 1;
        follower.assign(desired);
        assert_eq!(replicate(&follower, 0, 5), 3);
        follower.advance_rebuild_check(&old, Ok(&batch(2)[..]));
        assert_eq!(replicate(&follower, 0, 5), 3, "a late response does not count");
    }

    #[test]
    fn a_check_skips_deleted_records() {
        let follower = overtaken_follower();
        assert_eq!(replicate(&follower, 2, 5), 3);
        assert_eq!(follower.pending_rebuild_check().unwrap().unread, Offset(2)..Offset(3));
    }
}

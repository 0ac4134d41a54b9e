//! Keeps retention and compaction from removing records that wait.
//!
//! A dead letter is copied from the log, and the queue of a delay topic reads its records there.
//! The states of groups and queues are spread over the brokers, so each broker collects their holds
//! periodically.
//!
//! A share group holds all records from its stored start offset on. That offset only increases, so
//! an old collection is safe, unless a group was created or reset since. For these groups:
//! - The leader adds a hold before they read.
//! - They skip the records that retention is already deleting, and cancel a running compaction.
//! - After a leader change, all records are held until the next collection.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use common::{CollectTree, Offset, PartitionId, TopicId, topic_name::JOBS_TOPIC};
use http_api::holds::{CleanupHold, HoldReason};
use metadata_core::State;
use runtime::lock::abort_if_poisoned;
use settings::topic_config::is_read_only;
use tokio::{sync::watch, time::Instant};

use crate::partition::PartitionName;

/// How long share groups can delay the removal of a record. Each reader can have a group, and must
/// not be able to disable the retention of a topic.
const GROUP_DELAY_MAX: Duration = Duration::from_secs(24 * 3_600);

type PartitionKey = (TopicId, PartitionId);

/// The first offset that is needed in each partition.
type HeldOffsets = BTreeMap<PartitionKey, Offset>;

/// A way to remove records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cleanup {
    Retention,
    Compaction,
}

/// The records that retention and compaction must not remove yet.
#[derive(Debug, Default)]
pub struct CleanupHolds {
    table: Mutex<HoldTable>,
    /// The partition in which compaction is replacing segments. It handles one at a time.
    swapping: watch::Sender<Option<PartitionKey>>,
}

/// Lets compaction replace segments. New readers of the partition wait until it is dropped.
#[derive(Debug)]
pub(crate) struct SwapPermit<'a>(&'a CleanupHolds);

impl Drop for SwapPermit<'_> {
    fn drop(&mut self) {
        self.0.swapping.send_replace(None);
    }
}

/// The result of the latest attempt of retention in a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExpiredRecords {
    /// The end of the records that retention deletes as soon as no group holds them.
    pub end: Offset,
    /// The end of the records that it may already be deleting.
    pub released_end: Offset,
}

#[derive(Debug, Default)]
struct HoldTable {
    /// Whether a task collects the holds.
    is_collected: bool,
    /// The metadata from before the last complete collection. Holds of later topics are unknown.
    covered: Option<State>,
    is_disk_almost_full: bool,
    of_queues: HeldOffsets,
    /// The start offsets of share groups, and those of `reads`.
    of_groups: BTreeSet<(PartitionKey, Offset)>,
    /// The reads that the last complete collection may have missed.
    reads: HeldOffsets,
    /// The reads since the current collection began.
    new_reads: HeldOffsets,
    expired: BTreeMap<PartitionKey, ExpiredRecords>,
    delays: BTreeMap<(PartitionKey, Cleanup), CleanupDelay>,
}

/// A cleanup that waits for share groups.
#[derive(Debug, Clone, Copy)]
struct CleanupDelay {
    since: Instant,
    /// The end of the records that could have been removed then.
    first_end: Offset,
    /// Holds below this offset have used up their time. Later ones still count, so an abandoned
    /// group does not affect the others.
    overdue_end: Offset,
}

fn key_of(name: &PartitionName) -> PartitionKey {
    (name.topic_id, name.partition)
}

fn hold(offsets: &mut HeldOffsets, key: PartitionKey, offset: Offset) {
    let held = offsets.entry(key).or_insert(offset);
    *held = offset.min(*held);
}

impl CleanupHolds {
    /// Announces a collection. From the first call on, only topics that a collection has covered
    /// are cleaned up.
    pub fn begin_collection(&self) {
        let mut table = self.lock();
        table.is_collected = true;
        table.new_reads.clear();
    }

    /// Replaces the holds. `covered` is the metadata from before the collection, or `None` if some
    /// holds may be missing.
    pub fn finish_collection(&self, holds: impl IntoIterator<Item = CleanupHold>, covered: Option<State>) {
        let mut table = self.lock();
        let HoldTable { of_queues, of_groups, reads, new_reads, expired, delays, .. } = &mut *table;
        if let Some(state) = &covered {
            reads.clone_from(new_reads);
            expired.retain(|(topic_id, _), _| state.topic_by_id(*topic_id).is_some());
        }
        of_queues.clear();
        *of_groups = reads.iter().map(|(key, offset)| (*key, *offset)).collect_tree();
        for CleanupHold { topic_id, partition, offset, reason } in holds {
            if reason == HoldReason::Delayed {
                hold(of_queues, (topic_id, partition), offset);
            } else {
                of_groups.insert(((topic_id, partition), offset));
            }
        }
        // A reader that pauses between two cleanups must not start a new delay.
        delays.retain(|(key, _), delay| {
            first_hold(of_groups, *key, Offset(0)).is_some() || delay.since.elapsed() < 2 * GROUP_DELAY_MAX
        });
        if covered.is_some() {
            table.covered = covered;
        }
    }

    /// Holds the records that a share group is about to read, until a collection includes the
    /// group. Before the read, [wait for compaction](Self::wait_for_swap) and skip the records that
    /// retention has [released](Self::expired).
    pub fn hold_for_read(&self, name: &PartitionName, from: Offset) {
        self.lock().hold_for_read(key_of(name), from);
    }

    /// Waits until compaction is not replacing segments of a partition.
    pub async fn wait_for_swap(&self, name: &PartitionName) {
        // The sender lives as long as `self`.
        let _ = self.swapping.subscribe().wait_for(|key| *key != Some(key_of(name))).await;
    }

    /// Returns the records of a partition that retention wants to delete.
    pub fn expired(&self, name: &PartitionName) -> ExpiredRecords {
        self.lock().expired.get(&key_of(name)).copied().unwrap_or_default()
    }

    /// Holds all records until the next collection, which includes the readers of the last leader.
    pub(crate) fn begin_leader_epoch(&self, name: &PartitionName) {
        let mut table = self.lock();
        table.expired.remove(&key_of(name));
        if table.is_collected {
            table.hold_for_read(key_of(name), Offset(0));
        }
    }

    /// Whether any cleanup waits for a share group.
    pub fn is_delayed_by_groups(&self) -> bool {
        !self.lock().delays.is_empty()
    }

    /// Sets whether a disk is almost full. Share groups then delay no cleanup.
    pub fn set_disk_almost_full(&self, is_almost_full: bool) {
        self.lock().is_disk_almost_full = is_almost_full;
    }

    /// Forgets which records have expired, so that groups skip none that new settings keep.
    pub(crate) fn forget_expired(&self, name: &PartitionName) {
        self.lock().expired.remove(&key_of(name));
    }

    /// Returns the offset below which retention may delete records, at most `expired_end`.
    pub(crate) fn limit_retention(&self, name: &PartitionName, expired_end: Offset) -> Offset {
        let mut table = self.lock();
        let end = table.limit_by_queues(name, Cleanup::Retention, expired_end);
        let released_end = table.limit_by_groups(name, Cleanup::Retention, end);
        table.expired.insert(key_of(name), ExpiredRecords { end, released_end });
        released_end
    }

    /// Returns the offset below which compaction may remove records, at most `end`.
    pub(crate) fn limit_compaction(&self, name: &PartitionName, end: Offset) -> Offset {
        let mut table = self.lock();
        let end = table.limit_by_queues(name, Cleanup::Compaction, end);
        table.limit_by_groups(name, Cleanup::Compaction, end)
    }

    /// Returns `None` if a group has begun to hold records below `end` since compaction was
    /// planned.
    pub(crate) fn permit_swap(&self, name: &PartitionName, end: Offset) -> Option<SwapPermit<'_>> {
        // In this order, either the reader sees the swap or the swap sees the hold.
        self.swapping.send_replace(Some(key_of(name)));
        let permit = SwapPermit(self);
        let table = self.lock();
        let delay = table.delays.get(&(key_of(name), Cleanup::Compaction));
        let held = first_hold(&table.of_groups, key_of(name), delay.map_or(Offset(0), |it| it.overdue_end));
        let is_exempt = name.topic.is_internal() || table.is_disk_almost_full;
        (is_exempt || held.is_none_or(|held| held >= end)).then_some(permit)
    }

    fn lock(&self) -> MutexGuard<'_, HoldTable> {
        abort_if_poisoned(self.table.lock())
    }
}

/// Returns the lowest hold of a partition that is at least `from`.
fn first_hold(holds: &BTreeSet<(PartitionKey, Offset)>, key: PartitionKey, from: Offset) -> Option<Offset> {
    holds.range((key, from)..).next().filter(|(found, _)| *found == key).map(|(_, offset)| *offset)
}

impl HoldTable {
    fn hold_for_read(&mut self, key: PartitionKey, from: Offset) {
        hold(&mut self.new_reads, key, from);
        hold(&mut self.reads, key, from);
        self.of_groups.insert((key, from));
    }

    /// Also holds all records of a topic that no collection has covered.
    fn limit_by_queues(&self, name: &PartitionName, cleanup: Cleanup, end: Offset) -> Offset {
        if self.is_collected && !name.topic.is_internal() && !self.covers(name.topic_id, cleanup) {
            return Offset(0);
        }
        self.of_queues.get(&key_of(name)).map_or(end, |unread| end.min(*unread))
    }

    fn limit_by_groups(&mut self, name: &PartitionName, cleanup: Cleanup, end: Offset) -> Offset {
        if name.topic.is_internal() {
            return end;
        }
        let key = key_of(name);
        let earlier = self.delays.remove(&(key, cleanup));
        let overdue_end = earlier.map_or(Offset(0), |delay| {
            if delay.since.elapsed() < GROUP_DELAY_MAX { delay.overdue_end } else { delay.first_end }
        });
        if first_hold(&self.of_groups, key, Offset(0)).is_none_or(|held| held >= end.max(overdue_end)) {
            return end;
        }
        let held = first_hold(&self.of_groups, key, overdue_end).filter(|held| *held < end);
        let delay = match (earlier, held) {
            (Some(delay), Some(held)) if held < delay.first_end => delay,
            (_, Some(_)) => CleanupDelay { since: Instant::now(), first_end: end, overdue_end },
            (_, None) => CleanupDelay { since: Instant::now(), first_end: overdue_end, overdue_end },
        };
        self.delays.insert((key, cleanup), delay);
        held.filter(|_| !self.is_disk_almost_full).unwrap_or(end)
    }

    /// A restore creates a delay topic before its queue, and keeps it read-only until both exist.
    /// The topics of mirrors are read-only, too, and need compaction.
    fn covers(&self, topic_id: TopicId, cleanup: Cleanup) -> bool {
        let Some(state) = &self.covered else { return false };
        let restores_queues = state.topic(JOBS_TOPIC).is_some_and(|jobs| is_read_only(&jobs.configs));
        let includes_read_only = cleanup == Cleanup::Compaction && !restores_queues;
        state.topic_by_id(topic_id).is_some_and(|topic| includes_read_only || !is_read_only(&topic.configs))
    }
}

#[cfg(test)]
mod tests {
    use common::TopicName;

    use super::*;

    fn orders() -> PartitionName {
        let topic = TopicName::new("orders").unwrap();
        PartitionName { topic, topic_id: TopicId(uuid::Uuid::nil()), partition: PartitionId(0) }
    }

    #[tokio::test(start_paused = true)]
    async fn an_abandoned_group_delays_compaction_once_and_does_not_affect_other_groups() {
        let (name, holds) = (orders(), CleanupHolds::default());
        holds.hold_for_read(&name, Offset(3));
        assert_eq!(holds.limit_compaction(&name, Offset(10)), Offset(3));
        tokio::time::advance(GROUP_DELAY_MAX).await;
        assert_eq!(holds.limit_compaction(&name, Offset(20)), Offset(20));
        holds.hold_for_read(&name, Offset(25));
        assert_eq!(holds.limit_compaction(&name, Offset(30)), Offset(25));
        assert!(holds.permit_swap(&name, Offset(25)).is_some());
        assert!(holds.permit_swap(&name, Offset(26)).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_reader_waits_until_compaction_has_replaced_the_segments() {
        let (name, holds) = (orders(), CleanupHolds::default());
        let permit = holds.permit_swap(&name, Offset(10));
        assert!(tokio::time::timeout(GROUP_DELAY_MAX, holds.wait_for_swap(&name)).await.is_err());
        drop(permit);
        holds.wait_for_swap(&name).await;
    }

    #[tokio::test(start_paused = true)]
    async fn only_delay_topics_hold_records_for_more_than_a_day() {
        let name = orders();
        let (topic_id, partition) = key_of(&name);
        let holds = CleanupHolds::default();
        let collect = |dead_letter| {
            let reasons = [(dead_letter, HoldReason::ShareGroup("g".into())), (50, HoldReason::Delayed)];
            let hold = |(offset, reason)| CleanupHold { topic_id, partition, offset: Offset(offset), reason };
            holds.finish_collection(reasons.map(hold), None);
        };
        collect(3);
        assert_eq!(holds.limit_retention(&name, Offset(10)), Offset(3));
        tokio::time::advance(GROUP_DELAY_MAX).await;
        holds.finish_collection([], None);
        collect(9);
        assert_eq!(holds.limit_retention(&name, Offset(99)), Offset(50));
        collect(10);
        assert_eq!(holds.limit_retention(&name, Offset(99)), Offset(10), "the group has caught up");
        assert_eq!(holds.expired(&name), ExpiredRecords { end: Offset(50), released_end: Offset(10) });
        holds.forget_expired(&name);
        assert_eq!(holds.expired(&name), ExpiredRecords::default());
        holds.set_disk_almost_full(true);
        assert_eq!(holds.limit_retention(&name, Offset(99)), Offset(50));
        holds.begin_collection();
        assert_eq!(
            holds.limit_retention(&name, Offset(99)),
            Offset(0),
            "no collection has covered the topic"
        );
    }
}

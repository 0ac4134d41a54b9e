//! Keeps retention and compaction from removing records that wait.
//!
//! A dead letter is copied from the log, and the queue of a delay topic reads its records there.
//! The states of groups and queues are spread over the brokers, so each broker collects their holds
//! periodically. The leader also learns of each new reader before it reads the log.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use common::{Offset, PartitionId, TopicId, topic_name::JOBS_TOPIC};
use http_api::holds::{CleanupHold, HoldReason};
use metadata_core::State;
use runtime::lock::abort_if_poisoned;
use settings::topic_config::is_read_only;
use tokio::time::Instant;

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
pub struct CleanupHolds(Mutex<HoldTable>);

#[derive(Debug, Default)]
struct HoldTable {
    /// Whether a task collects the holds.
    is_collected: bool,
    /// The metadata from before the last complete collection. Holds of later topics are unknown.
    covered: Option<State>,
    is_disk_almost_full: bool,
    of_queues: HeldOffsets,
    of_groups: HeldOffsets,
    /// The reads since the current collection began, which may miss them.
    new_reads: HeldOffsets,
    delays: BTreeMap<(PartitionKey, Cleanup), CleanupDelay>,
}

/// A cleanup that waits for share groups.
#[derive(Debug, Clone, Copy)]
struct CleanupDelay {
    since: Instant,
    /// The end of the records that could have been removed then.
    first_end: Offset,
    /// The same for the latest attempt.
    end: Offset,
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
        let HoldTable { of_queues, of_groups, new_reads, delays, .. } = &mut *table;
        of_queues.clear();
        of_groups.clone_from(new_reads);
        for CleanupHold { topic_id, partition, offset, reason } in holds {
            let offsets = if reason == HoldReason::Delayed { &mut *of_queues } else { &mut *of_groups };
            hold(offsets, (topic_id, partition), offset);
        }
        // A reader that pauses between two cleanups must not start a new delay.
        delays.retain(|(key, _), delay| {
            of_groups.contains_key(key) || delay.since.elapsed() < 2 * GROUP_DELAY_MAX
        });
        if covered.is_some() {
            table.covered = covered;
        }
    }

    /// Holds the records that a share group is about to read, until a collection includes the
    /// group. Returns the end of the records that retention is waiting to delete.
    pub fn hold_for_read(&self, name: &PartitionName, from: Offset) -> Option<Offset> {
        let key = (name.topic_id, name.partition);
        let mut table = self.lock();
        hold(&mut table.new_reads, key, from);
        hold(&mut table.of_groups, key, from);
        table.delays.get(&(key, Cleanup::Retention)).map(|delay| delay.end)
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
    pub(in crate::partition) fn forget_expired(&self, name: &PartitionName) {
        if let Some(delay) =
            self.lock().delays.get_mut(&((name.topic_id, name.partition), Cleanup::Retention))
        {
            delay.end = Offset(0);
        }
    }

    /// Returns the offset below which retention may delete records, at most `expired_end`.
    pub(in crate::partition) fn limit_retention(&self, name: &PartitionName, expired_end: Offset) -> Offset {
        self.lock().limit(name, Cleanup::Retention, expired_end)
    }

    /// Returns the offset below which compaction may remove records, at most `end`.
    pub(super) fn limit_compaction(&self, name: &PartitionName, end: Offset) -> Offset {
        self.lock().limit(name, Cleanup::Compaction, end)
    }

    fn lock(&self) -> MutexGuard<'_, HoldTable> {
        abort_if_poisoned(self.0.lock())
    }
}

impl HoldTable {
    fn limit(&mut self, name: &PartitionName, cleanup: Cleanup, end: Offset) -> Offset {
        if name.topic.is_internal() {
            return end;
        }
        if self.is_collected && !self.covers(name.topic_id, cleanup) {
            return Offset(0);
        }
        let key = (name.topic_id, name.partition);
        let end = self.of_queues.get(&key).map_or(end, |unread| end.min(*unread));
        let earlier = self.delays.remove(&(key, cleanup));
        let Some(held) = self.of_groups.get(&key).copied().filter(|held| *held < end) else { return end };
        let delay = match earlier {
            Some(delay) if held < delay.first_end => CleanupDelay { end, ..delay },
            _ => CleanupDelay { since: Instant::now(), first_end: end, end },
        };
        self.delays.insert((key, cleanup), delay);
        if delay.since.elapsed() < GROUP_DELAY_MAX && !self.is_disk_almost_full { held } else { end }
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

    #[tokio::test(start_paused = true)]
    async fn only_delay_topics_hold_records_for_more_than_a_day() {
        let topic_id = TopicId(uuid::Uuid::nil());
        let partition = PartitionId(0);
        let name = PartitionName { topic: TopicName::new("orders").unwrap(), topic_id, partition };
        let holds = CleanupHolds::default();
        let collect = |dead_letter| {
            let reasons = [(dead_letter, HoldReason::DeadLetter), (50, HoldReason::Delayed)];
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
        assert_eq!(holds.hold_for_read(&name, Offset(10)), Some(Offset(50)));
        holds.forget_expired(&name);
        assert_eq!(holds.hold_for_read(&name, Offset(10)), Some(Offset(0)));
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

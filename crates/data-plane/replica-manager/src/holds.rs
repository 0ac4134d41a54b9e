//! The records that other services still need. [`deletion_limit`] decides what a hold prevents.
//!
//! The states of these services are spread over the brokers, so each broker collects their holds
//! periodically. The offset of a hold only increases, so an old collection is safe, unless a reader
//! was created or reset since. For these readers:
//! - The leader adds a hold before they read.
//! - They skip the records that retention is already deleting, and cancel a running compaction.
//! - After a leader change, all records are held until the next collection.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

use common::{LeaderEpoch, Offset, PartitionId, TopicId};
use metadata_core::State;
use replica::{Deletion, DeletionFacts, HOLD_DELAY_MAX, Hold, Holds, KeptBecause, deletion_limit};
use runtime::lock::abort_if_poisoned;
use settings::topic_config::{TopicConfig, is_read_only};
use tokio::{sync::watch, time::Instant};

use crate::partition::{Partition, PartitionName, state::DesiredState};

type PartitionKey = (TopicId, PartitionId);

/// Retention and compaction wait for holds independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cleanup {
    Retention,
    Compaction,
}

impl Cleanup {
    fn of(deletion: Deletion) -> Self {
        if matches!(deletion, Deletion::Compaction { .. }) { Self::Compaction } else { Self::Retention }
    }
}

/// The records that retention and compaction must not remove yet.
#[derive(Debug, Default)]
pub struct CleanupHolds {
    table: Mutex<HoldTable>,
    /// The partition in which compaction is replacing segments. It handles one at a time.
    swapping: watch::Sender<Option<PartitionKey>>,
}

/// New readers of a partition wait until this is dropped.
#[derive(Debug)]
pub(crate) struct SwapGuard<'a>(&'a CleanupHolds);

impl Drop for SwapGuard<'_> {
    fn drop(&mut self) {
        self.0.swapping.send_replace(None);
    }
}

/// The result of the latest attempt of retention in a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExpiredRecords {
    /// The end of the records that retention deletes as soon as they have no temporary hold.
    pub end: Offset,
    /// The end of the records that it may already be deleting.
    pub released_end: Offset,
}

/// The partitions whose holds a collection has found completely.
#[derive(Debug)]
pub struct HoldCoverage {
    /// The metadata from before the collection. Holds of later topics and leaders are unknown.
    pub metadata: State,
    /// Whether a restore may still add holds to read-only topics. Otherwise these are compacted,
    /// which the topics of mirrors need.
    pub is_restoring: bool,
}

#[derive(Debug, Default)]
struct HoldTable {
    /// Whether a task collects the holds.
    is_collected: bool,
    covered: Option<HoldCoverage>,
    is_disk_almost_full: bool,
    /// The collected holds, and those of `reads`.
    holds: BTreeMap<PartitionKey, BTreeSet<Hold>>,
    /// The reads that the last complete collection may have missed.
    reads: BTreeMap<PartitionKey, Offset>,
    /// The reads since the current collection began.
    new_reads: BTreeMap<PartitionKey, Offset>,
    /// Valid for one leader epoch and one set of settings.
    expired: BTreeMap<PartitionKey, (LeaderEpoch, Arc<TopicConfig>, ExpiredRecords)>,
    delays: BTreeMap<(PartitionKey, Cleanup), CleanupDelay>,
}

/// A cleanup that waits for temporary holds.
#[derive(Debug, Clone, Copy)]
struct CleanupDelay {
    since: Instant,
    /// The end of the records that could have been removed then.
    first_end: Offset,
    /// See [`Holds::overdue_end`].
    overdue_end: Offset,
}

fn reader_hold(offset: Offset) -> Hold {
    Hold { offset, is_temporary: true, description: "a recent reader may still need them".into() }
}

impl CleanupHolds {
    /// Announces a collection. From the first call on, only topics that a collection has covered
    /// are cleaned up.
    pub fn begin_collection(&self) {
        let mut table = self.lock();
        table.is_collected = true;
        table.new_reads.clear();
    }

    /// Replaces the holds. `covered` is `None` if some may be missing.
    pub fn finish_collection(&self, collected: Vec<(PartitionKey, Hold)>, covered: Option<HoldCoverage>) {
        let mut table = self.lock();
        let HoldTable { holds, reads, new_reads, expired, delays, .. } = &mut *table;
        if let Some(covered) = &covered {
            reads.clone_from(new_reads);
            expired.retain(|(topic_id, _), _| covered.metadata.topic_by_id(*topic_id).is_some());
        }
        holds.clear();
        for (key, hold) in reads.iter().map(|(key, offset)| (*key, reader_hold(*offset))).chain(collected) {
            holds.entry(key).or_default().insert(hold);
        }
        // A reader that pauses between two cleanups must not start a new delay.
        delays.retain(|(key, _), delay| {
            holds.get(key).is_some_and(|holds| holds.iter().any(|hold| hold.is_temporary))
                || delay.since.elapsed() < 2 * HOLD_DELAY_MAX
        });
        if covered.is_some() {
            table.covered = covered;
        }
    }

    /// Holds the records that a reader is about to read, until a collection includes the reader.
    /// Before the read, [wait for compaction](Self::wait_for_swap) and skip the records that
    /// retention has [released](Self::expired).
    pub fn hold_for_read(&self, name: &PartitionName, from: Offset) {
        let HoldTable { holds, reads, new_reads, .. } = &mut *self.lock();
        for reads in [reads, new_reads] {
            let held = reads.entry(name.id()).or_insert(from);
            *held = from.min(*held);
        }
        holds.entry(name.id()).or_default().insert(reader_hold(from));
    }

    /// Waits until compaction is not replacing segments of a partition.
    pub async fn wait_for_swap(&self, name: &PartitionName) {
        // The sender lives as long as `self`.
        let _ = self.swapping.subscribe().wait_for(|key| *key != Some(name.id())).await;
    }

    /// Returns the records of a partition that retention wants to delete.
    pub fn expired(&self, partition: &Partition) -> ExpiredRecords {
        let DesiredState { metadata, config } = &partition.peek().desired;
        match self.lock().expired.get(&partition.name().id()) {
            // Readers must skip no records that new settings keep.
            Some((epoch, used, expired)) if *epoch == metadata.partition.leader_epoch && used == config => {
                *expired
            }
            _ => ExpiredRecords::default(),
        }
    }

    /// Whether any cleanup waits for a temporary hold.
    pub fn is_delaying(&self) -> bool {
        !self.lock().delays.is_empty()
    }

    /// Sets whether a disk is almost full.
    pub fn set_disk_almost_full(&self, is_almost_full: bool) {
        self.lock().is_disk_almost_full = is_almost_full;
    }

    /// Adds the holds to `facts`, and returns their [`deletion_limit`]. Changes nothing.
    pub(crate) fn limit(
        &self,
        name: &PartitionName,
        desired: &DesiredState,
        facts: DeletionFacts,
    ) -> (Offset, KeptBecause) {
        let holds = self.lock().holds_of(name, desired, Cleanup::of(facts.deletion));
        deletion_limit(&DeletionFacts { holds, ..facts })
    }

    /// Like [`limit`](Self::limit), for a deletion that follows. In the same step, it publishes the
    /// [expired](Self::expired) records and starts the time of temporary holds.
    pub(crate) fn release(
        &self,
        name: &PartitionName,
        desired: &DesiredState,
        mut facts: DeletionFacts,
    ) -> (Offset, KeptBecause) {
        let without_holds = deletion_limit(&facts);
        // If the settings keep the records, retention stops waiting for holds.
        let cleanup = Cleanup::of(facts.deletion);
        let is_off = cleanup == Cleanup::Retention
            && matches!(without_holds.1, KeptBecause::Policy | KeptBecause::Paused | KeptBecause::ReadOnly);
        if without_holds.1 != KeptBecause::HoldsUnknown && !is_off {
            return without_holds;
        }
        let mut table = self.lock();
        facts.holds = table.holds_of(name, desired, cleanup);
        let limit = deletion_limit(&facts);
        let temporary = facts.holds.iter_mut().flat_map(|it| it.all.extract_if(.., |hold| hold.is_temporary));
        let temporary: Vec<Offset> = temporary.map(|hold| hold.offset).collect();
        let (end, _) = deletion_limit(&facts);
        table.update_delay((name.id(), cleanup), &temporary, end);
        if cleanup == Cleanup::Retention {
            table.expired.remove(&name.id());
            if end > Offset(0) {
                let epoch = desired.metadata.partition.leader_epoch;
                let expired = ExpiredRecords { end, released_end: limit.0 };
                table.expired.insert(name.id(), (epoch, Arc::clone(&desired.config), expired));
            }
        }
        limit
    }

    /// Announces that compaction replaces segments. Check the [`limit`](Self::limit) afterwards:
    /// then either a new reader sees the swap, or the swap sees its hold.
    pub(crate) fn begin_swap(&self, name: &PartitionName) -> SwapGuard<'_> {
        self.swapping.send_replace(Some(name.id()));
        SwapGuard(self)
    }

    fn lock(&self) -> MutexGuard<'_, HoldTable> {
        abort_if_poisoned(self.table.lock())
    }
}

impl HoldTable {
    /// Returns `None` if no collection has covered the topic.
    fn holds_of(&self, name: &PartitionName, desired: &DesiredState, cleanup: Cleanup) -> Option<Holds> {
        let mut all: Vec<Hold> = self.holds.get(&name.id()).into_iter().flatten().cloned().collect();
        if name.topic.is_internal() {
            all.retain(|hold| !hold.is_temporary);
        } else if self.is_collected {
            let covered = self.covered.as_ref()?;
            let topic = covered.metadata.topic_by_id(name.topic_id)?;
            if is_read_only(&topic.configs) && (cleanup == Cleanup::Retention || covered.is_restoring) {
                return None;
            }
            let partition = topic.partitions.get(usize::try_from(name.partition.0).ok()?);
            if partition.is_none_or(|it| it.leader_epoch != desired.metadata.partition.leader_epoch) {
                // Only the next collection includes all readers of the last leader.
                all.push(reader_hold(Offset(0)));
            }
        }
        let overdue_end = self.overdue_end((name.id(), cleanup));
        Some(Holds { all, overdue_end, is_disk_almost_full: self.is_disk_almost_full })
    }

    fn overdue_end(&self, key: (PartitionKey, Cleanup)) -> Offset {
        self.delays.get(&key).map_or(Offset(0), |delay| {
            if delay.since.elapsed() < HOLD_DELAY_MAX { delay.overdue_end } else { delay.first_end }
        })
    }

    /// Records since when the `temporary` holds have delayed a cleanup up to `end`.
    fn update_delay(&mut self, key: (PartitionKey, Cleanup), temporary: &[Offset], end: Offset) {
        let overdue_end = self.overdue_end(key);
        let earlier = self.delays.remove(&key);
        if temporary.iter().all(|held| *held >= end.max(overdue_end)) {
            return;
        }
        let held = temporary.iter().copied().filter(|held| (overdue_end..end).contains(held)).min();
        let delay = match (earlier, held) {
            (Some(delay), Some(held)) if held < delay.first_end => delay,
            (_, Some(_)) => CleanupDelay { since: Instant::now(), first_end: end, overdue_end },
            (_, None) => CleanupDelay { since: Instant::now(), first_end: overdue_end, overdue_end },
        };
        self.delays.insert(key, delay);
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use replica::Expiry;

    use super::*;
    use crate::testing::leader;

    const COMPACTION: Deletion = Deletion::Compaction { is_backup_running: false };
    const RETENTION: Deletion = Deletion::Retention(Expiry { end: Offset(999), is_clock_confirmed: true });

    fn orders() -> Arc<Partition> {
        leader(&SimDisk::new(), &[("cleanup.policy", "compact,delete")])
    }

    fn release(holds: &CleanupHolds, partition: &Partition, deletion: Deletion, end: i64) -> Offset {
        let state = partition.lock();
        let facts = DeletionFacts {
            high_watermark: Offset(end),
            ..state.deletion_facts(partition, deletion).unwrap()
        };
        let limit = holds.limit(partition.name(), &state.desired, facts.clone());
        assert_eq!(holds.release(partition.name(), &state.desired, facts), limit);
        limit.0
    }

    #[tokio::test(start_paused = true)]
    async fn an_abandoned_group_delays_compaction_once_and_does_not_affect_other_groups() {
        let partition = orders();
        let holds = CleanupHolds::default();
        holds.hold_for_read(partition.name(), Offset(3));
        assert_eq!(release(&holds, &partition, COMPACTION, 10), Offset(3));
        tokio::time::advance(HOLD_DELAY_MAX).await;
        assert_eq!(release(&holds, &partition, COMPACTION, 20), Offset(20));
        holds.hold_for_read(partition.name(), Offset(25));
        assert_eq!(release(&holds, &partition, COMPACTION, 30), Offset(25));
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_reader_waits_until_compaction_has_replaced_the_segments() {
        let partition = orders();
        let holds = CleanupHolds::default();
        let permit = holds.begin_swap(partition.name());
        assert!(tokio::time::timeout(HOLD_DELAY_MAX, holds.wait_for_swap(partition.name())).await.is_err());
        drop(permit);
        holds.wait_for_swap(partition.name()).await;
    }

    #[tokio::test(start_paused = true)]
    async fn temporary_holds_end_after_a_day() {
        let partition = orders();
        let holds = CleanupHolds::default();
        let collect = |temporary| {
            let hold = |(offset, is_temporary)| {
                (partition.name().id(), Hold { is_temporary, ..reader_hold(Offset(offset)) })
            };
            holds.finish_collection([(temporary, true), (50, false)].map(hold).into(), None);
        };
        collect(3);
        assert_eq!(release(&holds, &partition, RETENTION, 10), Offset(3));
        tokio::time::advance(HOLD_DELAY_MAX).await;
        holds.finish_collection(Vec::new(), None);
        collect(9);
        assert_eq!(release(&holds, &partition, RETENTION, 99), Offset(50));
        collect(10);
        assert_eq!(release(&holds, &partition, RETENTION, 99), Offset(10), "the group has caught up");
        assert_eq!(holds.expired(&partition), ExpiredRecords { end: Offset(50), released_end: Offset(10) });
        Arc::make_mut(&mut partition.lock().desired.config).retention_ms = None;
        assert_eq!(holds.expired(&partition), ExpiredRecords::default());
        holds.set_disk_almost_full(true);
        assert_eq!(release(&holds, &partition, RETENTION, 99), Offset(50));
        holds.begin_collection();
        assert_eq!(
            release(&holds, &partition, RETENTION, 99),
            Offset(0),
            "no collection has covered the topic"
        );
    }
}

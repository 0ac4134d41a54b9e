//! Checks where acknowledged records are stored.
//!
//! Clients notice a record with too few copies only if further faults happen to destroy those
//! copies. Inspecting the disks reveals it immediately.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use common::{LeaderEpoch, Offset, PartitionId};
use record_batch::BatchHeader;

use crate::records::MIN_INSYNC_REPLICAS;

/// Every record copy that a broker has ever synced. Clones share the same data.
#[derive(Debug, Clone, Default)]
pub(crate) struct SyncedRecords(Arc<Mutex<Copies>>);

#[derive(Debug, Default)]
struct Copies {
    now_ms: u64,
    by_offset: BTreeMap<(PartitionId, Offset), Vec<SyncedCopy>>,
    /// The brokers with bit rot. They may truncate at the damage and fetch the rest again.
    damaged_brokers: BTreeSet<u16>,
    /// See [`SyncedRecords::alter_files`].
    altered_brokers: BTreeSet<u16>,
    /// The replicas whose logs could not be written at some time.
    failed_appends: BTreeSet<(u16, PartitionId)>,
}

/// A record on the disk of a broker.
#[derive(Debug)]
struct SyncedCopy {
    broker: u16,
    /// The leader epoch and checksum of its batch, which distinguish records that have the same
    /// offset.
    batch: (LeaderEpoch, u32),
    synced_ms: u64,
    truncated_ms: Option<u64>,
    /// Whether the rest of its flush failed, or its disk was replaced. It may then be truncated.
    is_exempt: bool,
}

fn offsets(header: &BatchHeader) -> impl Iterator<Item = Offset> + use<> {
    (header.base_offset.0..header.next_offset().0).map(Offset)
}

impl SyncedRecords {
    fn lock(&self) -> MutexGuard<'_, Copies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the simulated time for subsequent changes.
    pub(crate) fn set_time(&self, now_ms: u64) {
        self.lock().now_ms = now_ms;
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.lock().now_ms
    }

    /// Records that a broker has synced a batch.
    pub(crate) fn add(&self, broker: u16, partition: PartitionId, header: &BatchHeader) {
        let mut copies = self.lock();
        let batch = (header.leader_epoch, header.crc);
        let synced_ms = copies.now_ms;
        let is_altered = copies.altered_brokers.contains(&broker);
        let is_same =
            |copy: &SyncedCopy| copy.broker == broker && copy.batch == batch && copy.truncated_ms.is_none();
        for offset in offsets(header) {
            let all = copies.by_offset.entry((partition, offset)).or_default();
            if !(is_altered && all.iter().any(is_same)) {
                all.push(SyncedCopy { broker, batch, synced_ms, truncated_ms: None, is_exempt: false });
            }
        }
    }

    /// Records that a broker has removed a synced batch from the end of its log.
    pub(crate) fn truncate(&self, broker: u16, partition: PartitionId, header: &BatchHeader) {
        let mut copies = self.lock();
        if copies.altered_brokers.contains(&broker) {
            return;
        }
        let batch = (header.leader_epoch, header.crc);
        let now_ms = copies.now_ms;
        let has_failed = copies.failed_appends.contains(&(broker, partition));
        for offset in offsets(header) {
            let all = copies.by_offset.get_mut(&(partition, offset)).into_iter().flatten();
            for copy in all.filter(|copy| copy.broker == broker && copy.batch == batch) {
                copy.truncated_ms.get_or_insert(now_ms);
                copy.is_exempt |= has_failed && copy.synced_ms == now_ms;
            }
        }
    }

    /// Records that a write to a segment or its index has failed. Recovery may then sync the
    /// incomplete batch and remove it in the same millisecond.
    pub(crate) fn fail_append(&self, broker: u16, partition: PartitionId) {
        self.lock().failed_appends.insert((broker, partition));
    }

    /// Records that a broker has lost power, or could not sync a file. A flush syncs several
    /// files and the directory, so recovery may truncate the batches synced in this millisecond.
    pub(crate) fn interrupt_flushes(&self, broker: u16) {
        let mut copies = self.lock();
        let now_ms = copies.now_ms;
        for copy in copies.by_offset.values_mut().flatten() {
            copy.is_exempt |= copy.broker == broker && copy.synced_ms == now_ms;
        }
    }

    /// Records that a broker has another disk. Its truncations affect only later copies.
    pub(crate) fn replace_disk(&self, broker: u16) {
        for copy in self.lock().by_offset.values_mut().flatten() {
            copy.is_exempt |= copy.broker == broker;
        }
    }

    /// Like [`replace_disk`](Self::replace_disk), for a replica that has a new directory.
    pub(crate) fn replace_replica(&self, broker: u16, partition: PartitionId) {
        let offsets = (partition, Offset(0))..(partition, Offset(i64::MAX));
        for copy in self.lock().by_offset.range_mut(offsets).flat_map(|(_, all)| all) {
            copy.is_exempt |= copy.broker == broker;
        }
    }

    /// Exempts a broker from the rule that it must not truncate acknowledged records.
    pub(crate) fn allow_truncations(&self, broker: u16) {
        self.lock().damaged_brokers.insert(broker);
    }

    /// Records that the files of a broker can have any content. The broker must still sync records
    /// before they are acknowledged, but may discard its logs and sync the same batches again.
    pub(crate) fn alter_files(&self, broker: u16) {
        self.allow_truncations(broker);
        self.lock().altered_brokers.insert(broker);
    }

    pub(crate) fn has_altered_files(&self, broker: u16) -> bool {
        self.lock().altered_brokers.contains(&broker)
    }

    /// Whether the disk of a broker has had bit rot.
    pub(crate) fn has_bit_rot(&self, broker: u16) -> bool {
        self.lock().damaged_brokers.contains(&broker)
    }

    /// Returns the offset after the last record that `broker` and two others have synced.
    pub(crate) fn replicated_end(&self, broker: u16, partition: PartitionId) -> Option<Offset> {
        let is_replicated = |all: &[SyncedCopy]| {
            let kept = || all.iter().filter(|copy| copy.truncated_ms.is_none() && !copy.is_exempt);
            let own = kept().find(|copy| copy.broker == broker).map(|copy| copy.batch);
            let same = kept().filter(|copy| Some(copy.batch) == own);
            same.map(|copy| copy.broker).collect::<BTreeSet<u16>>().len() > 2
        };
        let copies = self.lock();
        let mut records = copies.by_offset.range((partition, Offset(0))..(partition, Offset(i64::MAX)));
        records.rfind(|(_, all)| is_replicated(all)).map(|((_, offset), _)| *offset + 1)
    }

    /// Checks a record whose acknowledgement arrived at `at_ms`.
    ///
    /// # Errors
    /// - Fewer than `min.insync.replicas` brokers had synced the record at that time.
    /// - A broker has truncated the record afterwards.
    pub(crate) fn check(&self, partition: PartitionId, offset: Offset, at_ms: u64) -> Result<(), String> {
        let copies = self.lock();
        let all = copies.by_offset.get(&(partition, offset)).map(Vec::as_slice).unwrap_or_default();
        let kept = || all.iter().filter(|copy| copy.truncated_ms.is_none_or(|ms| ms > at_ms));
        let brokers = |batch| {
            let synced = kept().filter(|copy| copy.batch == batch && copy.synced_ms <= at_ms);
            synced.map(|copy| copy.broker).collect::<BTreeSet<u16>>().len()
        };
        let record = || format!("offset {offset} of partition {partition} was acknowledged at {at_ms} ms");
        // Another leader's batch may also have enough copies: on lost disks, or because it was
        // never committed. Its epoch can even be higher (Raft, figure 8). Brokers stop copying it
        // once it has been replaced.
        let replicated = all.iter().filter(|copy| brokers(copy.batch) >= MIN_INSYNC_REPLICAS);
        let Some(committed) = replicated.max_by_key(|copy| (copy.synced_ms, copy.batch)) else {
            return Err(format!("{}, but too few brokers had synced it: {all:?}", record()));
        };
        let intact = kept().filter(|copy| !copy.is_exempt && !copies.damaged_brokers.contains(&copy.broker));
        let mut same = intact.filter(|copy| copy.batch == committed.batch);
        match same.find_map(|copy| Some((copy.broker, copy.truncated_ms?))) {
            Some((broker, ms)) => Err(format!("{}, but broker {broker} truncated it at {ms} ms", record())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use record_batch::Attributes;

    use super::*;

    const PARTITION: PartitionId = PartitionId(1);

    /// A batch with the offsets 4 and 5.
    fn batch(epoch: i32) -> BatchHeader {
        BatchHeader {
            base_offset: Offset(4),
            length: 100,
            leader_epoch: LeaderEpoch(epoch),
            crc: 7,
            attributes: Attributes::default(),
            last_offset_delta: 1,
            base_timestamp_ms: 0,
            max_timestamp_ms: 0,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            record_count: 2,
        }
    }

    #[test]
    fn an_acknowledged_record_is_on_two_disks_and_stays_there() {
        let synced = SyncedRecords::default();
        synced.add(101, PARTITION, &batch(1));
        synced.add(102, PARTITION, &batch(2));
        synced.set_time(20);
        synced.add(103, PARTITION, &batch(2));
        assert!(synced.check(PARTITION, Offset(5), 10).unwrap_err().contains("too few"));
        synced.set_time(40);
        synced.truncate(101, PARTITION, &batch(1));
        assert_eq!(synced.check(PARTITION, Offset(5), 30), Ok(()));
        synced.truncate(103, PARTITION, &batch(2));
        assert!(synced.check(PARTITION, Offset(5), 30).unwrap_err().contains("103 truncated"));
        synced.allow_truncations(103);
        assert_eq!(synced.check(PARTITION, Offset(5), 30), Ok(()));
    }

    #[test]
    fn only_batches_of_an_interrupted_flush_may_be_truncated() {
        for (power_cut_ms, is_allowed) in [(20, true), (21, false)] {
            let synced = SyncedRecords::default();
            synced.add(101, PARTITION, &batch(1));
            synced.add(102, PARTITION, &batch(1));
            synced.set_time(20);
            synced.add(103, PARTITION, &batch(1));
            synced.set_time(power_cut_ms);
            synced.interrupt_flushes(103);
            synced.truncate(103, PARTITION, &batch(1));
            assert_eq!(synced.check(PARTITION, Offset(5), 10).is_ok(), is_allowed);
        }
    }

    #[test]
    fn after_a_failed_append_only_the_batches_that_recovery_syncs_may_be_truncated() {
        for (failed_broker, truncated_ms, is_allowed) in [(103, 20, true), (103, 21, false), (102, 20, false)]
        {
            let synced = SyncedRecords::default();
            synced.add(101, PARTITION, &batch(1));
            synced.add(102, PARTITION, &batch(1));
            synced.fail_append(failed_broker, PARTITION);
            synced.set_time(20);
            synced.add(103, PARTITION, &batch(1));
            synced.set_time(truncated_ms);
            synced.truncate(103, PARTITION, &batch(1));
            assert_eq!(synced.check(PARTITION, Offset(5), 10).is_ok(), is_allowed);
        }
    }

    #[test]
    fn a_truncation_does_not_count_for_the_copy_on_a_lost_disk() {
        for is_interrupted in [true, false] {
            let synced = SyncedRecords::default();
            synced.add(101, PARTITION, &batch(1));
            synced.add(102, PARTITION, &batch(1));
            synced.replace_disk(102);
            synced.set_time(20);
            synced.add(102, PARTITION, &batch(1));
            if is_interrupted {
                synced.interrupt_flushes(102);
            }
            synced.truncate(102, PARTITION, &batch(1));
            assert_eq!(synced.check(PARTITION, Offset(5), 10).is_ok(), is_interrupted);
        }
    }

    #[test]
    fn a_later_leader_can_commit_the_batch_of_an_earlier_epoch() {
        let synced = SyncedRecords::default();
        for (broker, epoch, at_ms) in [(102, 3, 0), (103, 4, 10), (104, 4, 10), (101, 3, 20)] {
            synced.set_time(at_ms);
            synced.add(broker, PARTITION, &batch(epoch));
        }
        synced.set_time(40);
        synced.truncate(104, PARTITION, &batch(4));
        assert_eq!(synced.check(PARTITION, Offset(5), 30), Ok(()));
        synced.truncate(101, PARTITION, &batch(3));
        assert!(synced.check(PARTITION, Offset(5), 30).unwrap_err().contains("101 truncated"));
    }

    #[test]
    fn the_batch_of_the_latest_leader_is_the_acknowledged_one() {
        let synced = SyncedRecords::default();
        // Broker 102 loses its disk after the first two copies.
        for (broker, epoch) in [(102, 1), (103, 1), (101, 2), (102, 2)] {
            synced.add(broker, PARTITION, &batch(epoch));
        }
        synced.set_time(40);
        synced.truncate(103, PARTITION, &batch(1));
        assert_eq!(synced.check(PARTITION, Offset(5), 30), Ok(()));
    }
}

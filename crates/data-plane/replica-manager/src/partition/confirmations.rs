//! Records when each replica confirmed recent records, so that the replication of an individual
//! record can be explained.
//!
//! Only the leader knows these times.

use std::time::Duration;

use common::{BrokerId, Offset, PartitionId, TopicId};
use tokio::time::Instant;

use super::{PartitionHistory, PartitionName};

/// When a record was replicated. All times are relative to its arrival at the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationTimes {
    /// The replicas that have confirmed the record, in order of confirmation.
    pub confirmed: Vec<(BrokerId, Duration)>,
    /// When the record was committed. `None` if it is not committed yet, or if the entry was
    /// evicted.
    pub committed: Option<Duration>,
}

/// The latest confirmations of all partitions that this broker leads. They use up to 15 MB.
#[derive(Debug, Default)]
pub struct Confirmations {
    history: PartitionHistory<Confirmation>,
}

/// A confirmation of all records below `end`.
#[derive(Debug)]
struct Confirmation {
    topic_id: TopicId,
    partition: PartitionId,
    /// The confirming replica. `None` if the entry marks the records as committed.
    broker_id: Option<BrokerId>,
    end: Offset,
    time: Instant,
}

impl Confirmations {
    /// Adds a confirmation, and evicts the oldest one if there are too many.
    pub(crate) fn add(&self, partition: &PartitionName, broker_id: Option<BrokerId>, end: Offset) {
        self.history.add(partition, || {
            let topic_id = partition.topic_id;
            let partition = partition.partition;
            Confirmation { topic_id, partition, broker_id, end, time: Instant::now() }
        });
    }

    /// Remembers that a replica has confirmed all records below `end`. `known` has the last
    /// confirmation of each replica. Repetitions are skipped, or they would evict other entries.
    pub(crate) fn add_if_new(
        &self,
        partition: &PartitionName,
        known: &mut Vec<(BrokerId, Offset)>,
        broker_id: BrokerId,
        end: Offset,
    ) {
        match known.iter_mut().find(|(id, _)| *id == broker_id) {
            Some((_, known_end)) if *known_end == end => return,
            Some((_, known_end)) => *known_end = end,
            None => known.push((broker_id, end)),
        }
        self.add(partition, Some(broker_id), end);
    }

    /// Returns the replication times of the record that arrived at `arrived`. Empty if its entries
    /// were evicted.
    pub fn find(&self, partition: &PartitionName, offset: Offset, arrived: Instant) -> ReplicationTimes {
        let mut times = ReplicationTimes::default();
        let list = self.history.list_of(partition);
        // Other partitions wait for this lock, so skip the entries from before the record arrived.
        let first = list.partition_point(|entry| entry.time < arrived);
        // The record's own entries may have been evicted, and later confirmations would give it the
        // wrong times.
        if first == 0 && list.len() == self.history.entries_max() {
            return times;
        }
        let is_here = |entry: &&Confirmation| {
            entry.end > offset
                && entry.partition == partition.partition
                && entry.topic_id == partition.topic_id
        };
        for entry in list.range(first..).filter(is_here) {
            let time = entry.time.duration_since(arrived);
            match entry.broker_id {
                None => times.committed = times.committed.or(Some(time)),
                Some(id) if times.confirmed.iter().any(|(known, _)| *known == id) => {}
                Some(id) => times.confirmed.push((id, time)),
            }
        }
        times
    }
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::{LeaderEpoch, TopicName};
    use record_batch::BatchBuilder;
    use replica::{Acks, FollowerFetch};
    use uuid::Uuid;

    use super::*;
    use crate::testing::{EPOCH, ME, SyncNow as _, leader_with};

    #[test]
    fn a_record_is_committed_after_all_replicas_have_confirmed_it() {
        let partition = leader_with(&SimDisk::new(), &[], &[ME.0, 2]);
        let arrived = Instant::now();
        let times_of = |offset| partition.services.confirmations.find(partition.name(), offset, arrived);
        let batch = BatchBuilder::default().record(0, None, Some(&[7; 200])).build(Offset(0)).unwrap().into();
        partition.produce(batch, Acks::All).unwrap();
        assert_eq!(times_of(Offset(0)), ReplicationTimes::default());

        while partition.flush() {}
        let follower = BrokerId(2);
        let fetch = FollowerFetch {
            broker_id: follower,
            broker_epoch: EPOCH,
            leader_epoch: LeaderEpoch(0),
            fetch_offset: Offset(1),
            last_fetched_epoch: Some(LeaderEpoch(0)),
            log_start: Offset(0),
            high_watermark: Offset(0),
        };
        partition.accept_fetch(&fetch).unwrap();
        let times = times_of(Offset(0));
        let replicas: Vec<BrokerId> = times.confirmed.iter().map(|(id, _)| *id).collect();
        assert_eq!(replicas, [ME, follower]);
        assert!(times.committed.is_some_and(|time| time >= times.confirmed[1].1), "{times:?}");
        assert_eq!(times_of(Offset(1)), ReplicationTimes::default());
    }

    #[test]
    fn forgotten_confirmations_are_not_replaced_by_later_ones() {
        let topic = TopicName::new("orders").unwrap();
        let partition = PartitionName { topic, topic_id: TopicId(Uuid::nil()), partition: PartitionId(0) };
        let confirmations = Confirmations::default();
        let arrived = Instant::now();
        let add = |end: usize| confirmations.add(&partition, Some(ME), Offset(i64::try_from(end).unwrap()));
        let entries_max = confirmations.history.entries_max();
        (1..entries_max).for_each(add);
        assert_eq!(confirmations.find(&partition, Offset(0), arrived).confirmed.len(), 1);
        (entries_max..entries_max + 10).for_each(add);
        assert_eq!(confirmations.find(&partition, Offset(0), arrived), ReplicationTimes::default());
    }
}

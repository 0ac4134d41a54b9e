//! Chooses the partitions of records that Kafka's default partitioner would place badly.

use common::PartitionId;
use kafka_client::{Cluster, producer::partition_of_key};

/// The number of consecutive records without a key that go to the same partition. A few lines
/// stay in order, and a thousand reach all partitions of a topic.
const RUN_RECORDS: usize = 10;

/// Returns the partition of a key among a number of partitions, or `None` if that number is 0.
pub type KeyPartitioner = fn(&[u8], usize) -> Option<PartitionId>;

/// The [`KeyPartitioner`] of librdkafka.
pub fn partition_by_crc32(key: &[u8], partitions: usize) -> Option<PartitionId> {
    let index = crc_fast::crc32_iso_hdlc(key).checked_rem(u32::try_from(partitions).ok()?)?;
    i32::try_from(index).ok().map(PartitionId)
}

/// Spreads records without a key. The producer changes the partition only after a full batch, which
/// is more than most inputs have.
#[derive(Default)]
pub(crate) struct Rotation {
    /// `None` before the first record.
    current: Option<PartitionId>,
    /// The number of records that the current partition still receives.
    left: usize,
}

impl Rotation {
    /// Returns the partition of the next record. `None` leaves the choice to the producer.
    pub(crate) fn next(&mut self, cluster: &Cluster, topic: &str) -> Option<PartitionId> {
        let has_leader = |partition: &PartitionId| cluster.leader(topic, *partition).is_some();
        if self.left == 0 || !self.current.as_ref().is_some_and(has_leader) {
            let partitions = i32::try_from(cluster.known_topic(topic)?.partitions.len()).ok()?;
            // Many short runs of the command must not all start at the same partition.
            let first = self.current.map_or_else(|| fastrand::i32(0..partitions.max(1)), |id| id.0 + 1);
            self.current = (first..partitions).chain(0..first).map(PartitionId).find(has_leader);
            self.left = RUN_RECORDS;
        }
        self.left -= 1;
        self.current
    }
}

/// Returns the partition for a record from partition `source` of a topic with another number of
/// partitions. A key goes where producers put it. Records without a key stay together and in order.
pub(crate) fn repartition(source: PartitionId, key: Option<&[u8]>, partitions: usize) -> Option<PartitionId> {
    match key {
        Some(key) => partition_of_key(key, partitions),
        None => source.0.checked_rem_euclid(i32::try_from(partitions).ok()?).map(PartitionId),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc32_chooses_the_same_partitions_as_kcat() {
        for (key, partition) in [("a", 4), ("user-1", 5), ("abc", 5)] {
            assert_eq!(partition_by_crc32(key.as_bytes(), 7), Some(PartitionId(partition)));
        }
        assert_eq!(partition_by_crc32(b"a", 0), None);
    }
}

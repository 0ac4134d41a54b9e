//! Selects the last records of several partitions.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
};

use kafka_client::TopicPartition;

/// The last records of each partition.
#[derive(Debug)]
pub struct Tail {
    count: usize,
    partitions: BTreeMap<TopicPartition, VecDeque<TailRecord>>,
}

#[derive(Debug)]
struct TailRecord {
    timestamp_ms: i64,
    /// The record as it is printed.
    text: Vec<u8>,
}

impl Tail {
    /// Selects up to `count` records.
    pub(crate) fn new(count: usize) -> Self {
        Self { count, partitions: BTreeMap::new() }
    }

    /// Adds the next record of a partition.
    pub(crate) fn push(&mut self, partition: TopicPartition, timestamp_ms: i64, text: Vec<u8>) {
        let records = self.partitions.entry(partition).or_default();
        records.push_back(TailRecord { timestamp_ms, text });
        if records.len() > self.count {
            records.pop_front();
        }
    }

    /// Whether enough records have been collected from this partition that earlier ones cannot
    /// change the result.
    pub fn is_complete(&self, partition: &TopicPartition) -> bool {
        self.partitions.get(partition).map_or(0, VecDeque::len) >= self.count
    }

    /// Removes the records of a partition, which is then read again from an earlier offset.
    pub fn clear(&mut self, partition: &TopicPartition) {
        self.partitions.remove(partition);
    }

    /// Returns the newest records of all partitions, oldest first. The records of each partition
    /// remain contiguous and in order.
    ///
    /// Many records can have the same timestamp. Among them, those closer to the end of their
    /// partition count as newer.
    pub(crate) fn into_newest(self) -> Vec<Vec<u8>> {
        let mut newest = Vec::new();
        // For each partition: the number of records selected so far, and the remaining records.
        let mut partitions: Vec<(usize, VecDeque<TailRecord>)> =
            self.partitions.into_values().map(|records| (0, records)).collect();
        while newest.len() < self.count {
            let latest = partitions.iter_mut().max_by_key(|(selected, records)| {
                (records.back().map(|record| record.timestamp_ms), Reverse(*selected))
            });
            let Some((selected, records)) = latest else { break };
            let Some(record) = records.pop_back() else { break };
            *selected += 1;
            newest.push(record.text);
        }
        newest.reverse();
        newest
    }
}

#[cfg(test)]
mod tests {
    use common::PartitionId;

    use super::*;

    fn orders(partition: i32) -> TopicPartition {
        TopicPartition::new("orders", PartitionId(partition))
    }

    fn newest(count: usize, records: &[(i32, i64, &str)]) -> Vec<String> {
        let mut tail = Tail::new(count);
        for (partition, timestamp_ms, text) in records {
            tail.push(orders(*partition), *timestamp_ms, text.as_bytes().to_vec());
        }
        tail.into_newest().into_iter().map(|text| String::from_utf8(text).unwrap()).collect()
    }

    #[test]
    fn the_newest_records_of_all_partitions_are_sorted_by_time() {
        let records = [(0, 1, "a"), (0, 4, "d"), (1, 2, "b"), (1, 3, "c"), (1, 5, "e")];
        assert_eq!(newest(3, &records), ["c", "d", "e"]);
        assert_eq!(newest(9, &records), ["a", "b", "c", "d", "e"]);
        assert!(newest(0, &records).is_empty());
    }

    #[test]
    fn records_of_one_partition_keep_their_order_and_have_no_gap() {
        let records = [(0, 9, "a"), (0, 1, "b"), (0, 2, "c")];
        assert_eq!(newest(2, &records), ["b", "c"]);
    }

    #[test]
    fn equal_timestamps_are_ordered_by_the_distance_to_the_end_of_the_partition() {
        let records = [(0, 1, "a"), (0, 1, "b"), (1, 1, "c"), (1, 1, "d"), (2, 1, "e"), (2, 1, "f")];
        let mut last = newest(3, &records);
        last.sort();
        assert_eq!(last, ["b", "d", "f"]);
        assert_eq!(newest(6, &records), ["a", "c", "e", "b", "d", "f"]);
    }

    #[test]
    fn a_partition_is_complete_when_it_has_enough_records() {
        let mut tail = Tail::new(1);
        assert!(!tail.is_complete(&orders(0)));
        tail.push(orders(0), 1, Vec::new());
        assert!(tail.is_complete(&orders(0)) && !tail.is_complete(&orders(1)));
        tail.clear(&orders(0));
        assert!(!tail.is_complete(&orders(0)));
        assert!(Tail::new(0).is_complete(&orders(0)));
    }
}

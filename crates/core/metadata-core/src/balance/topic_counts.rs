//! Counts the replicas or the leaders of each topic on each broker.

use std::collections::BTreeMap;

use common::{BrokerId, TopicName};

use super::PartitionSize;

/// The number of replicas, or of leaders, per topic and broker.
#[derive(Debug)]
pub(super) struct TopicCounts {
    /// For each partition, the index of its topic in `counts`.
    topics: Vec<usize>,
    counts: Vec<BTreeMap<BrokerId, i64>>,
}

impl TopicCounts {
    /// Creates counts of zero for the topics of these partitions.
    pub(super) fn new(partitions: &[PartitionSize]) -> Self {
        let mut positions: BTreeMap<&TopicName, usize> = BTreeMap::new();
        let mut topics = Vec::with_capacity(partitions.len());
        for partition in partitions {
            let next = positions.len();
            topics.push(*positions.entry(&partition.topic_name).or_insert(next));
        }
        Self { topics, counts: vec![BTreeMap::new(); positions.len()] }
    }

    /// Adjusts a broker's count for the partition's topic.
    pub(super) fn add(&mut self, partition: usize, broker: BrokerId, change: i64) {
        let Some(topic) = self.topics.get(partition) else { return };
        if let Some(counts) = self.counts.get_mut(*topic) {
            *counts.entry(broker).or_default() += change;
        }
    }

    /// How much the topic's balance improves if the partition moves from one broker to another.
    /// Zero if the two brokers merely swap their counts, and negative if the balance gets worse.
    pub(super) fn gain(&self, partition: usize, from: BrokerId, to: BrokerId) -> i64 {
        let [from, to] = self.counts(partition, [from, to]);
        from - to - 1
    }

    /// [`TopicCounts::gain`] in thousandths of the topic's partitions on both brokers. This gives
    /// small topics the same priority as large ones.
    pub(super) fn relative_gain(&self, partition: usize, from: BrokerId, to: BrokerId) -> i64 {
        let [high, low] = self.counts(partition, [from, to]);
        self.gain(partition, from, to) * 1000 / (high + low).max(1)
    }

    fn counts(&self, partition: usize, brokers: [BrokerId; 2]) -> [i64; 2] {
        let counts = self.topics.get(partition).and_then(|topic| self.counts.get(*topic));
        brokers.map(|broker| counts.and_then(|counts| counts.get(&broker)).copied().unwrap_or_default())
    }
}

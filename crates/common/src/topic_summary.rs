//! [`TopicSummary`]: the numbers that commands, pages and metrics report about topics.

use crate::Partition;

/// Counts the partitions of one topic, or any selection of partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TopicSummary {
    pub partitions: usize,
    /// The lowest number of [settled replicas](Partition::settled_replicas). `None` without
    /// partitions.
    pub replication_factor: Option<usize>,
    /// Number of partitions whose ISR lacks a replica.
    pub under_replicated: usize,
    /// Number of partitions without a leader.
    pub offline: usize,
}

impl TopicSummary {
    pub fn of<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> Self {
        let mut summary = Self::default();
        for partition in partitions {
            summary.add(partition);
        }
        summary
    }

    fn add(&mut self, partition: &Partition) {
        let replicas = partition.settled_replicas();
        self.partitions += 1;
        self.replication_factor =
            Some(self.replication_factor.map_or(replicas, |lowest| lowest.min(replicas)));
        self.under_replicated += usize::from(partition.is_under_replicated());
        self.offline += usize::from(partition.is_offline());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BrokerId, MinInsyncReplicas, Reassignment};

    fn partition(replicas: i32, in_sync: i32) -> Partition {
        Partition {
            leader: (in_sync > 0).then_some(BrokerId(1)),
            replicas: (1..=replicas).map(BrokerId).collect(),
            isr: (1..=in_sync).map(BrokerId).collect(),
            ..Partition::default()
        }
    }

    #[test]
    fn offline_and_under_replicated_partitions_are_counted() {
        assert_eq!(
            TopicSummary::of(&[partition(3, 3), partition(2, 1), partition(3, 0)]),
            TopicSummary { partitions: 3, replication_factor: Some(2), under_replicated: 2, offline: 1 }
        );
    }

    #[test]
    fn a_replica_that_is_being_added_is_not_missing() {
        let adding = Reassignment { adding: vec![BrokerId(2)], ..Reassignment::default() };
        let moving = Partition { reassignment: Some(Box::new(adding)), ..partition(2, 1) };
        assert!(!moving.is_under_replicated() && !moving.is_under_min_isr(MinInsyncReplicas(None)));
        assert!(partition(2, 1).is_under_min_isr(MinInsyncReplicas(None)));
        assert_eq!(TopicSummary::of([&moving]).replication_factor, Some(1));
    }
}

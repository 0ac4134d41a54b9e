//! Chooses the partition of a delayed record in its target.

use common::PartitionId;
use jobs::PartitionCounts;
use serde::{Deserialize, Serialize};

/// The choice of the producer's partitioner. Clients hash keys in different ways, so the broker
/// cannot repeat it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Placement {
    pub(crate) partition: PartitionId,
    /// The number of partitions from which the producer chose.
    pub(crate) partitions: usize,
    /// Whether the target had as many partitions as the delay topic when the record was read.
    #[serde(default)]
    pub(crate) is_aligned: bool,
}

impl Placement {
    /// Returns the partition in the target, or `None` if the key must choose it. `due` has the
    /// numbers of partitions at the first attempt, and the target now has `current`.
    ///
    /// Topics grow one after the other, so it is enough that they match at one end of the delay.
    /// Otherwise, a delay topic with one partition would fill only one of its target.
    pub(crate) fn in_target(self, due: PartitionCounts, current: usize) -> Option<PartitionId> {
        let matches = self.is_aligned || due.target == self.partitions || due.target == due.delay_topic;
        let exists = usize::try_from(self.partition.0).is_ok_and(|index| index < current);
        (matches && exists).then_some(self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_partition_if_the_topics_match_at_one_end_of_the_delay() {
        let partition = PartitionId(3);
        let target_id = common::TopicId(uuid::Uuid::nil());
        let due = |target, delay_topic| PartitionCounts { delay_topic, target, target_id };
        let aligned = Placement { partition, partitions: 4, is_aligned: true };
        let unaligned = Placement { is_aligned: false, ..aligned };
        assert_eq!(aligned.in_target(due(6, 4), 6), Some(partition), "the target has grown");
        assert_eq!(unaligned.in_target(due(4, 6), 4), Some(partition), "the target grew second");
        assert_eq!(unaligned.in_target(due(6, 6), 6), Some(partition), "the delay topic grew second");
        assert_eq!(unaligned.in_target(due(6, 4), 6), None, "they never matched");
        assert_eq!(aligned.in_target(due(3, 4), 3), None, "the target was replaced by a smaller one");
    }
}

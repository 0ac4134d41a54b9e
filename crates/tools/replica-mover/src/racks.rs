//! Explains why brokers have different numbers of replicas after a rebalance.

use std::collections::BTreeMap;

use metadata_core::balance::{BrokerCapacity, PartitionSize};

/// Explains the imbalance caused by racks that have different numbers of live brokers. Returns
/// `None` if all brokers can have the same number of replicas.
pub(crate) fn explain_racks(brokers: &[BrokerCapacity], partitions: &[PartitionSize]) -> Option<String> {
    let mut racks: BTreeMap<&str, usize> = BTreeMap::new();
    for broker in brokers.iter().filter(|broker| broker.is_live) {
        *racks.entry(broker.rack.as_deref()?).or_default() += 1;
    }
    let replicas = partitions.iter().map(|partition| partition.replicas.len()).max()?;
    let smallest = racks.values().min()?;
    let brokers = racks.values().sum::<usize>();
    // If there are at least as many replicas as racks, every rack holds a replica of every
    // partition. Brokers in a small rack therefore hold more replicas than average.
    if replicas < racks.len() || smallest * replicas >= brokers {
        return None;
    }
    let (largest, size) = racks.iter().max_by_key(|(_, size)| **size)?;
    Some(format!(
        "Each rack has a replica of each partition, so the numbers of replicas differ. The {size} brokers of \
         rack `{largest}` share those of their rack: each has about 1/{size} of them."
    ))
}

#[cfg(test)]
mod tests {
    use common::{BrokerId, PartitionId, TopicName};

    use super::*;

    fn explain(racks: &[Option<&str>], replicas: i32) -> Option<String> {
        let broker = |(id, rack): (i32, &Option<&str>)| BrokerCapacity {
            broker_id: BrokerId(id),
            rack: rack.map(str::to_owned),
            is_live: true,
            free_bytes: u64::MAX,
            replica_bytes_max: u64::MAX,
        };
        let brokers: Vec<BrokerCapacity> = (1..).zip(racks).map(broker).collect();
        let partition = PartitionSize {
            topic_name: TopicName::new("orders").unwrap(),
            topic_id: common::TopicId(Default::default()),
            partition: PartitionId(0),
            replicas: (1..=replicas).map(BrokerId).collect(),
            bytes: 0,
        };
        explain_racks(&brokers, &[partition])
    }

    #[test]
    fn only_racks_that_limit_the_balance_are_explained() {
        let unequal = [Some("a"), Some("b"), Some("c"), Some("a")];
        let text = explain(&unequal, 3).unwrap();
        assert!(text.contains("The 2 brokers of rack `a`") && text.contains("about 1/2"), "{text}");
        assert_eq!(explain(&unequal, 2), None, "the planner can choose the racks");
        assert_eq!(explain(&[Some("a"), Some("b"), Some("c")], 3), None);
        assert_eq!(explain(&[Some("a"), Some("a"), Some("a")], 3), None);
        assert_eq!(explain(&[Some("a"), Some("b"), Some("a"), None], 3), None);
    }
}

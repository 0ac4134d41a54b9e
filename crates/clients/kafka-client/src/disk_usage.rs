//! DescribeLogDirs: a broker's replica sizes and free disk space.

use std::collections::BTreeMap;

use common::{BrokerId, PartitionId};
use kafka_wire::messages::DescribeLogDirsRequest;

use crate::{
    cluster::{Cluster, ClusterError},
    offsets::TopicPartition,
};

/// The disk usage of a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// The size of each replica in bytes.
    pub replicas: BTreeMap<TopicPartition, u64>,
    /// The free space in bytes; `None` if the broker does not report it.
    pub free_bytes: Option<u64>,
    /// The most free space in any single data directory. This matters because a replica cannot span
    /// directories.
    pub largest_free_bytes: Option<u64>,
}

impl Cluster {
    /// Returns the disk usage of a broker, which must be in the cached metadata.
    ///
    /// # Errors
    /// Returns an error if the broker does not respond or refuses.
    pub async fn disk_usage(&self, broker: BrokerId) -> Result<DiskUsage, ClusterError> {
        let request = DescribeLogDirsRequest { topics: None };
        let response = self.connection(broker).await?.call(&request).await?;
        if !response.error_code.is_none() {
            let action = format!("reading the disk usage of broker {broker}");
            return Err(ClusterError::Refused { action, code: response.error_code, message: None });
        }
        let mut usage = DiskUsage::default();
        for directory in response.results {
            if let Ok(free) = u64::try_from(directory.usable_bytes) {
                usage.free_bytes = Some(usage.free_bytes.unwrap_or_default().saturating_add(free));
                usage.largest_free_bytes = usage.largest_free_bytes.max(Some(free));
            }
            for topic in directory.topics {
                let settled = topic.partitions.into_iter().filter(|partition| !partition.is_future_key);
                usage.replicas.extend(settled.map(|partition| {
                    let id = TopicPartition::new(topic.name.clone(), PartitionId(partition.partition_index));
                    (id, u64::try_from(partition.partition_size).unwrap_or_default())
                }));
            }
        }
        Ok(usage)
    }
}

/// Returns each partition's size, taken from its largest replica because new replicas may still be
/// catching up.
pub fn partition_sizes(usage: &BTreeMap<BrokerId, DiskUsage>) -> BTreeMap<&TopicPartition, u64> {
    let mut sizes = BTreeMap::new();
    for (partition, bytes) in usage.values().flat_map(|usage| &usage.replicas) {
        let size: &mut u64 = sizes.entry(partition).or_default();
        *size = (*size).max(*bytes);
    }
    sizes
}

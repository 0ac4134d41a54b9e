//! Reads the sizes of replicas and the free space of brokers.

use std::collections::BTreeMap;

use common::{BrokerId, BrokerStatus};
use futures_util::future::join_all;
use http_api::{BrokerInfo, reassignments::ReassignmentInfo};
use kafka_client::{Address, Cluster, ClusterError, DiskUsage, TopicPartition, disk_usage::partition_sizes};
use serde::Serialize;

/// Requests the disk usage of all ONLINE brokers.
#[derive(Debug)]
pub struct DiskReader {
    cluster: Cluster,
    brokers: Vec<BrokerId>,
}

/// The data of all new replicas of one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyProgress {
    /// The size that they will have.
    pub bytes: u64,
    /// The part that they still have to copy.
    pub missing_bytes: u64,
}

impl DiskReader {
    /// Creates a reader for the brokers that are ONLINE. `connect` receives their addresses.
    pub fn new(brokers: &[BrokerInfo], connect: impl FnOnce(Vec<Address>) -> Cluster) -> Self {
        let online = || brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        Self {
            cluster: connect(online().flat_map(BrokerInfo::kafka_addresses).map(Address::from).collect()),
            brokers: online().map(|broker| broker.broker_id).collect(),
        }
    }

    /// Returns the disk usage of each broker that responds.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub async fn read(&self) -> Result<BTreeMap<BrokerId, DiskUsage>, ClusterError> {
        // The metadata contains the addresses of all brokers.
        self.cluster.refresh([], self.cluster.generation()).await?;
        let requests = self
            .brokers
            .iter()
            .copied()
            .map(|id| async move { Some((id, self.cluster.disk_usage(id).await.ok()?)) });
        Ok(join_all(requests).await.into_iter().flatten().collect())
    }

    /// Returns the progress of each move, in the same order.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub async fn copies(&self, moving: &[ReassignmentInfo]) -> Result<Vec<CopyProgress>, ClusterError> {
        let usage = self.read().await?;
        let sizes = partition_sizes(&usage);
        let copies = moving.iter().map(|it| {
            let partition = TopicPartition::new(it.topic_name.as_str(), it.partition);
            let size = sizes.get(&partition).copied().unwrap_or_default();
            it.reassignment.adding.iter().fold(CopyProgress::default(), |sum, id| {
                let copied = usage.get(id).and_then(|disk| disk.replicas.get(&partition).copied());
                let missing = size.saturating_sub(copied.unwrap_or_default());
                CopyProgress {
                    bytes: sum.bytes.saturating_add(size),
                    missing_bytes: sum.missing_bytes.saturating_add(missing),
                }
            })
        });
        Ok(copies.collect())
    }
}

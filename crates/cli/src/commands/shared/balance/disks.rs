//! Reads the sizes of replicas and the free space of brokers.

use std::collections::BTreeMap;

use common::{BrokerId, BrokerStatus};
use futures_util::future::join_all;
use http_api::BrokerInfo;
use kafka_client::{Address, Cluster, DiskUsage};

use crate::{connection::ConnectionArgs, exit::Failure, kafka::BootstrapArgs};

/// Requests the disk usage of all ONLINE brokers.
#[derive(Debug)]
pub(super) struct DiskReader {
    cluster: Cluster,
    brokers: Vec<BrokerId>,
}

impl DiskReader {
    /// Creates a reader for the brokers that are ONLINE.
    pub(super) fn new(brokers: &[BrokerInfo], connection: &ConnectionArgs) -> Self {
        let online = || brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
        let addresses = online().flat_map(BrokerInfo::kafka_addresses).map(Address::from);
        Self {
            cluster: Cluster::new(addresses, BootstrapArgs::cluster_options(connection)),
            brokers: online().map(|broker| broker.broker_id).collect(),
        }
    }

    /// Returns the disk usage of each broker that responds.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub(super) async fn read(&self) -> Result<BTreeMap<BrokerId, DiskUsage>, Failure> {
        // The metadata contains the addresses of all brokers.
        self.cluster.refresh([], self.cluster.generation()).await?;
        let requests = self
            .brokers
            .iter()
            .map(|id| async move { Some((*id, self.cluster.disk_usage(*id).await.ok()?)) });
        Ok(join_all(requests).await.into_iter().flatten().collect())
    }
}

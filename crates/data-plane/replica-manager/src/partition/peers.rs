//! Queries to other replicas and to the controllers, for decisions that must not rely on metadata
//! that may be stale.

use std::sync::Arc;

use common::{BrokerId, LeaderEpoch, Offset};
use http_api::ClusterMetadata;
use kafka_client::{Address, BrokerConnections, Connection, ConnectionOptions};
use kafka_wire::messages::{
    ListOffsetsRequest,
    list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
};
use metadata_cache::image::SharedImage;
use metadata_client::{MetadataClient, api};
use tokio::time::Instant;

use super::PartitionName;

/// The `ReplicaId` with which ListOffsets reads the log of the receiver, even if it is a follower.
pub const THIS_REPLICA: i32 = -2;

/// The timestamp with which ListOffsets returns the offset up to which a replica is compacted.
/// Kafka does not have it.
pub const COMPACTED_TIMESTAMP: i64 = -1000;

/// The timestamp with which ListOffsets fails if the disk of a replica is full, and otherwise
/// returns the end of its log. Kafka does not have it.
pub const HAS_SPACE_TIMESTAMP: i64 = -1001;

/// The timestamp with which ListOffsets returns the end of a log.
pub(crate) const LATEST_TIMESTAMP: i64 = -1;

/// Sends the queries. Callers limit the time that they wait.
#[derive(Debug)]
pub(crate) struct Peers {
    image: SharedImage,
    metadata: MetadataClient,
    connections: BrokerConnections,
    /// The image has all changes from before this time. Locked during a request, so that a broker
    /// has at most one in flight.
    synced_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Peers {
    pub(crate) fn new(image: SharedImage, metadata: MetadataClient, options: ConnectionOptions) -> Self {
        Self { image, metadata, connections: BrokerConnections::new(options), synced_at: Default::default() }
    }

    /// Looks up an offset in the replica on `broker`. Returns `None` if the replica does not
    /// respond, or if it is in another leader epoch.
    pub(crate) async fn offset(
        &self,
        broker: BrokerId,
        name: &PartitionName,
        epoch: LeaderEpoch,
        timestamp: i64,
    ) -> Option<Offset> {
        let partition = ListOffsetsPartition {
            partition_index: name.partition.0,
            current_leader_epoch: epoch.0,
            timestamp,
        };
        let topics = vec![ListOffsetsTopic { name: name.topic.to_string(), partitions: vec![partition] }];
        let request =
            ListOffsetsRequest { replica_id: THIS_REPLICA, topics, ..ListOffsetsRequest::default() };
        let response = self.connection(broker).await?.call(&request).await.ok()?;
        let found = response.topics.first()?.partitions.first()?;
        found.error_code.is_none().then_some(Offset(found.offset))
    }

    async fn connection(&self, broker: BrokerId) -> Option<Arc<Connection>> {
        let address = Address::from(self.image.kafka_address_of(broker)?);
        let opened = self.connections.shared(broker, &address).await;
        opened.inspect_err(|error| tracing::debug!(event = "replication.query_failed", %broker, "cannot connect: {error}")).ok()
    }

    /// Returns the metadata of a partition, with all changes that were committed before `since`.
    /// Returns `None` without a quorum, or if the partition no longer exists.
    pub(crate) async fn latest_metadata(
        &self,
        name: &PartitionName,
        since: Instant,
    ) -> Option<common::Partition> {
        let mut synced_at = self.synced_at.lock().await;
        if synced_at.is_none_or(|synced_at| synced_at <= since) {
            let started = Instant::now();
            let version =
                match self.metadata.call(&api::latest_cluster_since(self.image.version())).await.ok()? {
                    ClusterMetadata::Deltas(deltas) => deltas.version,
                    ClusterMetadata::Full(image) => image.version,
                };
            self.image.wait_for(|state| (state.version() >= version).then_some(())).await;
            *synced_at = Some(started);
        }
        drop(synced_at);
        let index = usize::try_from(name.partition.0).ok()?;
        self.image.read(|state| state.topic_by_id(name.topic_id)?.partitions.get(index).cloned())
    }
}

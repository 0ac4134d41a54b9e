//! Brokers: their registration, and the controller's information about them.

use common::{
    Broker, BrokerCapacity, BrokerEpoch, BrokerId, BrokerPublicKey, BrokerStatus, Demotion, DirectoryId,
    DirectoryStamp, Endpoint, IncarnationId, Listener, MetadataVersion,
};
use metadata_core::health::BrokerCondition;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ControllerInfo;

/// `POST /api/v1/metadata/brokers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegisterBrokerRequest {
    /// Id from the broker's configuration.
    #[schema(example = 101)]
    pub broker_id: BrokerId,
    /// Host name or address at which other processes reach the broker.
    #[schema(example = "localhost")]
    pub host: String,
    /// Port of the REST API.
    #[schema(example = 8081)]
    pub port: u16,
    /// Port of the first Kafka listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = 19092)]
    pub kafka_port: Option<u16>,
    /// The Kafka listeners with their advertised addresses. The first one is used for inter-broker
    /// traffic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
    /// Failure domain for replica placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Whether the broker has an object store for tiered topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_storage: bool,
    /// The limits on topics and replicas. Without them, the broker accepts any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<BrokerCapacity>,
    /// Random ID that identifies this run of the process.
    pub incarnation_id: IncarnationId,
    /// Random id assigned to the data directory when it is created. If it differs from the id in
    /// the last registration, the broker has lost its data. Its replicas are then treated as out of
    /// sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_id: Option<DirectoryId>,
    /// Stamps of the data directory, oldest first: the last stamp that a controller confirmed, then
    /// all newer ones. If the list lacks the stamp known to the controllers, the directory is an
    /// older copy. The broker's replicas are then treated as out of sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub directory_stamps: Vec<DirectoryStamp>,
}

/// Response to a registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegisterBrokerResponse {
    /// Id of the registered broker.
    pub broker_id: BrokerId,
    /// Epoch of the registration. The broker includes it in all later requests.
    pub broker_epoch: BrokerEpoch,
    /// Whether the broker registered with a different disk, or an older copy of its disk. Its
    /// replicas are then not in sync until they have caught up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_lost: bool,
    /// Metadata version after the registration.
    pub metadata_version: MetadataVersion,
    /// The controller that accepted the registration.
    pub controller_info: ControllerInfo,
}

/// A broker, as returned by the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerInfo {
    /// Broker id.
    pub broker_id: BrokerId,
    /// Epoch of the current registration.
    pub broker_epoch: BrokerEpoch,
    /// Identifies the run of the process that registered.
    pub incarnation_id: IncarnationId,
    /// Id of the broker's data directory, if the broker sent it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_id: Option<DirectoryId>,
    /// Epoch of the last registration with a different disk, or an older copy of the disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_lost_at: Option<BrokerEpoch>,
    /// The public key used to verify requests from this broker, if it registered one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<BrokerPublicKey>,
    /// Host name or address.
    pub host: String,
    /// Port of the REST API.
    pub port: u16,
    /// Port of the first Kafka listener, if there is one.
    pub kafka_port: Option<u16>,
    /// The Kafka listeners with their advertised addresses. The first one is used for inter-broker
    /// traffic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
    /// Failure domain.
    pub rack: Option<String>,
    /// Whether the broker has an object store for tiered topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_storage: bool,
    /// The limits on topics and replicas. Without them, the broker accepts any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<BrokerCapacity>,
    /// Status of the broker.
    pub status: BrokerStatus,
    /// Set while the cluster goes around the broker, because it is slow or half connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demotion: Option<Box<Demotion>>,
    /// The present state of a broker that is demoted or has a symptom. Only the controller returns
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<BrokerCondition>,
    /// Whether the broker gets no new replicas, because it has the setting `cordoned.log.dirs`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cordoned: bool,
    /// Time of the last heartbeat, in Unix milliseconds. Only the controller returns it, and only
    /// after the first heartbeat in its term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_heartbeat: Option<u64>,
    /// Version of the broker's metadata image, from its last heartbeat. Only the controller returns
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_version: Option<MetadataVersion>,
    /// Time at which the broker last had the newest metadata, in Unix milliseconds. Only the
    /// controller returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_caught_up: Option<u64>,
    /// Number of partitions that the broker leads. Without Describe permission on the cluster, this
    /// and the replica count cover only the topics visible to the caller.
    pub leader_partitions: usize,
    /// Number of replicas on the broker.
    pub replica_partitions: usize,
}

impl BrokerInfo {
    /// Creates the response for `broker` with its partition counts.
    pub fn new(broker: &Broker, leader_partitions: usize, replica_partitions: usize) -> Self {
        Self {
            broker_id: broker.broker_id,
            broker_epoch: broker.broker_epoch,
            incarnation_id: broker.incarnation_id,
            directory_id: broker.directory_id,
            disk_lost_at: broker.disk_lost_at,
            public_key: broker.public_key,
            host: broker.host.clone(),
            port: broker.port,
            kafka_port: broker.kafka_port,
            listeners: broker.listeners.clone(),
            rack: broker.rack.clone(),
            remote_storage: broker.remote_storage,
            capacity: broker.capacity,
            status: broker.status,
            demotion: broker.demotion.clone(),
            condition: None,
            cordoned: false,
            last_heartbeat: None,
            metadata_version: None,
            last_caught_up: None,
            leader_partitions,
            replica_partitions,
        }
    }

    /// Returns the base URL of the broker's REST API.
    pub fn url(&self) -> String {
        Endpoint::new(&self.host, self.port).url()
    }

    /// Returns the addresses of all Kafka listeners.
    pub fn kafka_addresses(&self) -> Vec<Endpoint> {
        if self.listeners.is_empty() {
            return self.kafka_port.map(|port| Endpoint::new(&self.host, port)).into_iter().collect();
        }
        self.listeners.iter().map(Listener::endpoint).collect()
    }
}

impl From<BrokerInfo> for Broker {
    fn from(info: BrokerInfo) -> Self {
        Self {
            broker_id: info.broker_id,
            broker_epoch: info.broker_epoch,
            incarnation_id: info.incarnation_id,
            directory_id: info.directory_id,
            directory_stamp: None,
            disk_lost_at: info.disk_lost_at,
            public_key: info.public_key,
            host: info.host,
            port: info.port,
            kafka_port: info.kafka_port,
            listeners: info.listeners,
            rack: info.rack,
            remote_storage: info.remote_storage,
            capacity: info.capacity,
            status: info.status,
            demotion: info.demotion,
        }
    }
}

//! The brokers' part of the control plane: notifications from the controller, and the state of a
//! broker.

use std::collections::BTreeMap;

use common::{
    BrokerEpoch, BrokerId, BrokerStatus, DirectoryId, IncarnationId, LeaderEpoch, MetadataVersion, NodeId,
    PartitionId, QuorumId, Term, TopicId, TopicName,
};
use metadata_core::StoredLog;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Reason for a notification from the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum UpdateType {
    /// The sender has become the controller.
    ControllerChanged,
    /// The metadata has a newer version.
    MetadataChanged,
}

/// `POST /api/v1/storage/metadata`: a hint that the broker should contact the controller now. The
/// broker does not trust the values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetadataPush {
    /// Reason for the notification.
    pub update_type: UpdateType,
    /// The newest metadata version.
    pub version: MetadataVersion,
    /// Node id of the sender.
    pub controller_id: NodeId,
    /// Base URL of the sender's REST API.
    pub controller_url: String,
    /// Term of the sender. The broker ignores a term that is older than one it has seen.
    pub controller_term: Term,
    /// The sender's wall clock in Unix milliseconds.
    pub timestamp: u64,
}

/// Response to a notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PushAck {
    /// `false` if the controllers did not confirm the new term or version in time.
    pub success: bool,
    /// Id of the broker.
    pub broker_id: BrokerId,
    /// Whether the term or version was new and is confirmed. `false` if the broker ignored it.
    pub applied: bool,
}

/// `GET /api/v1/storage/status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageStatus {
    /// Id of the broker.
    pub broker_id: BrokerId,
    /// Identifies this run of the process. It changes with each start.
    pub incarnation_id: IncarnationId,
    /// Epoch of the broker's registration. `null` before the first registration.
    pub broker_epoch: Option<BrokerEpoch>,
    /// Status that the controller last reported. `null` before the first registration.
    pub status: Option<BrokerStatus>,
    /// The current controller. `null` while the broker searches for it.
    pub controller: Option<FollowedController>,
    /// Version of the broker's metadata image.
    pub metadata_version: MetadataVersion,
    /// The last wall time that the broker accepted, continued on its monotonic clock, in Unix
    /// milliseconds. `null` if it has never accepted one.
    pub trusted_time: Option<i64>,
    /// Result of recent heartbeats.
    pub heartbeat: HeartbeatStatus,
    /// Replicas that are assigned to the broker.
    pub partitions: Vec<ReplicaStatus>,
}

/// The controller that a broker sends its heartbeats to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FollowedController {
    /// Node id.
    pub id: NodeId,
    /// Base URL of the node's REST API.
    pub url: String,
    /// Term of the controller.
    pub term: Term,
}

/// Result of a broker's recent heartbeats.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatStatus {
    /// Time of the last successful heartbeat, in Unix milliseconds. `null` if none has succeeded
    /// yet.
    pub last_success: Option<u64>,
    /// Number of failed heartbeats since the last success.
    pub consecutive_failures: u32,
    /// How often the broker has searched for the controller since it started.
    pub rediscoveries: u64,
}

/// Role of a replica in its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ReplicaRole {
    /// The replica leads the partition.
    Leader,
    /// The replica follows another broker.
    Follower,
    /// The partition has no leader.
    Offline,
}

/// A replica on a broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaStatus {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Id of the topic.
    pub topic_id: TopicId,
    /// Partition id.
    pub partition: PartitionId,
    /// Role of the replica.
    pub role: ReplicaRole,
    /// Broker id of the partition leader, if there is one.
    pub leader: Option<BrokerId>,
    /// Leader epoch of the partition.
    pub leader_epoch: LeaderEpoch,
    /// Whether the replica is in sync.
    pub in_sync: bool,
    /// The storage problem of this replica, if it has one. If its disk failed, the replica accepts
    /// no records and leaves the ISR, unless it is the last member. Damaged records are repaired
    /// from other replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_error: Option<String>,
    /// The size of the partition in object storage. Only the leader of a tiered partition
    /// reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<TierStatus>,
    /// Why the oldest records have not been deleted, in words. Only the leader of a partition with
    /// records reports it, and only if the request names the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_because: Option<String>,
}

/// Parameters of `GET /api/v1/storage/status`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default)]
#[into_params(parameter_in = Query)]
pub struct StatusQuery {
    /// List only the replicas of this topic, and say why their oldest records are kept.
    pub topic: Option<String>,
}

/// The size of a partition or topic in object storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TierStatus {
    /// Size of the copied records in bytes.
    pub copied_bytes: u64,
    /// Total size of the segments that have not been copied yet, in bytes.
    pub waiting_bytes: u64,
}

/// `GET /api/v1/storage/disks`: a data directory and its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskStatus {
    /// Path of the data directory.
    pub path: String,
    /// Identifies the disk among those of this broker. Directories can share one.
    pub device: Option<u64>,
    /// Why the directory is not available.
    pub error: Option<String>,
    /// Size of the disk in bytes.
    pub total_bytes: Option<u64>,
    /// Free space of the disk in bytes.
    pub free_bytes: Option<u64>,
    /// Set while the disk is full or almost full, of bytes or of inodes.
    pub shortage: Option<String>,
    /// Bytes per second that the disk has lost in the last minute. Negative if it has gained space.
    pub growth: Option<i64>,
    /// Set while the disk is about to fill.
    pub forecast: Option<DiskForecast>,
    /// Size of the replicas in the directory in bytes, by topic. The entry `(others)` is the sum of
    /// the topics that the user may not describe.
    pub topics: BTreeMap<String, u64>,
}

impl DiskStatus {
    /// Returns the size of all replicas in the directory in bytes.
    pub fn data_bytes(&self) -> u64 {
        self.topics.values().copied().fold(0, u64::saturating_add)
    }
}

/// When a disk will be full, if it keeps losing space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskForecast {
    /// Time until the broker refuses producers, in milliseconds.
    pub full_in_ms: u64,
    /// The average loss during `observedMs`.
    pub bytes_per_second: u64,
    /// The period that the forecast is based on, in milliseconds.
    pub observed_ms: u64,
    /// Free space of the disk in bytes.
    pub free_bytes: u64,
}

/// `GET /api/v1/storage/logs`: the information that a broker provides for metadata recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoredLogList {
    /// Id of the broker.
    pub broker_id: BrokerId,
    /// Id of the broker's first data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory_id: Option<DirectoryId>,
    /// Id of the quorum to which the logs belong. `null` if the broker has never joined one.
    pub quorum_id: Option<QuorumId>,
    /// Version of the broker's metadata, in memory or on disk. 0 if it has none.
    pub metadata_version: MetadataVersion,
    /// Time of the change with this version, in Unix milliseconds. `null` if it is unknown.
    pub metadata_changed_at: Option<u64>,
    /// Timeline of that change. `null` if it is unknown.
    pub metadata_timeline: Option<u64>,
    /// Highest metadata version that a controller has reported since the broker started.
    pub known_version: MetadataVersion,
    /// Highest controller term seen since the broker started.
    pub controller_term: Term,
    /// Node id of the last controller.
    pub controller_id: Option<NodeId>,
    /// URL of the last controller.
    pub controller_url: Option<String>,
    /// Whether a quorum has refused the broker, because it lacks the broker's last change.
    #[serde(default)]
    pub refused: bool,
    /// All logs on the disk.
    pub logs: Vec<StoredLog>,
    /// Log directories that cannot be read, each with the reason.
    pub unreadable: Vec<String>,
}

//! `POST /api/v1/metadata/heartbeat/{brokerId}`: periodic heartbeats from brokers.

use common::{BrokerEpoch, BrokerStatus, MetadataVersion, NodeId, PartitionId, Term, TopicName};
use metadata_core::health::HealthReport;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A heartbeat. An empty body is treated as a heartbeat with the current epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeartbeatRequest {
    /// Epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// Version of the broker's metadata image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_version: Option<MetadataVersion>,
    /// The broker is shutting down. The controller moves its partition leaderships to other
    /// brokers.
    #[serde(default)]
    pub want_shutdown: bool,
    /// With `wantShutdown`: the broker stays ONLINE while one of its partitions lacks another
    /// replica, unless all brokers are shutting down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_if_safe: bool,
    /// With `onlyIfSafe`: the broker will soon stop without a grant. If other brokers wait, too,
    /// the controller lets them stop one at a time, although a failed broker is still missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deadline_is_near: bool,
    /// Replicas on the broker, for information only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<Vec<HeldPartition>>,
    /// The broker's measurements. A broker without them is never demoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthReport>,
}

/// A replica on a broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeldPartition {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Partition id.
    pub partition: PartitionId,
}

/// Response to a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatResponse {
    /// `false` if the heartbeat was ignored, because it lacks the signature of the broker.
    pub success: bool,
    /// The newest metadata version. Brokers with an older version pull the changes.
    pub metadata_version: MetadataVersion,
    /// Node id of the controller.
    pub controller_id: NodeId,
    /// Term of the controller.
    pub controller_term: Term,
    /// Status of the broker. A draining broker can stop when it no longer leads a partition.
    pub broker_status: BrokerStatus,
    /// In response to `onlyIfSafe`: the reason why the broker must wait. If the broker is draining,
    /// a warning about partitions that can never spare a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown_notice: Option<String>,
    /// The base URLs of the metadata nodes that can become the next controller.
    #[serde(default)]
    pub voters: Vec<String>,
    /// The controller's wall clock in Unix milliseconds.
    pub timestamp: u64,
}

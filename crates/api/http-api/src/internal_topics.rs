//! `POST /api/v1/metadata/internal-topics`: creates an internal topic when a broker first needs it.

use std::collections::BTreeMap;

use common::{BrokerEpoch, BrokerId, TopicName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An internal topic to create. The response is the same as for other topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateInternalTopicRequest {
    /// Id of the broker that requests the topic.
    pub broker_id: BrokerId,
    /// Epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// Name of the topic: `__consumer_offsets` or `__transaction_state`.
    pub topic_name: TopicName,
    /// Number of partitions.
    pub num_partitions: i32,
    /// Number of replicas per partition.
    pub replication_factor: i16,
    /// Settings, keyed by their Kafka names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
}

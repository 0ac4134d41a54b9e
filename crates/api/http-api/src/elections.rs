//! `POST /api/v1/metadata/elections`: moves leadership back to preferred leaders. It can also elect
//! an out-of-sync leader for partitions that have none.

use common::{BrokerId, MetadataVersion, PartitionId, TopicName};
use metadata_core::outcome::{Election, ElectionResult};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The partitions and the kind of election.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ElectLeadersRequest {
    /// The partitions. Default: all.
    #[serde(default)]
    pub partitions: Vec<PartitionRef>,
    /// Elect an online replica for partitions without a leader, even if it is not in sync. This can
    /// lose acknowledged records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unclean: bool,
}

/// Identifies a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PartitionRef {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Partition id.
    pub partition: PartitionId,
}

/// The result of an election request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ElectLeadersResponse {
    /// Number of partitions whose leader changed.
    pub elected: usize,
    /// Metadata version after the elections.
    pub metadata_version: MetadataVersion,
    /// The result for each partition in the request, in the same order.
    #[serde(default)]
    pub results: Vec<PartitionElection>,
}

/// The result of the election for one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionElection {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Partition id.
    pub partition: PartitionId,
    /// The result.
    pub result: Election,
    /// The partition's leader after the election.
    pub leader: Option<BrokerId>,
}

impl From<ElectionResult> for PartitionElection {
    fn from(ElectionResult { topic_name, partition, result, leader }: ElectionResult) -> Self {
        Self { topic_name, partition, result, leader }
    }
}

//! The per-partition result in responses to requests that change several partitions.

use common::{Partition, PartitionId, TopicName};
use metadata_core::outcome::PartitionResult;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Problem;

/// The result of changing one partition. It has either `state` or `problem`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionChangeResult {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Partition id.
    pub partition: PartitionId,
    /// State of the partition after the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Partition>,
    /// Why the change was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

impl From<PartitionResult> for PartitionChangeResult {
    fn from(PartitionResult { topic_name, partition, result }: PartitionResult) -> Self {
        let (state, problem) = match result {
            Ok(state) => (Some(state), None),
            Err(rejection) => (None, Some(rejection.into())),
        };
        Self { topic_name, partition, state, problem }
    }
}

//! `/api/v1/metadata/reassignments`: moving replicas to other brokers (KIP-455).

use common::{BrokerId, MetadataVersion, PartitionId, Reassignment, Topic, TopicId, TopicName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::PartitionChangeResult;

/// `POST`: reassignments to start or cancel. Each one succeeds or fails independently.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReassignRequest {
    /// The reassignments.
    pub reassignments: Vec<ReassignmentRequest>,
    /// Whether to return the results without changing anything. Default: `false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// A reassignment of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReassignmentRequest {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// If this is set, a later topic with the same name is not changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<TopicId>,
    /// Partition id.
    pub partition: PartitionId,
    /// The new replicas, preferred leader first. `null` or absent cancels the current reassignment.
    #[serde(default)]
    pub replicas: Option<Vec<BrokerId>>,
}

/// The results of the reassignments, in request order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReassignResponse {
    /// Metadata version after the changes.
    pub metadata_version: MetadataVersion,
    /// One result per reassignment. `state` has no `reassignment` if no replica has to move.
    pub results: Vec<PartitionChangeResult>,
}

/// `GET`: a reassignment in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReassignmentInfo {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Id of the topic.
    pub topic_id: TopicId,
    /// Partition id.
    pub partition: PartitionId,
    /// All replicas. Those that are being added come last.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas that are being added and removed.
    #[serde(flatten)]
    pub reassignment: Reassignment,
}

impl ReassignmentInfo {
    /// Returns a topic's ongoing reassignments.
    pub fn of(topic: &Topic) -> impl Iterator<Item = Self> {
        topic.partitions.iter().filter_map(|partition| {
            Some(Self {
                topic_name: topic.topic_name.clone(),
                topic_id: topic.topic_id,
                partition: partition.id,
                replicas: partition.replicas.clone(),
                isr: partition.isr.clone(),
                reassignment: partition.reassignment.as_deref()?.clone(),
            })
        })
    }
}

//! Topics: create, read and alter. Also the leader of a partition.

use std::collections::BTreeMap;

use common::{BrokerId, LeaderEpoch, Partition, Topic, TopicId, TopicName, TopicSummary};
pub use metadata_core::DeletedTopic;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `POST /api/v1/metadata/topics`. Numeric types are wider than the valid ranges, so an
/// out-of-range value gets a specific error code instead of a type error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateTopicRequest {
    /// Name of the topic: 1 to 249 characters of `a-z A-Z 0-9 . _ -`.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// Number of partitions. Default: 1. `partitionCount` is an alias.
    #[serde(default, alias = "partitionCount", skip_serializing_if = "Option::is_none")]
    #[schema(example = 3)]
    pub num_partitions: Option<i64>,
    /// Number of replicas per partition. Default: 3, at most the number of brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = 3)]
    pub replication_factor: Option<i64>,
    /// Settings, keyed by their Kafka names. All values are strings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
    /// Replicas of each partition, preferred leader first. Default: automatic placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

impl CreateTopicRequest {
    /// Returns the default replication factor in a cluster with this number of brokers.
    pub fn default_replication_factor(brokers: usize) -> i16 {
        i16::try_from(brokers).unwrap_or(i16::MAX).clamp(1, 3)
    }
}

/// `PATCH /api/v1/metadata/topics/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterTopicRequest {
    /// Fail with `UNKNOWN_TOPIC` unless the topic has this id. A recreated topic has another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<TopicId>,
    /// New number of partitions. It can only increase.
    #[serde(default, alias = "partitionCount", skip_serializing_if = "Option::is_none")]
    #[schema(example = 6)]
    pub num_partitions: Option<i64>,
    /// New values of settings. `null` restores the default. Other settings do not change.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, Option<String>>,
    /// Replicas of each new partition, preferred leader first. Default: automatic placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// `POST /api/v1/metadata/deleted-topics/{id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreTopicRequest {
    /// New name of the topic. Default: its original name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "orders-old")]
    pub topic_name: Option<String>,
    /// Restore the topic even if it has lost disks or replicas, or if its default retention or
    /// compaction may have become stricter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// `POST /api/v1/metadata/leader-epochs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RaiseLeaderEpochsRequest {
    /// Name of the topic.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// The new leader epoch. It applies to every partition whose current epoch is lower.
    pub leader_epoch: LeaderEpoch,
}

/// A topic, as returned by the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicInfo {
    /// Name of the topic.
    pub topic_name: TopicName,
    /// Id of the topic. A new topic with the same name gets a new id.
    pub topic_id: TopicId,
    /// Number of partitions.
    pub num_partitions: usize,
    /// Number of replicas per partition when the topic was created.
    pub replication_factor: i16,
    /// Settings that differ from the defaults. Omitted unless the caller has `DescribeConfigs`
    /// permission.
    #[serde(default)]
    pub configs: BTreeMap<String, String>,
    /// Partitions, sorted by id.
    pub partitions: Vec<Partition>,
}

impl TopicInfo {
    /// Counts the partitions by their state.
    pub fn summary(&self) -> TopicSummary {
        TopicSummary::of(&self.partitions)
    }

    /// Returns the smallest number of replicas among the partitions. It differs from
    /// `replication_factor` after replicas were added or removed.
    pub fn current_replication_factor(&self) -> i16 {
        let replicas = self.summary().replication_factor;
        replicas.and_then(|replicas| i16::try_from(replicas).ok()).unwrap_or(self.replication_factor)
    }
}

impl From<Topic> for TopicInfo {
    #[inline]
    fn from(topic: Topic) -> Self {
        Self {
            num_partitions: topic.partitions.len(),
            topic_name: topic.topic_name,
            topic_id: topic.topic_id,
            replication_factor: topic.replication_factor,
            configs: topic.configs,
            partitions: topic.partitions,
        }
    }
}

impl From<TopicInfo> for Topic {
    #[inline]
    fn from(info: TopicInfo) -> Self {
        Self {
            topic_name: info.topic_name,
            topic_id: info.topic_id,
            replication_factor: info.replication_factor,
            configs: info.configs,
            partitions: info.partitions,
        }
    }
}

/// [`TopicInfo`] with borrowed fields, to serialize many topics without copying them.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicRef<'a> {
    topic_name: &'a TopicName,
    topic_id: TopicId,
    num_partitions: usize,
    replication_factor: i16,
    #[serde(skip_serializing_if = "Option::is_none")]
    configs: Option<&'a BTreeMap<String, String>>,
    partitions: &'a [Partition],
}

impl TopicRef<'_> {
    /// Omits the settings, for users who may not see them.
    #[must_use]
    pub fn without_configs(self) -> Self {
        Self { configs: None, ..self }
    }
}

impl<'a> From<&'a Topic> for TopicRef<'a> {
    #[inline]
    fn from(topic: &'a Topic) -> Self {
        Self {
            topic_name: &topic.topic_name,
            topic_id: topic.topic_id,
            num_partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor,
            configs: Some(&topic.configs),
            partitions: &topic.partitions,
        }
    }
}

/// `GET /api/v1/metadata/topics/{name}/partitions/{p}/leader`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionLeader {
    /// Id of the broker that leads the partition.
    pub broker_id: BrokerId,
    /// Base URL of the broker's REST API.
    pub url: String,
    /// `host:port` of the broker's Kafka listener, if there is one.
    pub kafka_address: Option<String>,
    /// Leader epoch of the partition.
    pub leader_epoch: LeaderEpoch,
}

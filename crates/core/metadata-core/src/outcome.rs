//! The results of commands.

use std::sync::Arc;

use common::{
    Broker, BrokerEpoch, BrokerId, MetadataVersion, Partition, PartitionId, Topic, TopicId, TopicName, text,
};
use serde::{Deserialize, Serialize};
use settings::{
    broker_config::InvalidBrokerConfig, group_config::InvalidGroupConfig, topic_config::InvalidTopicConfig,
};
use utoipa::ToSchema;

/// The result of a successful command. Cheap to clone. It is stored with the request id, so that a
/// retry gets the same result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum CommandOutcome {
    /// The topic after it was created or altered.
    Topic {
        topic: Arc<Topic>,
    },
    TopicDeleted,
    /// The broker after its registration.
    Broker {
        broker: Broker,
    },
    /// The command succeeded and has no other result.
    Done {
        changed: bool,
    },
    /// One result per ISR change, in request order.
    IsrChanges {
        /// The partition after the change, or the rejection.
        results: Vec<PartitionResult>,
    },
    Elections {
        /// The number of partitions with a new leader.
        elected: usize,
        /// One result per requested partition, in request order.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        results: Vec<ElectionResult>,
    },
    /// One result per move, in request order.
    Reassignments {
        /// The partition after the change, or the rejection.
        results: Vec<PartitionResult>,
    },
    ProducerIds {
        /// The first id of the block.
        first: i64,
        count: i32,
    },
}

/// The result of a change to one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionResult {
    pub topic_name: TopicName,
    pub partition: PartitionId,
    /// The partition after the change, or the rejection.
    pub result: Result<Partition, Rejection>,
}

/// The result of one election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ElectionResult {
    pub topic_name: TopicName,
    pub partition: PartitionId,
    pub result: Election,
    /// The leader after the election.
    pub leader: Option<BrokerId>,
}

/// The result of an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Election {
    /// The partition has a new leader.
    Elected,
    /// The partition is already led by its preferred replica or, for an unclean election, has a
    /// leader (Kafka's `ELECTION_NOT_NEEDED`).
    NotNeeded,
    /// No replica can be elected (`PREFERRED_LEADER_NOT_AVAILABLE`,
    /// `ELIGIBLE_LEADERS_NOT_AVAILABLE`).
    NotAvailable,
}

/// The reason why a command was rejected. The message names the object, the value and the limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "SCREAMING_SNAKE_CASE", rename_all_fields = "camelCase")]
pub enum Rejection {
    /// The topic name is invalid or collides with another name.
    #[error("{detail}")]
    InvalidTopicName { detail: String },
    /// The number of partitions is out of range or lower than the current count.
    #[error("{detail}")]
    InvalidPartitions { detail: String },
    /// The replication factor is out of range or exceeds the number of available brokers.
    #[error("{detail}")]
    InvalidReplicationFactor { detail: String },
    #[error("{detail}")]
    InvalidAssignment { detail: String },
    /// The setting is unknown or its value is invalid.
    #[error("{detail}")]
    InvalidConfig { name: String, detail: String },
    #[error("{detail}")]
    InvalidGroupId { detail: String },
    #[error("topic `{topic_name}` already exists")]
    TopicAlreadyExists { topic_name: TopicName },
    #[error("topic `{topic_name}` does not exist")]
    UnknownTopic { topic_name: TopicName },
    /// The partition does not exist.
    #[error("topic `{topic_name}` has no partition {partition}")]
    UnknownPartition { topic_name: TopicName, partition: PartitionId },
    #[error(
        "topic `{topic_name}` is internal and cannot be {action} by clients; brokers manage it, so use another topic"
    )]
    InternalTopic {
        topic_name: TopicName,
        /// The rejected action: `created`, `altered` or `deleted`.
        action: String,
    },
    #[error(
        "topic `{topic_name}` has `deletion.protection=true`; set it to `false` to delete the topic or its \
         records"
    )]
    TopicDeletionDisabled { topic_name: TopicName },
    #[error("broker {broker_id} is not registered")]
    UnknownBroker { broker_id: BrokerId },
    #[error("broker id {broker_id} is in use by another live process (epoch {broker_epoch})")]
    DuplicateBrokerId {
        broker_id: BrokerId,
        /// The epoch of the other process.
        broker_epoch: BrokerEpoch,
    },
    /// The sender's registration has been superseded.
    #[error("broker {broker_id}: epoch {given} is not the current epoch {current}")]
    StaleBrokerEpoch { broker_id: BrokerId, given: BrokerEpoch, current: BrokerEpoch },
    /// The broker has replicas and cannot be removed.
    #[error("broker {broker_id} still has {}; drain it first", text::count(.replicas, "replica"))]
    BrokerHoldsReplicas { broker_id: BrokerId, replicas: usize },
    /// A deleted topic cannot be restored without the broker.
    #[error(
        "broker {broker_id} may have the last complete replica of the deleted topic `{topic_name}`; \
         restore the topic and drain the broker again, or run `dmq topic delete {topic_id} --purge`"
    )]
    BrokerHoldsDeletedTopic {
        broker_id: BrokerId,
        /// The name that the topic had.
        topic_name: TopicName,
        topic_id: TopicId,
    },
    #[error("{detail}")]
    InvalidRegistration { detail: String },
    /// The sender does not lead the partition, uses an old leader epoch, or refers to an earlier
    /// topic with the same name.
    #[error("{detail}")]
    FencedLeaderEpoch {
        /// A description that names the partition and the epochs.
        detail: String,
    },
    /// The partition has changed since the sender last read it.
    #[error("{detail}")]
    InvalidUpdateVersion {
        /// A description that names the partition and the epochs.
        detail: String,
    },
    /// The new ISR is invalid: it omits the leader, lists a broker twice, or includes a broker that
    /// has no replica.
    #[error("{detail}")]
    InvalidIsr { detail: String },
    /// A member of the new ISR is fenced, is draining, or belongs to a different incarnation
    /// (KIP-841, KIP-903).
    #[error("{detail}")]
    IneligibleReplica {
        /// Describes the replica and the reason.
        detail: String,
    },
    /// A move cannot be canceled, because the partition is not being reassigned.
    #[error("topic `{topic_name}` partition {partition} is not being reassigned")]
    NoReassignmentInProgress { topic_name: TopicName, partition: PartitionId },
    #[error("{detail}")]
    InvalidAcl { detail: String },
    /// The password or token is invalid.
    #[error("{detail}")]
    InvalidCredential { detail: String },
    /// The user does not exist, or does not have this password or token.
    #[error("{detail}")]
    UnknownCredential {
        /// A description that names the user.
        detail: String,
    },
    /// The user already has a token with this name.
    #[error("{detail}")]
    TokenAlreadyExists {
        /// A description that names the user and the token.
        detail: String,
    },
    #[error("{detail}")]
    InvalidQuota { detail: String },
    #[error("{detail}")]
    InvalidFeatureLevel { detail: String },
    #[error("idempotency key {request_id} was already used for another request; use a new key")]
    IdempotencyKeyReused { request_id: uuid::Uuid },
    /// The change would exceed a limit of the cluster.
    #[error("{what}: {value} exceeds the maximum of {bound}")]
    LimitExceeded {
        /// The limited quantity.
        what: String,
        /// The quantity that the change would result in.
        value: u64,
        bound: u64,
    },
}

/// A command's result, with the metadata version after the command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommandResult {
    /// The outcome, or the rejection.
    pub result: Result<CommandOutcome, Rejection>,
    /// `metadataVersion` after this command.
    pub version: MetadataVersion,
}

/// Converts errors that name an invalid setting.
macro_rules! from_invalid_config {
    ($($error:ty),+) => {$(
        impl From<$error> for Rejection {
            fn from(error: $error) -> Self {
                Self::InvalidConfig { name: error.name().to_owned(), detail: error.to_string() }
            }
        }
    )+};
}

from_invalid_config!(InvalidBrokerConfig, InvalidGroupConfig, InvalidTopicConfig);

//! Converts errors to problems of the REST API.

use common::{Offset, PartitionId};
use http_api::{ErrorCode, Problem};
use kafka_client::{ClusterError, ErrorCode as KafkaCode, ProduceError};
use record_batch::BatchError;
use replica_manager::partition::{DecompressionBusy, PartitionError};

use super::convert::UnreadableRecord;

/// Maximum length of a topic name in an error message. No valid name exceeds it.
const NAME_CHARS_MAX: usize = 249;

pub(crate) fn unknown_topic(topic: &str) -> Problem {
    let name: String = topic.chars().take(NAME_CHARS_MAX).collect();
    Problem::new(ErrorCode::UnknownTopic, format!("topic `{name}` does not exist")).with("topicName", name)
}

pub(crate) fn unknown_partition(topic: &str, partition: PartitionId, partitions: usize) -> Problem {
    let detail =
        format!("topic `{topic}` does not have partition {partition}; it has {partitions} partitions");
    Problem::new(ErrorCode::UnknownPartition, detail)
        .with("topicName", topic)
        .with("partition", partition.0)
        .with("bound", partitions)
}

/// Returns the problem for a partition without a leader.
pub(super) fn no_leader(topic: &str, partition: PartitionId) -> Problem {
    Problem::new(ErrorCode::LeaderNotAvailable, format!("partition {topic}-{partition} has no leader"))
        .with("topicName", topic)
        .with("partition", partition.0)
}

/// Returns the problem for a read that cannot decompress records because all decompression threads
/// are busy.
pub(super) fn decompression_busy(busy: &DecompressionBusy) -> Problem {
    Problem::new(ErrorCode::StorageUnavailable, busy.to_string())
}

/// Returns the problem for a record or batch that REST cannot return. `nextOffset` is the offset
/// after it.
pub(super) fn unreadable_record(
    unreadable: &UnreadableRecord,
    topic: &str,
    partition: PartitionId,
) -> Problem {
    let UnreadableRecord { error, next } = unreadable;
    let detail =
        format!("{topic}-{partition}: {error}; read it with a Kafka client, or continue at offset {next}");
    let problem = match error {
        BatchError::RecordTooLarge { size, limit, .. } => {
            Problem::new(ErrorCode::RecordTooLarge, detail).with("value", *size).with("bound", *limit)
        }
        _ => Problem::new(ErrorCode::StorageUnavailable, detail),
    };
    problem.with("topicName", topic).with("partition", partition.0).with("nextOffset", next.0)
}

/// Returns the offset at which to continue if a read failed because a batch cannot be decoded.
/// Brokers store compressed batches without decoding them, so any producer can write such a batch.
pub(crate) fn offset_after_undecodable(problem: &Problem) -> Option<Offset> {
    let next = problem.fields.get("nextOffset")?.as_i64()?;
    (problem.code == ErrorCode::StorageUnavailable).then_some(Offset(next))
}

/// Converts the error of a record that was not written, or whose result is unknown.
pub(super) fn from_produce_error(error: &ProduceError) -> Problem {
    match error {
        ProduceError::Refused { topic, partition, code, .. } => from_kafka_code(*code, error.to_string())
            .with("topicName", &**topic)
            .with("partition", partition.0),
        ProduceError::NotWritten { topic, partition, code, .. } => {
            let detail = error.to_string();
            let problem = match code {
                Some(code) => from_kafka_code(*code, detail),
                None => Problem::new(ErrorCode::LeaderUnreachable, detail),
            };
            problem.with("topicName", &**topic).with("partition", partition.0)
        }
        ProduceError::Unknown { topic, partition, .. } => {
            Problem::new(ErrorCode::CommitUnknown, error.to_string())
                .with("topicName", &**topic)
                .with("partition", partition.0)
        }
        ProduceError::TooLarge { size_bytes, request_bytes_max } => {
            Problem::new(ErrorCode::RecordTooLarge, error.to_string())
                .with("value", *size_bytes)
                .with("bound", *request_bytes_max)
        }
        ProduceError::Cluster(error) => from_cluster_error(error),
    }
}

/// Converts an error of the Kafka client.
pub(super) fn from_cluster_error(error: &ClusterError) -> Problem {
    match error {
        ClusterError::Topic { code, .. } | ClusterError::Refused { code, .. } => {
            from_kafka_code(*code, error.to_string())
        }
        ClusterError::UnknownPartition { .. } => Problem::new(ErrorCode::UnknownPartition, error.to_string()),
        ClusterError::NoLeader { .. } => Problem::new(ErrorCode::LeaderNotAvailable, error.to_string()),
        ClusterError::NoBroker { .. } | ClusterError::UnknownBroker(_) | ClusterError::Call(_) => {
            Problem::new(ErrorCode::LeaderUnreachable, error.to_string())
        }
    }
}

/// Converts an error code of Kafka's protocol.
pub(super) fn from_kafka_code(code: KafkaCode, detail: String) -> Problem {
    let problem_code = match code {
        KafkaCode::UNKNOWN_TOPIC_OR_PARTITION | KafkaCode::UNKNOWN_TOPIC_ID => ErrorCode::UnknownTopic,
        KafkaCode::INVALID_TOPIC_EXCEPTION => ErrorCode::InvalidTopicName,
        KafkaCode::MESSAGE_TOO_LARGE | KafkaCode::RECORD_LIST_TOO_LARGE => ErrorCode::RecordTooLarge,
        KafkaCode::INVALID_RECORD | KafkaCode::INVALID_TIMESTAMP | KafkaCode::CORRUPT_MESSAGE => {
            ErrorCode::InvalidRecord
        }
        KafkaCode::NOT_ENOUGH_REPLICAS => ErrorCode::NotEnoughReplicas,
        KafkaCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND | KafkaCode::REQUEST_TIMED_OUT => {
            ErrorCode::CommitUnknown
        }
        KafkaCode::KAFKA_STORAGE_ERROR => ErrorCode::StorageUnavailable,
        KafkaCode::POLICY_VIOLATION => ErrorCode::ReadOnlyTopic,
        KafkaCode::OFFSET_OUT_OF_RANGE => ErrorCode::OffsetOutOfRange,
        KafkaCode::LEADER_NOT_AVAILABLE | KafkaCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::LeaderNotAvailable,
        code if code.is_retriable() => ErrorCode::LeaderUnreachable,
        _ => ErrorCode::Internal,
    };
    Problem::new(problem_code, detail).with("kafkaErrorCode", code.to_string())
}

/// Whether the problem was converted from this code.
pub(crate) fn has_kafka_code(problem: &Problem, code: KafkaCode) -> bool {
    problem.fields.get("kafkaErrorCode").and_then(serde_json::Value::as_str) == Some(&code.to_string())
}

/// Converts the error of a partition on this broker.
pub(crate) fn from_partition_error(error: &PartitionError, topic: &str, partition: PartitionId) -> Problem {
    let detail = format!("partition {topic}-{partition}: {error}");
    let code = match error {
        PartitionError::OffsetOutOfRange { offset, range } => {
            return Problem::new(ErrorCode::OffsetOutOfRange, detail)
                .with("topicName", topic)
                .with("partition", partition.0)
                .with("value", offset.0)
                .with("logStartOffset", range.start.0)
                .with("logEndOffset", range.end.0);
        }
        PartitionError::Unknown
        | PartitionError::NotLeader
        | PartitionError::FencedLeaderEpoch { .. }
        | PartitionError::UnknownLeaderEpoch { .. }
        | PartitionError::OffsetNotAvailable => ErrorCode::LeaderNotAvailable,
        PartitionError::ReadOnly | PartitionError::NotReadOnly => ErrorCode::ReadOnlyTopic,
        PartitionError::DeletionDisabled => ErrorCode::TopicDeletionDisabled,
        PartitionError::NotEnoughReplicas { .. } => ErrorCode::NotEnoughReplicas,
        PartitionError::NotEnoughReplicasAfterAppend | PartitionError::TimedOut => ErrorCode::CommitUnknown,
        PartitionError::Refused(_) => ErrorCode::InvalidRecord,
        PartitionError::Storage(_) | PartitionError::NothingAppended(_) => ErrorCode::StorageUnavailable,
        PartitionError::StaleBrokerEpoch => ErrorCode::Internal,
    };
    Problem::new(code, detail).with("topicName", topic).with("partition", partition.0)
}

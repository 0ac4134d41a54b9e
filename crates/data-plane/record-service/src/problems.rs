//! Converts errors to problems of the REST API.

use common::{BrokerId, PartitionId, text::count};
use http_api::{ErrorCode, Problem};
use kafka_client::{ClusterError, ErrorCode as KafkaCode, ProduceError};
use metadata_client::HttpError;
use record_batch::BatchError;
use replica_manager::{DecompressionBusy, PartitionError};

use crate::convert::UnreadableRecord;

/// Maximum length of a topic name in an error message. No valid name exceeds it.
const NAME_CHARS_MAX: usize = 249;

/// Shortens the name, which comes from the client.
pub fn unknown_topic(topic: &str) -> Problem {
    let name: String = topic.chars().take(NAME_CHARS_MAX).collect();
    Problem::new(ErrorCode::UnknownTopic, format!("topic `{name}` does not exist")).with("topicName", name)
}

/// `partitions` is the number that the topic has.
pub fn unknown_partition(topic: &str, partition: PartitionId, partitions: usize) -> Problem {
    let existing = count(partitions, "partition");
    let detail = format!("topic `{topic}` does not have partition {partition}; it has {existing}");
    Problem::new(ErrorCode::UnknownPartition, detail)
        .with("topicName", topic)
        .with("partition", partition.0)
        .with("bound", partitions)
}

pub(crate) fn no_leader(topic: &str, partition: PartitionId) -> Problem {
    Problem::new(ErrorCode::LeaderNotAvailable, format!("partition {topic}-{partition} has no leader"))
        .with("topicName", topic)
        .with("partition", partition.0)
}

/// Returns the problem for a read that cannot decompress records because all decompression threads
/// are busy.
pub fn decompression_busy(busy: &DecompressionBusy) -> Problem {
    Problem::new(ErrorCode::StorageUnavailable, busy.to_string())
}

/// Returns the problem for a record or batch that REST cannot return. `nextOffset` is the offset
/// after it.
pub fn unreadable_record(unreadable: &UnreadableRecord, topic: &str, partition: PartitionId) -> Problem {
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

/// Converts the error of a record that was not written, or whose result is unknown.
pub fn from_produce_error(error: &ProduceError) -> Problem {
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
        ProduceError::NoProducerId { topic, partition } => {
            Problem::new(ErrorCode::QuorumUnavailable, error.to_string())
                .with("topicName", &**topic)
                .with("partition", partition.0)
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
pub fn from_cluster_error(error: &ClusterError) -> Problem {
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
pub fn from_kafka_code(code: KafkaCode, detail: String) -> Problem {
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
pub fn has_kafka_code(problem: &Problem, code: KafkaCode) -> bool {
    problem.fields.get("kafkaErrorCode").and_then(serde_json::Value::as_str) == Some(&code.to_string())
}

/// Converts the error of a partition on this broker.
pub fn from_partition_error(error: &PartitionError, topic: &str, partition: PartitionId) -> Problem {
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
        PartitionError::DeletionDisabled | PartitionError::OnlyCompacted => ErrorCode::TopicDeletionDisabled,
        PartitionError::NotEnoughReplicas { .. } => ErrorCode::NotEnoughReplicas,
        PartitionError::NotEnoughReplicasAfterAppend | PartitionError::TimedOut => ErrorCode::CommitUnknown,
        PartitionError::Refused(_) | PartitionError::InvalidRecords(_) => ErrorCode::InvalidRecord,
        PartitionError::Storage(_) | PartitionError::NothingAppended(_) => ErrorCode::StorageUnavailable,
        PartitionError::StaleBrokerEpoch => ErrorCode::Internal,
    };
    Problem::new(code, detail).with("topicName", topic).with("partition", partition.0)
}

/// The number of problems that a response describes. A description needs several times as much
/// memory as its record has reserved.
pub const DESCRIBED_PROBLEMS_MAX: usize = 1_000;

/// Counts the problems of a request, and keeps only the code of those above the maximum.
#[derive(Default)]
pub struct ProblemLimit(usize);

impl ProblemLimit {
    pub fn apply(&mut self, problem: Problem) -> Problem {
        self.0 += 1;
        if self.0 <= DESCRIBED_PROBLEMS_MAX { problem } else { Problem::new(problem.code, "") }
    }
}

/// Returns the problem for a request to which another broker has not responded.
pub fn no_response(code: ErrorCode, broker: BrokerId, error: &HttpError) -> Problem {
    if let HttpError::InvalidUrl { detail, .. } = error {
        let detail =
            format!("the URL cannot be forwarded to broker {broker}: {detail}; shorten its path or query");
        return Problem::new(ErrorCode::InvalidParameter, detail);
    }
    Problem::new(code, format!("the request to broker {broker} failed: {error}")).with("brokerId", broker.0)
}

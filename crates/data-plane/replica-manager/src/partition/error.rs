//! Errors of operations on a partition.

use std::ops::Range;

use commit_log::{LogError, RejectedBatch, ReplicaError};
use common::{LeaderEpoch, Offset};
use replica::{FetchError, NotEnoughReplicas, OffsetNotAvailable, ProduceError, WrongEpoch};
use thiserror::Error;

use super::PartitionName;

/// The reason why an operation on a partition failed. `kafka_server::errors` maps each variant to
/// one Kafka error code.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PartitionError {
    #[error("this broker has no replica of the partition")]
    Unknown,
    /// This broker does not lead the partition, or has not opened its log yet.
    #[error("this broker does not lead the partition")]
    NotLeader,
    #[error("leader epoch {requested} is older than the current epoch {current}")]
    FencedLeaderEpoch { requested: LeaderEpoch, current: LeaderEpoch },
    /// The request has a newer leader epoch. This broker is behind.
    #[error("leader epoch {requested} is newer than {current}, the latest epoch known to this broker")]
    UnknownLeaderEpoch {
        requested: LeaderEpoch,
        /// The latest epoch that this broker knows.
        current: LeaderEpoch,
    },
    /// The request carries the epoch of an earlier broker registration.
    #[error("the broker has registered again since it sent the request")]
    StaleBrokerEpoch,
    /// The log does not contain the offset.
    #[error("offset {offset} is not between {} and {}", range.start, range.end)]
    OffsetOutOfRange {
        offset: Offset,
        /// The offsets in the log.
        range: Range<Offset>,
    },
    /// A leader that was just elected does not know the high watermark yet.
    #[error("the leader does not know the high watermark yet")]
    OffsetNotAvailable,
    /// The records of a topic with `deletion.protection=true` cannot be deleted.
    #[error("the topic has `deletion.protection=true`; set it to `false` to delete records")]
    DeletionDisabled,
    /// The oldest records of a compacted topic can be the current values of keys.
    #[error("the topic has `cleanup.policy=compact`; set it to `compact,delete` to delete records")]
    OnlyCompacted,
    /// The topic has `read.only=true`.
    #[error("the topic is read-only (`read.only=true`)")]
    ReadOnly,
    /// Records from a backup can be imported only into a topic with `read.only=true`.
    #[error("only a read-only topic accepts restored records; set `read.only=true`")]
    NotReadOnly,
    /// Too few replicas are in sync for `acks=all`. Nothing was appended.
    #[error("the ISR size is {in_sync}, but `min.insync.replicas` requires {required}")]
    NotEnoughReplicas {
        /// The number of in-sync replicas.
        in_sync: usize,
        /// `min.insync.replicas`.
        required: usize,
    },
    /// The batch was appended, but the ISR is now smaller than `min.insync.replicas`.
    #[error("the records were appended, but the ISR is now smaller than `min.insync.replicas`")]
    NotEnoughReplicasAfterAppend,
    /// The batch was appended, but was not committed in time.
    #[error("the records were appended, but not all in-sync replicas have replicated them yet")]
    TimedOut,
    #[error(transparent)]
    Refused(#[from] RejectedBatch),
    /// Records do not match the schema settings of the topic. The list is never empty.
    #[error("{}", InvalidRecord::summary(.0))]
    InvalidRecords(Vec<InvalidRecord>),
    /// The disk failed, or stored data is damaged.
    #[error("{0}")]
    Storage(String),
    /// The batch is not in the log, and a retry may succeed. For example, the disk is full.
    #[error("{0}; nothing was appended")]
    NothingAppended(String),
}

impl PartitionError {
    /// Returns the error for batches of another log that were not appended.
    pub(crate) fn not_copied(partition: &PartitionName, error: ReplicaError) -> Self {
        match error {
            ReplicaError::Log(error) => error.into(),
            error => {
                tracing::warn!(
                    event = "partition.fetch_refused", %partition,
                    "cannot append the leader's records to the log: {error}",
                );
                Self::Storage(error.to_string())
            }
        }
    }

    /// Returns the error to report if the failure occurred before the batch was appended.
    pub(crate) fn before_append(self) -> Self {
        match self {
            Self::Storage(why) => Self::NothingAppended(why),
            other => other,
        }
    }
}

/// A record that does not match the schema settings of its topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidRecord {
    /// The position in the batch, from 0.
    pub index: usize,
    /// The place and the reason, such as `value: Order.total: ...`.
    pub reason: String,
}

impl InvalidRecord {
    /// Describes the first of these records. Most clients show only this text.
    pub fn summary(records: &[Self]) -> String {
        match records {
            [] => "a record is invalid".to_owned(),
            [Self { index, reason }] => format!("record {index}: {reason}"),
            [Self { index, reason }, rest @ ..] => {
                format!("record {index} (and {} more): {reason}", rest.len())
            }
        }
    }
}

impl From<WrongEpoch> for PartitionError {
    fn from(error: WrongEpoch) -> Self {
        match error {
            WrongEpoch::Fenced { requested, current } => Self::FencedLeaderEpoch { requested, current },
            WrongEpoch::Unknown { requested, current } => Self::UnknownLeaderEpoch { requested, current },
        }
    }
}

impl From<ProduceError> for PartitionError {
    fn from(refused: ProduceError) -> Self {
        match refused {
            ProduceError::NotEnoughReplicas(NotEnoughReplicas { in_sync, required }) => {
                Self::NotEnoughReplicas { in_sync, required }
            }
            ProduceError::CutOff => Self::NotLeader,
        }
    }
}

impl From<FetchError> for PartitionError {
    fn from(refused: FetchError) -> Self {
        match refused {
            FetchError::Epoch(wrong) => wrong.into(),
            FetchError::NotAReplica(_) => Self::NotLeader,
            FetchError::StaleBrokerEpoch { .. } => Self::StaleBrokerEpoch,
            FetchError::OutOfRange { requested, log_start, log_end } => {
                Self::OffsetOutOfRange { offset: requested, range: log_start..log_end }
            }
        }
    }
}

impl From<OffsetNotAvailable> for PartitionError {
    fn from(_: OffsetNotAvailable) -> Self {
        Self::OffsetNotAvailable
    }
}

impl From<LogError> for PartitionError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::OutOfRange { offset, range } => Self::OffsetOutOfRange { offset, range },
            LogError::Fenced(_) | LogError::Disk(_) | LogError::Damaged(_) | LogError::Format { .. } => {
                Self::Storage(error.to_string())
            }
        }
    }
}

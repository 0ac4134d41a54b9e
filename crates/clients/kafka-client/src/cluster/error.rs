//! Errors of the cluster client.

use common::{BrokerId, PartitionId, text::count};
use kafka_wire::ErrorCode;

use crate::connection::RequestError;

/// Metadata is missing, or a request failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClusterError {
    /// No known broker returned a usable response.
    #[error("no broker is available: {}", .errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    NoBroker {
        /// The error from each broker that was tried.
        errors: Vec<RequestError>,
    },
    /// The broker is missing from the metadata, or has no valid address.
    #[error("broker {0} is not in the cluster's metadata")]
    UnknownBroker(BrokerId),
    /// The topic cannot be used.
    #[error("topic `{topic}`: {code}")]
    Topic { topic: String, code: ErrorCode },
    #[error("topic `{topic}` has no partition {partition}; it has {}", count(.partitions, "partition"))]
    UnknownPartition {
        topic: String,
        partition: PartitionId,
        /// The number of partitions of the topic.
        partitions: usize,
    },
    #[error("partition {topic}-{partition} has no leader ({code})")]
    NoLeader { topic: String, partition: PartitionId, code: ErrorCode },
    /// The broker rejected the request.
    #[error("{action}: {code}{}", .message.as_ref().map(|text| format!(" ({text})")).unwrap_or_default())]
    Refused { action: String, code: ErrorCode, message: Option<String> },
    /// A broker returned no valid response.
    #[error(transparent)]
    Call(#[from] RequestError),
}

impl ClusterError {
    /// Whether the same operation may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::NoBroker { errors } => errors.iter().all(RequestError::is_retriable),
            Self::UnknownBroker(_) | Self::NoLeader { .. } => true,
            Self::UnknownPartition { .. } => false,
            Self::Topic { code, .. } | Self::Refused { code, .. } => code.is_retriable(),
            Self::Call(error) => error.is_retriable(),
        }
    }
}

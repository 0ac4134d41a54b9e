//! Errors for records whose write was not confirmed.

use std::sync::Arc;

use common::PartitionId;
use kafka_wire::ErrorCode;

use crate::cluster::ClusterError;

/// The reason of [`ProduceError::NoProducerId`].
pub(super) const NO_PRODUCER_ID: &str =
    "no broker assigned a producer id in time; brokers need a controller to get new ids";

/// The record's write was not confirmed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProduceError {
    /// The broker rejected the record. It was not written.
    #[error("partition {topic}-{partition} rejected the record: {code}{}", .message.as_ref().map(|text| format!(" ({text})")).unwrap_or_default())]
    Refused { topic: Arc<str>, partition: PartitionId, code: ErrorCode, message: Option<Arc<str>> },
    /// No broker accepted the record in time. It was not written.
    #[error("{topic}-{partition}: the record was not written: {reason}")]
    NotWritten {
        topic: Arc<str>,
        partition: PartitionId,
        /// The last error code from a broker.
        code: Option<ErrorCode>,
        /// The last error.
        reason: Arc<str>,
    },
    /// The producer did not get a producer id in time. The record was not written.
    #[error("{topic}-{partition}: the record was not written: {}", NO_PRODUCER_ID)]
    NoProducerId { topic: Arc<str>, partition: PartitionId },
    /// The record may or may not have been written.
    #[error("{topic}-{partition}: it is unknown whether the record was written: {reason}")]
    Unknown {
        topic: Arc<str>,
        partition: PartitionId,
        /// The last error.
        reason: Arc<str>,
    },
    /// The record exceeds the maximum request size. It was not sent.
    #[error("the record is about {size_bytes} bytes long; the maximum is {request_bytes_max}")]
    TooLarge {
        /// The estimated size.
        size_bytes: usize,
        /// The maximum request size or the buffer size, if that is smaller.
        request_bytes_max: usize,
    },
    /// The partition is not available. The record was not sent.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

impl ProduceError {
    /// Whether the record may have been written, or may still be written later.
    pub fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }
}

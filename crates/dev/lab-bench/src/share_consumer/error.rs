//! Errors of share consumers.

use std::sync::Arc;

use common::{BrokerId, PartitionId};
use kafka_client::{cluster::ClusterError, group::GroupError};
use kafka_wire::ErrorCode;
use record_batch::BatchError;

/// A share consumer operation failed. The consumer retries when the caller asks for more records.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ShareError {
    /// The group membership has failed. The consumer continues with its current assignment.
    #[error(transparent)]
    Member(#[from] GroupError),
    /// A broker cannot be used.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A broker rejected an entire request, rather than individual partitions.
    #[error("share group `{group_id}` cannot read from broker {broker}: {code}")]
    Broker { group_id: String, broker: BrokerId, code: ErrorCode },
    #[error("share group `{group_id}` cannot read {topic}-{partition}: {code}")]
    Partition { group_id: String, topic: Arc<str>, partition: PartitionId, code: ErrorCode },
    /// Acknowledgements have failed. The records may be delivered again.
    #[error("failed to acknowledge records in {topic}-{partition}: {code}")]
    Acknowledgement {
        topic: String,
        partition: PartitionId,
        /// The error code from the broker, or NETWORK_EXCEPTION if there was no response.
        code: ErrorCode,
    },
    /// The broker sent an invalid batch. Its records are delivered again when their locks expire.
    #[error("{topic}-{partition} has an invalid batch: {source}")]
    InvalidBatch {
        topic: Arc<str>,
        partition: PartitionId,
        /// Why the batch is invalid.
        source: BatchError,
    },
}

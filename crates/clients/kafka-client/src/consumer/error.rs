//! Errors for partitions that cannot be read.

use std::sync::Arc;

use common::{Offset, PartitionId};
use kafka_wire::ErrorCode;
use record_batch::BatchError;

use crate::cluster::ClusterError;

/// A partition cannot be read. The consumer skips it until [`seek`](super::Consumer::seek) is
/// called, and continues with the others.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConsumeError {
    /// The offset does not exist: its record was deleted or has not been written yet.
    #[error("{topic}-{partition} has no offset {offset}")]
    OffsetOutOfRange {
        topic: Arc<str>,
        partition: PartitionId,
        /// The position of the consumer.
        offset: Offset,
    },
    /// The broker rejected the fetch with a permanent error, or kept rejecting it for longer than
    /// `max.block.ms`.
    #[error("{topic}-{partition} cannot be read at offset {offset}: {code}")]
    Refused {
        topic: Arc<str>,
        partition: PartitionId,
        /// The position of the consumer.
        offset: Offset,
        code: ErrorCode,
    },
    /// The next batch exceeds the maximum response size.
    #[error(
        "{topic}-{partition} cannot be read at offset {offset}: the response with the next batch is \
         {size_bytes} bytes long; the maximum is {response_bytes_max}"
    )]
    BatchTooLarge {
        topic: Arc<str>,
        partition: PartitionId,
        /// The position of the consumer.
        offset: Offset,
        size_bytes: usize,
        /// [`ConnectionOptions::response_bytes_max`](crate::ConnectionOptions::response_bytes_max).
        response_bytes_max: usize,
    },
    /// The broker sent an invalid batch.
    #[error("{topic}-{partition} has an invalid batch at offset {offset}: {source}")]
    InvalidBatch {
        topic: Arc<str>,
        partition: PartitionId,
        /// The position of the consumer.
        offset: Offset,
        /// Why the batch is invalid.
        source: BatchError,
    },
    /// The partition or its leader is not available.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

//! The error type for drills and benchmarks that cannot run to completion.

use std::{fmt, io};

use kafka_client::{ClusterError, ConsumeError, ProduceError};
use metadata_client::CallError;
use thiserror::Error;

/// Why a drill or a benchmark has no result. A violated guarantee is not an error but a verdict.
#[derive(Debug, Error)]
pub enum DrillError {
    /// The arguments or the cluster are not suitable for this drill.
    #[error("{0}")]
    Usage(String),
    /// A step of the drill failed, for example because a process did not start.
    #[error("{0}")]
    Failed(String),
    /// A drill that provides the measurements for a benchmark found a violated guarantee.
    #[error("{0}")]
    Violation(String),
    /// A call to a metadata node failed.
    #[error(transparent)]
    Metadata(#[from] CallError),
    /// The Kafka client cannot use the cluster.
    #[error(transparent)]
    Kafka(#[from] ClusterError),
    /// A record cannot be written.
    #[error(transparent)]
    Produce(#[from] ProduceError),
    /// Records cannot be read.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
    /// A file or socket operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl DrillError {
    pub fn failed(message: impl fmt::Display) -> Self {
        Self::Failed(message.to_string())
    }

    pub fn usage(message: impl fmt::Display) -> Self {
        Self::Usage(message.to_string())
    }
}

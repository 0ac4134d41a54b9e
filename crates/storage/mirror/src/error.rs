//! Errors of mirrors.

use backup::BackupError;
use kafka_client::{ClusterError, ConsumeError, ProduceError};
use metadata_client::CallError;

/// A mirror cannot be changed, copied or promoted.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// Group offsets or topic settings cannot be read.
    #[error(transparent)]
    Read(#[from] BackupError),
    /// The brokers did not respond or refused the request.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A controller or a broker's REST API did not respond or refused the request.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A partition cannot be read.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
    /// A record cannot be written to the source.
    #[error(transparent)]
    Produce(#[from] ProduceError),
    /// The request is not valid in the mirror's current state.
    #[error("{0}")]
    Request(String),
}

impl MirrorError {
    /// Whether the error is a permanent rejection of one group, which need not affect the others.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Cluster(ClusterError::Refused { code, .. }) if !code.is_retriable())
    }
}

//! Errors of mirrors.

use backup::BackupError;
use kafka_client::{ClusterError, ConsumeError, ProduceError};
use metadata_client::CallError;

/// A mirror cannot be changed, copied or promoted.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// The offsets of groups or the settings of topics cannot be read.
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
    /// The request does not match the state of the mirror.
    #[error("{0}")]
    Request(String),
}

//! Errors of backups.

use commit_log::tier::{FooterError, ObjectError};
use common::Offset;
use http_api::backups::IMPORT_BYTES_MAX;
use kafka_client::{ClusterError, ConsumeError};
use metadata_client::CallError;
use object_storage::StorageError;

/// A backup cannot be created, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The object store did not respond or refused the request.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The brokers did not respond or refused the request.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A partition cannot be read.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
    /// A controller or a broker's REST API did not respond or refused the request.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The service of a feature did not respond.
    #[error("{0}")]
    Unavailable(String),
    /// A broker sent invalid records.
    #[error("{partition}: {source}")]
    Records { partition: String, source: ObjectError },
    /// The name of a topic now belongs to a topic with another id.
    #[error("the topic was deleted and created again during the backup")]
    TopicReplaced,
    /// Another product has stored a batch that no broker could import.
    #[error("the batch at offset {offset} has {bytes} bytes; at most {IMPORT_BYTES_MAX} can be restored")]
    BatchTooLarge {
        /// The first offset of the batch.
        offset: Offset,
        bytes: usize,
    },
    #[error("object `{object}`: {source}")]
    Damaged {
        object: String,
        /// The kind of damage.
        source: FooterError,
    },
    /// A file of the backup cannot be read.
    #[error("backup file `{file}`: {reason}")]
    File { file: String, reason: String },
    /// The backup does not exist, or the request does not match it.
    #[error("{0}")]
    Request(String),
}

impl BackupError {
    /// Whether the error affects only one partition, so that others may still be readable.
    pub(crate) fn concerns_partition(&self) -> bool {
        match self {
            Self::Cluster(error) | Self::Consume(ConsumeError::Cluster(error)) => {
                !matches!(error, ClusterError::NoBroker { .. })
            }
            Self::Consume(_) | Self::Records { .. } | Self::TopicReplaced | Self::BatchTooLarge { .. } => {
                true
            }
            _ => false,
        }
    }

    /// Whether an object of an earlier backup is damaged or missing.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Storage(StorageError::NotFound { .. }))
    }
}

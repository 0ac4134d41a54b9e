//! Errors of tiered storage.

use common::Offset;
use object_storage::StorageError;

/// An operation on copied records failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TierError {
    /// The object store failed, or lacks an object.
    #[error("object storage: {0}")]
    Storage(#[from] StorageError),
    /// The content of an object differs from what was written.
    #[error("object `{name}` is damaged: {reason}")]
    Damaged {
        name: String,
        /// A description of the damage.
        reason: String,
    },
    /// An object that the manifest lists is missing or damaged.
    #[error("{cause}")]
    LostObject {
        /// The offset after its records. Later objects may be intact.
        end: Offset,
        cause: Box<Self>,
    },
    /// The store is not the one to which this cluster has copied its records.
    #[error(
        "the store at `remote.storage.url` has neither this cluster's identity `{0}` nor its objects; \
         give all brokers the same address, and mount the same directory on all machines"
    )]
    WrongStore(String),
    #[error("no object contains offset {0}")]
    NoObject(Offset),
    #[error("cannot read the local log: {0}")]
    Log(String),
    #[error("the controllers refused the copied records: {0}")]
    Refused(String),
    /// This broker no longer leads the partition. The controllers may have accepted its last
    /// pointer.
    #[error("this broker no longer leads the partition")]
    NotLeader,
}

impl TierError {
    /// Whether this store lacks the object that was written. A retry does not help.
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::Storage(StorageError::NotFound { .. }) | Self::Damaged { .. } | Self::LostObject { .. }
        )
    }

    pub(crate) fn damaged(name: &str, reason: impl ToString) -> Self {
        Self::Damaged { name: name.to_owned(), reason: reason.to_string() }
    }
}

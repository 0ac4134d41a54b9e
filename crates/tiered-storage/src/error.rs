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
        /// The name of the object.
        name: String,
        /// A description of the damage.
        reason: String,
    },
    /// No object contains the offset.
    #[error("no object contains offset {0}")]
    NoObject(Offset),
    /// The local log cannot be read.
    #[error("cannot read the local log: {0}")]
    Log(String),
    /// The controllers refused the new pointer.
    #[error("the controllers refused the copied records: {0}")]
    Refused(String),
    /// This broker no longer leads the partition. The controllers may have accepted its last
    /// pointer.
    #[error("this broker no longer leads the partition")]
    NotLeader,
}

impl TierError {
    pub(crate) fn damaged(name: &str, reason: impl ToString) -> Self {
        Self::Damaged { name: name.to_owned(), reason: reason.to_string() }
    }
}

//! Log errors. Rejected batches are reported as [`RejectedBatch`](crate::RejectedBatch) instead.

use std::{
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use common::Offset;
use nix::errno::Errno;

/// A failed operation on a log.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LogError {
    /// The log does not accept changes. See [`Fence`].
    #[error(transparent)]
    Fenced(#[from] Fence),
    /// The disk failed during a read-only operation.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The requested offset is outside the log.
    #[error("offset {offset} is out of range: the log contains offsets {} to {}", range.start, range.end)]
    OutOfRange {
        offset: Offset,
        /// From the log start offset to the log end offset, exclusive.
        range: Range<Offset>,
    },
    /// Some of the requested records are damaged.
    #[error(transparent)]
    Damaged(#[from] Damage),
    /// A file has an invalid format.
    #[error("{}: {reason}", path.display())]
    Format { path: PathBuf, reason: String },
}

/// A failed file operation.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot {action} {}: {source}", path.display())]
pub struct DiskError {
    /// The operation, such as `write`.
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The error. It is shared, so that all waiting requests can return it.
    pub source: Arc<io::Error>,
}

/// The reason why a log does not accept changes: a write or sync failed, so its state on disk is
/// unknown.
///
/// The log stays fenced until it is reopened. Syncs are never retried, because Linux may mark the
/// lost pages as clean after a failed sync ("fsyncgate").
#[derive(Debug, Clone, thiserror::Error)]
#[error("the log is fenced: {0}")]
pub struct Fence(pub DiskError);

/// Bytes on disk that differ from what was written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("segment {segment} is damaged: offsets {} to {} cannot be read: {reason}", range.start, range.end)]
pub struct Damage {
    /// Base offset of the segment.
    pub segment: Offset,
    /// The offsets that may be lost, excluding the end. Another replica may still have them.
    pub range: Range<Offset>,
    pub reason: String,
}

/// The `action` that a [`DiskError`] reports for a failed sync.
const SYNC: &str = "sync";

/// Whether the process (EMFILE) or the system (ENFILE) has too many open files.
pub(crate) fn is_out_of_files(error: &io::Error) -> bool {
    let code = error.raw_os_error().map(Errno::from_raw);
    matches!(code, Some(Errno::EMFILE | Errno::ENFILE))
}

impl DiskError {
    /// Returns a closure for `map_err` that wraps an I/O error.
    pub(crate) fn during<'a>(
        action: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> Self + use<'a> {
        move |source| Self { action, path: path.to_owned(), source: Arc::new(source) }
    }

    /// Whether the disk is full or the quota is exceeded.
    pub fn is_disk_full(&self) -> bool {
        matches!(self.source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }

    /// Whether the system lacked disk space, file descriptors or memory. Nothing was damaged, and
    /// the operation may succeed later.
    pub fn is_shortage(&self) -> bool {
        self.is_disk_full()
            || self.source.kind() == io::ErrorKind::OutOfMemory
            || is_out_of_files(&self.source)
    }

    /// Whether the page cache may contain bytes that no later sync writes to disk. Only a failed
    /// sync leaves such bytes. Any error other than a resource shortage is treated as a failed
    /// sync.
    pub(crate) fn leaves_cache_in_doubt(&self) -> bool {
        self.action == SYNC || !self.is_shortage()
    }
}

/// An error while reading a segment's index.
#[derive(Debug, Clone)]
pub(crate) enum IndexError {
    /// The frame with this number is damaged.
    Damaged(u32),
    Disk(DiskError),
}

impl From<DiskError> for IndexError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl fmt::Display for IndexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged(index) => write!(f, "entry {index} of the index is damaged"),
            Self::Disk(error) => error.fmt(f),
        }
    }
}

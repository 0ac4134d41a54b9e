//! The reasons why a broker cannot use a data directory.

use std::{
    io,
    path::{Path, PathBuf},
};

use nix::errno::Errno;

/// The reason why a broker cannot use a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The operating system reported an error. The disk may have failed.
    #[error("data directory {path}: cannot {action}: {source}")]
    Io { path: PathBuf, action: &'static str, source: io::Error },
    /// An operator has to act. The reason includes the remedy.
    #[error("data directory {path} {reason}")]
    Refused { path: PathBuf, reason: String },
}

impl DataDirError {
    pub(crate) fn io(path: &Path, action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), action, source }
    }

    pub(crate) fn refused(path: &Path, reason: impl Into<String>) -> Self {
        Self::Refused { path: path.to_owned(), reason: reason.into() }
    }

    /// Whether the system ran out of disk space, memory or file descriptors. A retry may succeed.
    pub fn is_shortage(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        let code = source.raw_os_error().map(Errno::from_raw);
        matches!(code, Some(Errno::ENOSPC | Errno::EDQUOT | Errno::EMFILE | Errno::ENFILE | Errno::ENOMEM))
    }
}

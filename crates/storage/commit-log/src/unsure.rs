//! The file `unsure`, which records that recovery has discarded data that may have been durable.
//!
//! Bit rot in the last sync looks like a torn write. Only another replica can show which of them it
//! was. The file is durable before the data is discarded, so a second crash does not hide the loss.
//! In the directory of a log, it applies to that log. In a data directory, it applies to all logs.

use std::{io::ErrorKind, path::Path};

use crate::{DiskError, Log, OpenFiles};

pub(crate) const UNSURE_NAME: &str = "unsure";

/// Marks a log or a data directory durably.
pub fn mark(files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(UNSURE_NAME);
    match files.disk().create(&path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(DiskError::during("create", &path)(error))
        }
        _ => files.disk().sync_dir(dir).map_err(DiskError::during("sync", dir)),
    }
}

/// Whether a directory has the mark. Also `true` if the disk fails.
pub fn is_marked(files: &OpenFiles, dir: &Path) -> bool {
    !files.disk().open_to_read(&dir.join(UNSURE_NAME)).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Removes the mark. If a power failure brings it back, that only causes another comparison.
pub fn unmark(files: &OpenFiles, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(UNSURE_NAME);
    files.remove(&path).map_err(DiskError::during("remove", &path))
}

impl Log {
    /// Whether the directory of this log had the [mark](self) when it was opened.
    pub fn is_unsure(&self) -> bool {
        self.is_unsure
    }
}

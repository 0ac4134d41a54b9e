//! Finds the directories that contain logs.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::journal::{PARTITION_METADATA, StoredJournal};
use crate::{exit::Failure, output::say};

/// The file in a data directory that a running broker keeps locked.
const LOCK_FILE: &str = ".lock";

/// Directories of partitions.
#[derive(Debug)]
pub(super) struct LogDirs {
    /// Sorted by name.
    pub(super) dirs: Vec<PathBuf>,
    /// Whether they were found in a data directory.
    pub(super) is_data_dir: bool,
    pub(super) journal: StoredJournal,
}

impl LogDirs {
    /// Finds the partitions in `dir`, which is the directory of a partition or a data directory.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read or contains no log.
    pub(super) fn find(dir: &Path) -> Result<Self, Failure> {
        let failed = |error: io::Error| Failure::failed(format!("cannot read {}: {error}", dir.display()));
        warn_if_in_use(dir);
        if contains_log(dir).map_err(failed)? {
            let journal = StoredJournal::read(&dir.join(".."))?;
            return Ok(Self { dirs: vec![dir.to_owned()], is_data_dir: false, journal });
        }
        let mut dirs = Vec::new();
        for entry in fs::read_dir(dir).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if path.is_dir() && contains_log(&path).map_err(failed)? {
                dirs.push(path);
            }
        }
        if dirs.is_empty() {
            return Err(Failure::usage(format!(
                "{} is neither a partition directory nor a data directory with partitions",
                dir.display()
            )));
        }
        dirs.sort();
        Ok(Self { dirs, is_data_dir: true, journal: StoredJournal::read(dir)? })
    }
}

/// The name of the directory, such as `orders-0`.
pub(super) fn name(dir: &Path) -> String {
    let full = fs::canonicalize(dir).unwrap_or_else(|_| dir.to_owned());
    full.file_name().map_or_else(|| full.display().to_string(), |name| name.to_string_lossy().into_owned())
}

fn contains_log(dir: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        let is_segment = name.len() == 24 && name.ends_with(".log");
        if is_segment || name == PARTITION_METADATA || name == "checkpoint" {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Warns if a broker is using the directory, because a write in progress looks like a torn tail
/// left by a crash.
fn warn_if_in_use(dir: &Path) {
    let full = fs::canonicalize(dir).unwrap_or_else(|_| dir.to_owned());
    let in_use = full.ancestors().take(2).any(|dir| {
        fs::File::open(dir.join(LOCK_FILE))
            .is_ok_and(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)))
    });
    if in_use {
        say!("a broker is using this directory: its current write may look like the torn tail after a crash");
    }
}

//! The temporary directory of a cluster.
//!
//! SIGKILL leaves it behind, so each run also removes the directories of dead processes. A marker
//! file proves that `dmq dev` created a directory, and a lock on it shows that its owner is alive.

use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    io::{self, Read as _, Write as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use nix::unistd::geteuid;

const PREFIX: &str = "dmq-dev-";

const MARKER_FILE: &str = "owner.lock";

/// More than the length of each marker.
const MARKER_BYTES_MAX: u64 = 1024;

/// A directory that belongs to this process.
pub(super) struct DevDirectory {
    path: PathBuf,
    /// Holds the lock.
    _marker: File,
}

impl DevDirectory {
    /// Creates a directory in `parent` that only this user can read.
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?;
        let mut marker = File::create_new(directory.path().join(MARKER_FILE))?;
        // In this order, a complete marker without a lock always means a dead owner.
        marker.lock()?;
        marker.write_all(marker_text(directory.path()).as_bytes())?;
        Ok(Self { path: directory.keep(), _marker: marker })
    }

    /// Takes over a directory if it is proven that a dead `dmq dev` of this user created it.
    fn adopt(path: PathBuf) -> Option<Self> {
        let directory = path.symlink_metadata().ok()?;
        let marker = path.join(MARKER_FILE);
        if !directory.is_dir()
            || directory.uid() != geteuid().as_raw()
            || !marker.symlink_metadata().ok()?.is_file()
        {
            return None;
        }
        let marker = File::options().read(true).write(true).open(marker).ok()?;
        let mut text = String::new();
        (&marker).take(MARKER_BYTES_MAX).read_to_string(&mut text).ok()?;
        (text == marker_text(&path) && marker.try_lock().is_ok()).then_some(Self { path, _marker: marker })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the marker last, so that the next run completes an interrupted removal.
    pub(super) fn remove(self) -> io::Result<()> {
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else if entry.file_name() != MARKER_FILE {
                fs::remove_file(entry.path())?;
            }
        }
        fs::remove_file(self.path.join(MARKER_FILE))?;
        fs::remove_dir(&self.path)
    }
}

/// Contains the name of the directory, so that a copy under another name is kept.
fn marker_text(directory: &Path) -> String {
    let name = directory.file_name().map(OsStr::to_string_lossy).unwrap_or_default();
    format!("`dmq dev` deletes {name} when no process locks this file.\n")
}

/// Removes the directories that killed processes have left in `parent`.
pub(super) fn remove_abandoned(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let candidates = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
    for directory in candidates.filter_map(|entry| DevDirectory::adopt(entry.path())) {
        // The next run tries again.
        let _ = directory.remove();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_with_their_own_unlocked_marker_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        let abandon = |parent: &Path| {
            let DevDirectory { path, _marker: marker } = DevDirectory::create(parent).unwrap();
            // A child that another test forks meanwhile would keep the lock of a closed file.
            marker.unlock().unwrap();
            fs::create_dir(path.join("broker")).unwrap();
            path
        };
        let running = DevDirectory::create(parent.path()).unwrap();
        let abandoned = abandon(parent.path());
        let renamed = parent.path().join("dmq-dev-copy");
        let unmarked = parent.path().join("dmq-dev-notes");
        fs::rename(abandon(parent.path()), &renamed).unwrap();
        fs::create_dir(&unmarked).unwrap();
        let target = abandon(elsewhere.path());
        std::os::unix::fs::symlink(&target, parent.path().join(target.file_name().unwrap())).unwrap();

        remove_abandoned(parent.path());
        assert!(!abandoned.exists());
        assert!(running.path().exists() && unmarked.exists());
        assert!(renamed.join("broker").exists() && target.join("broker").exists());
    }
}

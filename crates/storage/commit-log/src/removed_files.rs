//! Files that have lost their name, but still occupy the disk.
//!
//! A file system frees the blocks of a file when its last name and descriptor are gone. That takes
//! half a second for each GiB on a disk that discards them, and other syncs wait meanwhile. So the
//! file is kept open, which makes its removal cheap, and the owner frees it in small steps.

use std::{
    collections::VecDeque,
    fs::File,
    os::unix::fs::MetadataExt as _,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::disk::DiskFile;

/// The number of bytes that one step frees.
pub(crate) const STEP_BYTES: u64 = 2 << 20;

/// The number of steps that wait for the readers of a file. The last reader then frees it.
const WAITS_MAX: u8 = 100;

/// A bounded queue of removed files. Files that do not fit are freed at once.
#[derive(Debug, Default)]
pub struct RemovedFiles {
    queue: Mutex<VecDeque<RemovedFile>>,
    capacity: usize,
}

#[derive(Debug)]
struct RemovedFile {
    file: Arc<dyn DiskFile>,
    waits: u8,
}

impl RemovedFiles {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { queue: Mutex::default(), capacity }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.count() < self.capacity
    }

    /// Adds a file whose descriptor has no other user.
    pub(crate) fn add(&self, file: Option<Arc<dyn DiskFile>>) {
        self.lock().extend(file.map(|file| RemovedFile { file, waits: 0 }));
    }

    /// Returns the number of files that wait.
    pub fn count(&self) -> usize {
        self.lock().len()
    }

    /// Whether the owner should no longer pause between steps.
    pub fn is_almost_full(&self) -> bool {
        self.count() > self.capacity / 4 * 3
    }

    /// Frees a part of the oldest file. Blocks.
    pub fn free_step(&self) {
        let Some(mut removed) = self.lock().pop_front() else { return };
        let Some(file) = removed.file.as_file() else { return };
        // A hard link, for example of a backup, keeps the content.
        let Some(metadata) = file.metadata().ok().filter(|metadata| metadata.nlink() == 0) else { return };
        if !is_only_descriptor(file) {
            removed.waits += 1;
            if removed.waits < WAITS_MAX {
                self.lock().push_back(removed);
            }
        } else if metadata.len() > STEP_BYTES && file.set_len(metadata.len() - STEP_BYTES).is_ok() {
            self.lock().push_front(removed);
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<RemovedFile>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the file is open nowhere else, in any process. Only then does Linux grant a write lease.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "`nix` has no functions for leases")]
fn is_only_descriptor(file: &File) -> bool {
    use std::os::fd::AsRawFd as _;

    use nix::libc;

    const F_SETSIG: libc::c_int = 10;
    // SAFETY: The descriptor is open, and these commands take only a number.
    let control = |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) == 0 };
    // The default signal for a broken lease would end the process. This one is ignored.
    control(F_SETSIG, libc::SIGURG)
        && control(libc::F_SETLEASE, libc::F_WRLCK)
        && control(libc::F_SETLEASE, libc::F_UNLCK)
}

/// Without leases, a reader cannot be ruled out. The file is then freed when it is closed.
#[cfg(not(target_os = "linux"))]
fn is_only_descriptor(_file: &File) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use super::*;
    use crate::{OpenFiles, disk::RealDisk};

    const BYTES: u64 = 5 * STEP_BYTES;

    fn segment(dir: &tempfile::TempDir, name: &str) -> PathBuf {
        let path = dir.path().join(name);
        File::create(&path).unwrap().set_len(BYTES).unwrap();
        path
    }

    fn count_steps(files: &OpenFiles) -> usize {
        let removed = files.removed();
        std::iter::from_fn(|| (removed.count() > 0).then(|| removed.free_step())).count()
    }

    #[test]
    fn removed_and_replaced_files_are_freed_in_steps_up_to_a_limit() {
        let dir = tempfile::tempdir().unwrap();
        let files = OpenFiles::new(Arc::new(RealDisk), 16).with_gradual_removal();
        files.rename(&segment(&dir, "0.log.new"), &segment(&dir, "0.log")).unwrap();
        assert_eq!(count_steps(&files), 5);
        segment(&dir, "1.log");
        files.remove_large_files(dir.path());
        files.remove(&segment(&dir, "2.log")).unwrap();
        assert_eq!((fs::read_dir(&dir).unwrap().count(), count_steps(&files)), (0, 10));
    }

    #[test]
    fn readers_and_hard_links_keep_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let files = OpenFiles::new(Arc::new(RealDisk), 16).with_gradual_removal();
        let read = segment(&dir, "0.log");
        let linked = segment(&dir, "1.log");
        let link = dir.path().join("link");
        let reader = File::open(&read).unwrap();
        fs::hard_link(&linked, &link).unwrap();
        files.remove(&read).and_then(|()| files.remove(&linked)).unwrap();
        count_steps(&files);
        assert_eq!([reader.metadata(), link.metadata()].map(|it| it.unwrap().len()), [BYTES; 2]);
    }
}

//! The open files of all logs of a broker.
//!
//! The number of open files is capped, so that a broker can host any number of partitions. Files
//! that are not in the cache are opened on demand.

use std::{
    collections::HashMap,
    io, mem,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use crate::{
    disk::{Disk, DiskFile, RealDisk, ScratchMemory},
    error::is_out_of_files,
    removed_files::{RemovedFiles, STEP_BYTES},
};

/// Default maximum number of open files.
pub const OPEN_FILES_DEFAULT: usize = 1_024;

/// A disk with a limited number of open files. All logs of a broker share one instance.
#[derive(Debug)]
pub struct OpenFiles {
    disk: Arc<dyn Disk>,
    open: Mutex<Generations>,
    /// Maximum number of files in each generation. If it is 0, every file is closed after use.
    generation_max: usize,
    /// Number of files that logs hold for appends.
    held: Arc<AtomicUsize>,
    /// The upper limit for `held`.
    held_max: usize,
    /// Memory for logs that are opened while the disk is full.
    scratch: Arc<ScratchMemory>,
    /// The remainder of [`allow_rapid_segments`](Self::allow_rapid_segments).
    rapid_segments: AtomicUsize,
    /// The number of calls of that method.
    round: AtomicUsize,
    removed: RemovedFiles,
}

/// A file that a log holds open for appends.
#[derive(Debug)]
pub(crate) struct HeldFile {
    file: Arc<dyn DiskFile>,
    held: Arc<AtomicUsize>,
}

impl HeldFile {
    pub(crate) fn file(&self) -> &Arc<dyn DiskFile> {
        &self.file
    }
}

impl Drop for HeldFile {
    fn drop(&mut self) {
        self.held.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The cached files. When `young` is full, it becomes `old`, and the files in `old` that have not
/// been used in the meantime are closed.
#[derive(Debug, Default)]
struct Generations {
    /// Number of files that were removed or replaced. If it changes while a file is being opened,
    /// the file may be outdated and is not cached.
    changes: u64,
    young: HashMap<PathBuf, Arc<dyn DiskFile>>,
    old: HashMap<PathBuf, Arc<dyn DiskFile>>,
}

impl Default for OpenFiles {
    fn default() -> Self {
        Self::new(Arc::new(RealDisk), OPEN_FILES_DEFAULT)
    }
}

impl OpenFiles {
    /// Creates a cache with at most `open_max` open files of `disk`. Reads and syncs in progress
    /// may hold a few more.
    pub fn new(disk: Arc<dyn Disk>, open_max: usize) -> Self {
        let held_max = open_max / 2;
        Self { held_max, ..Self::with_generations(disk, ((open_max - held_max) / 2).max(1)) }
    }

    /// Reserves an eighth of the open files for [`removed`](Self::removed) ones. The owner must
    /// then free them.
    #[must_use]
    pub fn with_gradual_removal(self) -> Self {
        let capacity = self.held_max / 4;
        Self { held_max: self.held_max - capacity, removed: RemovedFiles::new(capacity), ..self }
    }

    /// Returns the removed files whose space is not free yet.
    pub fn removed(&self) -> &RemovedFiles {
        &self.removed
    }

    /// Removes the large files of a directory that the caller deletes next, and reports no errors.
    pub fn remove_large_files(&self, dir: &Path) {
        // The target of a symbolic link is not ours.
        if self.removed.has_room() && !dir.is_symlink() {
            for entry in self.disk.list(dir).into_iter().flatten().filter(|entry| entry.size > STEP_BYTES) {
                let _ = self.remove(&dir.join(entry.name));
            }
        }
    }

    /// Opens a file that is about to lose its name, if it can be freed later.
    fn open_to_free(&self, path: &Path) -> Option<Arc<dyn DiskFile>> {
        self.removed.has_room().then(|| self.disk.open(path).ok()).flatten()
    }

    /// Creates an instance that closes every file after use.
    pub(crate) fn closing(disk: Arc<dyn Disk>) -> Self {
        Self::with_generations(disk, 0)
    }

    fn with_generations(disk: Arc<dyn Disk>, generation_max: usize) -> Self {
        Self {
            disk,
            open: Mutex::default(),
            generation_max,
            held: Arc::default(),
            held_max: 0,
            scratch: Arc::default(),
            rapid_segments: AtomicUsize::new(usize::MAX),
            round: AtomicUsize::new(0),
            removed: RemovedFiles::default(),
        }
    }

    /// Begins a round, and limits how often in it the logs may end a small segment soon after its
    /// predecessor. After that, such a segment grows beyond the limits of its log.
    pub fn allow_rapid_segments(&self, count: usize) {
        self.rapid_segments.store(count, Ordering::Relaxed);
        self.round.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of the current round.
    pub(crate) fn round(&self) -> usize {
        self.round.load(Ordering::Relaxed)
    }

    /// Counts one such segment. Returns `false` if none is left.
    pub(crate) fn take_rapid_segment(&self) -> bool {
        self.rapid_segments
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1))
            .is_ok()
    }

    /// Lets a log hold `file`, so that appends do not have to look it up. Returns `None` if logs
    /// already hold the maximum number of files.
    pub(crate) fn hold(&self, file: &Arc<dyn DiskFile>) -> Option<HeldFile> {
        let more = |held| (held < self.held_max).then_some(held + 1);
        self.held.try_update(Ordering::Relaxed, Ordering::Relaxed, more).ok()?;
        Some(HeldFile { file: Arc::clone(file), held: Arc::clone(&self.held) })
    }

    pub fn open_count(&self) -> usize {
        self.with(|open| open.young.len() + open.old.len()) + self.held.load(Ordering::Relaxed)
    }

    pub fn shared_disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk)
    }

    pub(crate) fn scratch(&self) -> Arc<ScratchMemory> {
        Arc::clone(&self.scratch)
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// Opens an existing file.
    pub(crate) fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let (known, changes, _evicted) = self.with(|open| {
            let evicted = open.old.remove(path).map(|file| open.insert(path, &file, self.generation_max));
            (open.young.get(path).cloned(), open.changes, evicted)
        });
        if let Some(file) = known {
            return Ok(file);
        }
        let file = self.retry_with_fewer_files(|| self.disk.open(path))?;
        self.with(|open| (open.changes == changes).then(|| open.insert(path, &file, self.generation_max)));
        Ok(file)
    }

    pub(crate) fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.forget(path);
        let file = self.retry_with_fewer_files(|| self.disk.create(path))?;
        self.with(|open| open.insert(path, &file, self.generation_max));
        Ok(file)
    }

    /// If there are too many open files, closes all cached files and retries once.
    fn retry_with_fewer_files<T>(&self, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match open() {
            Err(error) if is_out_of_files(&error) => {
                drop(self.with(|known| (mem::take(&mut known.young), mem::take(&mut known.old))));
                open()
            }
            result => result,
        }
    }

    /// Removes a file if it exists.
    pub(crate) fn remove(&self, path: &Path) -> io::Result<()> {
        let file = self.open_to_free(path);
        let result = self.disk.remove(path);
        self.forget(path);
        self.removed.add(file);
        match result {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    /// Renames a file, replacing any existing file at the destination.
    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let is_segment = to.extension().is_some_and(|it| it == "log" || it == "frames");
        let replaced = is_segment.then(|| self.open_to_free(to)).flatten();
        let result = self.disk.rename(from, to);
        self.forget(from);
        self.forget(to);
        self.removed.add(replaced);
        result
    }

    /// Replaces a small file atomically. After a crash, it has either the old or the new content.
    /// The new content is durable when this function returns.
    pub(crate) fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(".tmp");
        let temporary = PathBuf::from(temporary);
        self.remove(&temporary)?;
        let file = self.retry_with_fewer_files(|| self.disk.create(&temporary))?;
        file.append(&mut [io::IoSlice::new(bytes)])?;
        file.sync()?;
        self.rename(&temporary, path)?;
        let synced = self.disk.sync_dir(path.parent().unwrap_or_else(|| Path::new(".")));
        // Do not report this as a lack of space: see `DiskError::leaves_cache_in_doubt`.
        synced.map_err(|error| io::Error::other(format!("cannot sync its directory: {error}")))
    }

    /// Removes a file from the cache and returns it. It is closed when its last user drops it.
    pub(crate) fn forget(&self, path: &Path) -> impl Sized + use<> {
        self.with(|open| {
            open.changes += 1;
            (open.young.remove(path), open.old.remove(path))
        })
    }

    /// All disks share this lock, and closing a file can wait for its disk. So `f` must return the
    /// files that it removes.
    fn with<R>(&self, f: impl FnOnce(&mut Generations) -> R) -> R {
        f(&mut self.open.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Generations {
    /// Returns the files that leave the cache.
    fn insert(&mut self, path: &Path, file: &Arc<dyn DiskFile>, generation_max: usize) -> impl Sized + use<> {
        let is_full = self.young.len() >= generation_max;
        let evicted = is_full.then(|| mem::replace(&mut self.old, mem::take(&mut self.young)));
        (evicted, (generation_max > 0).then(|| self.young.insert(path.to_owned(), Arc::clone(file))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{Fault, SimDisk};

    #[test]
    fn used_files_stay_open_within_the_limit() {
        let disk = SimDisk::new();
        disk.create_dir(Path::new("d")).unwrap();
        let files = OpenFiles::new(Arc::new(disk.clone()), 8);
        let path = |n: usize| PathBuf::from(format!("d/{n}"));
        for n in 0..100 {
            files.create(&path(n)).unwrap();
            files.open(&path(0)).unwrap();
            assert!(files.open_count() <= 8);
        }
        let calls = disk.calls();
        files.open(&path(0)).unwrap();
        assert_eq!(disk.calls(), calls, "the file was still open");
    }

    #[test]
    fn logs_hold_a_limited_number_of_files() {
        let disk = SimDisk::new();
        disk.create_dir(Path::new("d")).unwrap();
        let files = OpenFiles::new(Arc::new(disk), 8);
        let file = files.create(Path::new("d/0")).unwrap();
        let mut held: Vec<_> = (0..4).map(|_| files.hold(&file).unwrap()).collect();
        assert!(files.hold(&file).is_none());
        held.pop();
        assert!(files.hold(&file).is_some());
    }

    #[test]
    fn unused_files_are_closed_if_there_are_too_many() {
        let disk = SimDisk::new();
        disk.create_dir(Path::new("d")).unwrap();
        let files = OpenFiles::new(Arc::new(disk.clone()), 100);
        (0..10).for_each(|n| drop(files.create(&PathBuf::from(format!("d/{n}"))).unwrap()));
        disk.fail_after(0, Fault::OutOfFiles);
        files.create(Path::new("d/new")).unwrap();
        assert_eq!(files.open_count(), 1);
    }
}

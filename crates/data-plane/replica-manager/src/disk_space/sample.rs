//! Reads the free bytes and inodes of a file system.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use nix::sys::statvfs::statvfs;
use runtime::{blocking, lock::abort_if_poisoned};
use tokio::sync::Semaphore;

/// The space on the file system of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// 0 if the file system reports no size.
    pub total_bytes: u64,
    /// The space that this process can still use, in bytes.
    pub free_bytes: u64,
    /// 0 if the file system does not limit the number of files.
    pub total_inodes: u64,
    pub free_inodes: u64,
    /// Identifies the file system.
    pub(super) device: u64,
}

impl DiskSpace {
    /// Queries the file system of a data directory. One that hangs takes only one thread, however
    /// many callers give up on it.
    pub async fn query(path: &Path) -> io::Result<Self> {
        static TURNS: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
        let path = path.to_owned();
        let turns = Arc::clone(
            abort_if_poisoned(TURNS.lock()).entry(path.clone()).or_insert_with(|| Semaphore::new(1).into()),
        );
        let turn = turns.acquire_owned().await;
        blocking::run(move || (Self::read(&path), turn).0).await
    }

    /// Like [`query`](Self::query). Blocks.
    pub fn read(path: &Path) -> io::Result<Self> {
        let disk = statvfs(path)?;
        // Numbers of blocks and inodes have 32 bits on macOS.
        let widen = Into::<u64>::into;
        Ok(Self {
            total_bytes: disk.fragment_size().saturating_mul(widen(disk.blocks())),
            free_bytes: disk.fragment_size().saturating_mul(widen(disk.blocks_available())),
            total_inodes: widen(disk.files()),
            free_inodes: widen(disk.files_available()),
            device: fs::metadata(path)?.dev(),
        })
    }

    /// Returns one directory's share of this disk's bytes. `all` lists the disk of every directory.
    /// Clients add up the space of all directories, so a shared disk must not be counted twice.
    pub fn share_among(self, all: impl IntoIterator<Item = Self>) -> Self {
        let sharing = all.into_iter().filter(|disk| disk.device == self.device).count().max(1) as u64;
        Self { total_bytes: self.total_bytes / sharing, free_bytes: self.free_bytes / sharing, ..self }
    }
}

//! The health check of the free disk space.

use std::{fs, io, os::unix::fs::MetadataExt as _, path::Path, time::Duration};

use futures_util::future::join_all;
use http_api::Check;
use nix::sys::statvfs::statvfs;
use runtime::blocking;

use crate::{Partitions, directories::LogDir};

/// How long to wait for the file system. A failed disk may not respond at all.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);

/// By default, a disk with this much free space is never almost full, regardless of its size.
pub const MIN_FREE_BYTES_DEFAULT: u64 = 10_000_000_000;

/// A disk with at least 1/20 (5%) of its space free never counts as almost full.
const MIN_FREE_FRACTION: u64 = 20;

/// The space on the file system of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    pub total_bytes: u64,
    /// The space that this process can still use, in bytes.
    pub free_bytes: u64,
    /// Identifies the file system.
    device: u64,
}

impl DiskSpace {
    /// Queries the file system that contains `path`.
    pub async fn query(path: &Path) -> io::Result<Self> {
        let path = path.to_owned();
        blocking::run(move || Self::read(&path)).await
    }

    /// Like [`query`](Self::query). Blocks.
    pub fn read(path: &Path) -> io::Result<Self> {
        let disk = statvfs(path)?;
        // Numbers of blocks have 32 bits on macOS.
        let bytes = |blocks| disk.fragment_size().saturating_mul(Into::<u64>::into(blocks));
        let (total_bytes, free_bytes) = (bytes(disk.blocks()), bytes(disk.blocks_available()));
        Ok(Self { total_bytes, free_bytes, device: fs::metadata(path)?.dev() })
    }

    /// Returns the free space below which this disk is almost full: `configured`, or less on a
    /// small disk.
    pub(crate) fn min_free_bytes(self, configured: u64) -> u64 {
        configured.min(self.total_bytes / MIN_FREE_FRACTION)
    }

    /// Returns one directory's share of this disk's space. `all` lists the disk of every directory.
    /// Clients add up the space of all directories, so a shared disk must not be counted twice.
    pub fn share_among(self, all: impl IntoIterator<Item = Self>) -> Self {
        let sharing = all.into_iter().filter(|disk| disk.device == self.device).count().max(1) as u64;
        Self { total_bytes: self.total_bytes / sharing, free_bytes: self.free_bytes / sharing, ..self }
    }
}

/// Checks the free space of all data directories. Returns the worst result.
pub async fn check_disks(partitions: &Partitions) -> Check {
    let dirs = partitions.services().log_dirs().all();
    let has_several = dirs.len() > 1;
    let available = dirs.into_iter().filter(|dir| dir.error.is_none());
    let checks = join_all(available.map(|dir| async move {
        let found = disk_of(&dir, partitions).await;
        let detail =
            if has_several { format!("{}: {}", dir.path.display(), found.detail) } else { found.detail };
        Check { detail, ..found }
    }));
    let worst = checks.await.into_iter().max_by_key(|check| check.degraded);
    worst.unwrap_or_else(|| check(explain::disk::CHECK, true, "there is no data directory"))
}

/// Returns the free space and the size of the disks of all working data directories, in bytes. A
/// disk with several directories counts once. `None` if no disk responds.
pub async fn total_space(partitions: &Partitions) -> Option<(u64, u64)> {
    let dirs = partitions.services().log_dirs().all();
    let available = dirs.into_iter().filter(|dir| dir.error.is_none());
    let queries = available.map(|dir| async move {
        tokio::time::timeout(DISK_TIMEOUT, DiskSpace::query(&dir.path)).await.ok()?.ok()
    });
    let disks: Vec<DiskSpace> = join_all(queries).await.into_iter().flatten().collect();
    let shares = disks.iter().map(|disk| disk.share_among(disks.iter().copied()));
    shares
        .map(|share| (share.free_bytes, share.total_bytes))
        .reduce(|sum, share| (sum.0.saturating_add(share.0), sum.1.saturating_add(share.1)))
}

async fn disk_of(dir: &LogDir, partitions: &Partitions) -> Check {
    match tokio::time::timeout(DISK_TIMEOUT, DiskSpace::query(&dir.path)).await {
        Ok(Ok(space)) => {
            let needed = partitions.services().min_free_bytes(space);
            explain::disk::check(space.free_bytes, space.total_bytes, needed)
        }
        Ok(Err(error)) => check(explain::disk::CHECK, true, format!("the free space is unknown: {error}")),
        Err(_) => check(explain::disk::CHECK, true, "the free space is unknown: the disk is not responding"),
    }
}

fn check(name: &str, ok: bool, detail: impl Into<String>) -> Check {
    Check { name: name.to_owned(), ok, detail: detail.into(), degraded: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_on_one_disk_share_its_space() {
        let disk = DiskSpace { total_bytes: 100, free_bytes: 50, device: 1 };
        let other = DiskSpace { device: 2, ..disk };
        assert_eq!(disk.share_among([disk, other]), disk);
        assert_eq!(
            disk.share_among([disk, other, disk]),
            DiskSpace { total_bytes: 50, free_bytes: 25, ..disk }
        );
    }

    #[test]
    fn a_disk_is_almost_full_below_5_percent_and_the_configured_space() {
        const GB: u64 = 1_000_000_000;
        let disk = |total_bytes| DiskSpace { total_bytes, free_bytes: 0, device: 1 };
        assert_eq!(disk(100 * GB).min_free_bytes(MIN_FREE_BYTES_DEFAULT), 5 * GB);
        assert_eq!(disk(4_000 * GB).min_free_bytes(MIN_FREE_BYTES_DEFAULT), 10 * GB);
        assert_eq!(disk(4_000 * GB).min_free_bytes(GB), GB);
        assert_eq!(disk(0).min_free_bytes(GB), 0, "some file systems report no size");
    }
}

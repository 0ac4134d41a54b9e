//! The health check of the free disk space.

use std::time::Duration;

use futures_util::future::join_all;
use http_api::Check;

use crate::{Partitions, data_dir::DiskSpace, directories::LogDir};

/// How long to wait for the file system. A failed disk may not respond at all.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);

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

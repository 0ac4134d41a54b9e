//! The health check of the free disk space.

use std::time::Duration;

use explain::disk::{self, Shortage, SpaceUnit};
use futures_util::future::join_all;
use http_api::Check;

use super::{
    rules::{SpaceLevel, SpaceVerdict},
    sample::DiskSpace,
};
use crate::{Partitions, directories::LogDir};

/// How long to wait for the file system. A failed disk may not respond at all.
const DISK_TIMEOUT: Duration = Duration::from_millis(500);

/// Checks the free space of all data directories. Returns the worst result.
pub async fn check_disks(partitions: &Partitions) -> Check {
    let dirs = partitions.log_dirs().all();
    let has_several = dirs.len() > 1;
    let available = dirs.into_iter().filter(|dir| dir.error.is_none());
    let checks = join_all(available.map(|dir| async move {
        let (level, found) = disk_of(&dir, partitions).await;
        let detail =
            if has_several { format!("{}: {}", dir.path.display(), found.detail) } else { found.detail };
        (level, Check { detail, ..found })
    }));
    let worst = checks.await.into_iter().max_by_key(|(level, _)| *level);
    worst.map_or_else(|| unknown("there is no data directory"), |(_, check)| check)
}

/// Returns the free space and the size of the disks of all working data directories, in bytes. A
/// disk with several directories counts once. `None` if no disk responds.
pub async fn total_space(partitions: &Partitions) -> Option<(u64, u64)> {
    let dirs = partitions.log_dirs().all();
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

async fn disk_of(dir: &LogDir, partitions: &Partitions) -> (SpaceLevel, Check) {
    let space = match tokio::time::timeout(DISK_TIMEOUT, DiskSpace::query(&dir.path)).await {
        Ok(Ok(space)) => space,
        Ok(Err(error)) => return (SpaceLevel::Plenty, unknown(&error.to_string())),
        Err(_) => return (SpaceLevel::Plenty, unknown("the disk is not responding")),
    };
    let verdict = SpaceVerdict::decide(space, partitions.services().settings.min_free_bytes);
    let (unit, free, total, supply) = if verdict.inodes.level() > verdict.bytes.level() {
        (SpaceUnit::Inodes, space.free_inodes, space.total_inodes, verdict.inodes)
    } else {
        (SpaceUnit::Bytes, space.free_bytes, space.total_bytes, verdict.bytes)
    };
    let shortage = match verdict.level() {
        SpaceLevel::Plenty => None,
        SpaceLevel::AlmostFull => Some(Shortage::AlmostFull { needed: supply.warning }),
        SpaceLevel::Full => Some(Shortage::Full { reserve: supply.reserve }),
    };
    (verdict.level(), disk::check(unit, free, total, shortage))
}

fn unknown(reason: &str) -> Check {
    let detail = format!("the free space is unknown: {reason}");
    Check { name: disk::CHECK.to_owned(), ok: true, detail, degraded: false }
}

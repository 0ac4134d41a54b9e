//! Reports the free disk space: the health checks, the metrics and the use of each disk.

use std::{path::Path, time::Duration};

use explain::disk::{self, Shortage, SpaceUnit};
use futures_util::future::join_all;
use http_api::{Check, storage::DiskStatus};
use runtime::lock::abort_if_poisoned;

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
    let queries = available.map(|dir| async move { query(&dir.path).await });
    let disks: Vec<DiskSpace> = join_all(queries).await.into_iter().flatten().collect();
    let shares = disks.iter().map(|disk| disk.share_among(disks.iter().copied()));
    shares
        .map(|share| (share.free_bytes, share.total_bytes))
        .reduce(|sum, share| (sum.0.saturating_add(share.0), sum.1.saturating_add(share.1)))
}

/// Returns a check for the disk that will be full first, if any has a forecast.
pub fn check_forecast(partitions: &Partitions) -> Option<Check> {
    let forecasts = partitions.log_dirs().available().into_iter().filter_map(|path| {
        let forecast = abort_if_poisoned(partitions.services().disks.of(&path)?.trend.lock()).forecast()?;
        Some((path, forecast))
    });
    let (path, forecast) = forecasts.min_by_key(|(_, forecast)| forecast.full_in_ms)?;
    Some(disk::forecast_check(&path.display().to_string(), forecast))
}

/// Describes each data directory and its disk.
pub async fn describe_disks(partitions: &Partitions) -> Vec<DiskStatus> {
    let dirs = partitions.log_dirs().all();
    let mut disks = join_all(dirs.iter().map(|dir| describe_disk(dir, partitions))).await;
    for partition in partitions.all() {
        let Some((log, stats)) = partition.log_dir().zip(partition.log_stats()) else { continue };
        if let Some((_, disk)) = dirs.iter().zip(&mut disks).find(|(dir, _)| log.parent() == Some(&dir.path))
        {
            let bytes = disk.topics.entry(partition.name().topic.to_string()).or_default();
            *bytes = bytes.saturating_add(stats.size_bytes);
        }
    }
    disks
}

async fn describe_disk(dir: &LogDir, partitions: &Partitions) -> DiskStatus {
    let status = DiskStatus { path: dir.path.display().to_string(), ..DiskStatus::default() };
    let space = match &dir.error {
        Some(error) => Err(error.clone()),
        None => query(&dir.path).await,
    };
    let space = match space {
        Ok(space) => space,
        Err(error) => return DiskStatus { error: Some(error), ..status },
    };
    let (_, check) = judge(space, partitions);
    let trend = partitions.services().disks.of(&dir.path).map(|disk| abort_if_poisoned(disk.trend.lock()));
    DiskStatus {
        device: Some(space.device),
        total_bytes: Some(space.total_bytes),
        free_bytes: Some(space.free_bytes),
        shortage: check.degraded.then_some(check.detail),
        growth: trend.as_ref().and_then(|trend| trend.growth()),
        forecast: trend.and_then(|trend| trend.forecast()),
        ..status
    }
}

async fn query(path: &Path) -> Result<DiskSpace, String> {
    let space = tokio::time::timeout(DISK_TIMEOUT, DiskSpace::query(path)).await;
    space.map_err(|_| "the disk is not responding")?.map_err(|error| error.to_string())
}

async fn disk_of(dir: &LogDir, partitions: &Partitions) -> (SpaceLevel, Check) {
    match query(&dir.path).await {
        Ok(space) => judge(space, partitions),
        Err(reason) => (SpaceLevel::Plenty, unknown(&reason)),
    }
}

fn judge(space: DiskSpace, partitions: &Partitions) -> (SpaceLevel, Check) {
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

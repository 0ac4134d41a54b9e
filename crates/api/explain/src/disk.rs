//! The disks of a broker: their free space, and whether they have failed.

use http_api::{Check, storage::DiskForecast};

use crate::text::{duration, size};

/// Name of the free space readiness check.
pub const CHECK: &str = "disk";

/// Name of the readiness check that reports a failed data directory.
pub const FAILED_CHECK: &str = "data-directory";

/// Name of the readiness check that exists while a disk is about to fill.
pub const FORECAST_CHECK: &str = "disk-forecast";

/// The remedy for a full disk.
pub const REMEDY: &str = "lower a topic's retention, trim or delete a topic, or enlarge the disk";

/// The resources of which a disk can run out.
#[derive(Debug, Clone, Copy)]
pub enum SpaceUnit {
    Bytes,
    Inodes,
}

/// The threshold below which the free space has fallen.
#[derive(Debug, Clone, Copy)]
pub enum Shortage {
    AlmostFull { needed: u64 },
    Full { reserve: u64 },
}

/// Returns the readiness check for the free space of a disk. A broker on a full disk still serves
/// reads and deletions, so the check never fails.
pub fn check(unit: SpaceUnit, free: u64, total: u64, shortage: Option<Shortage>) -> Check {
    let amount = |value| match unit {
        SpaceUnit::Bytes => size(value),
        SpaceUnit::Inodes => format!("{value} inodes"),
    };
    let space = format!("{} of {} are free", amount(free), amount(total));
    let detail = match shortage {
        None => space,
        Some(Shortage::AlmostFull { needed }) => {
            format!("the disk is almost full: {space}, and at least {} should be free", amount(needed))
        }
        Some(Shortage::Full { reserve }) => {
            let remedy = match unit {
                SpaceUnit::Bytes => REMEDY,
                SpaceUnit::Inodes => {
                    "find the many small files with `du --inodes`; each segment needs only two"
                }
            };
            format!(
                "the disk is full: {space}, and producers are refused below {}; {remedy}",
                amount(reserve)
            )
        }
    };
    Check { name: CHECK.to_owned(), ok: true, detail, degraded: shortage.is_some() }
}

/// Returns the readiness check for a data directory that has failed. The broker still serves the
/// replicas in its other directories, so the check never fails.
pub fn failed_check(path: &str, error: &str) -> Check {
    let detail = format!("data directory {path} has failed: {error}");
    Check { name: FAILED_CHECK.to_owned(), ok: true, detail, degraded: true }
}

/// Returns the readiness check for the disk of the data directory `path`, which is about to fill.
pub fn forecast_check(path: &str, forecast: DiskForecast) -> Check {
    let detail = format!(
        "the disk of {path} will be full in about {}: {} are free, and it has lost {}/s for {}",
        duration(forecast.full_in_ms),
        size(forecast.free_bytes),
        size(forecast.bytes_per_second),
        duration(forecast.observed_ms),
    );
    Check { name: FORECAST_CHECK.to_owned(), ok: true, detail, degraded: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn a_shortage_degrades_the_check() {
        let full = check(SpaceUnit::Bytes, 4_000, 100 * GB, Some(Shortage::AlmostFull { needed: 5 * GB }));
        assert!(full.ok && full.degraded);
        assert_eq!(
            full.detail,
            "the disk is almost full: 4.0 kB of 100 GB are free, and at least 5.0 GB should be free"
        );
        assert!(!check(SpaceUnit::Bytes, 5 * GB, 100 * GB, None).degraded);
        assert_eq!(check(SpaceUnit::Bytes, 10 * GB, 4_000 * GB, None).detail, "10 GB of 4.0 TB are free");
    }
}

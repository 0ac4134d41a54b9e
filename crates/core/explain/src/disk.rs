//! The disks of a broker: their free space, and whether they have failed.

use http_api::Check;

use crate::text::size;

/// Name of the free space readiness check.
pub const CHECK: &str = "disk";

/// Name of the readiness check that reports a failed data directory.
pub const FAILED_CHECK: &str = "data-directory";

/// Returns the readiness check for a disk that should have `needed` bytes free. A broker on a full
/// disk still serves reads, so the check never fails.
pub fn check(free_bytes: u64, total_bytes: u64, needed: u64) -> Check {
    let (free, total) = (size(free_bytes), size(total_bytes));
    let degraded = free_bytes < needed;
    let detail = if degraded {
        format!(
            "the disk is almost full: {free} of {total} are free, and at least {} should be free",
            size(needed)
        )
    } else {
        format!("{free} of {total} are free")
    };
    Check { name: CHECK.to_owned(), ok: true, detail, degraded }
}

/// Returns the readiness check for a data directory that has failed. The broker still serves the
/// replicas in its other directories, so the check never fails.
pub fn failed_check(path: &str, error: &str) -> Check {
    let detail = format!("data directory {path} has failed: {error}");
    Check { name: FAILED_CHECK.to_owned(), ok: true, detail, degraded: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn a_disk_is_almost_full_below_the_needed_space() {
        let full = check(4_000, 100 * GB, 5 * GB);
        assert!(full.ok && full.degraded);
        assert_eq!(
            full.detail,
            "the disk is almost full: 4.0 kB of 100 GB are free, and at least 5.0 GB should be free"
        );
        assert!(!check(5 * GB, 100 * GB, 5 * GB).degraded);
        assert_eq!(check(10 * GB, 4_000 * GB, 10 * GB).detail, "10 GB of 4.0 TB are free");
    }
}

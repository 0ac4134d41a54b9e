//! The open file limit (`ulimit -n`), and how it is divided among the parts of a server.
//!
//! Connections, logs and jobs all need file descriptors. Without separate budgets, one of them
//! could use all descriptors. For example, a topic with many partitions would block every client.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The largest limit that a Linux system grants by default (`fs.nr_open`).
const NR_OPEN_DEFAULT: u64 = 1 << 20;

/// `OPEN_MAX` of macOS. Its hard limit is unlimited, but the kernel enforces a lower one.
const MACOS_OPEN_MAX: u64 = 10_240;

/// The maximum number of descriptors that are reserved for listeners, jobs and connections to other
/// nodes.
const RESERVE_MAX: usize = 1_024;

/// Raises the soft limit of this process to its hard limit. Many systems have a soft limit of 1,024
/// for old programs that use `select`. Child processes inherit the new limit.
pub fn raise_limit() {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return };
    let highest = if cfg!(target_os = "macos") { hard.min(MACOS_OPEN_MAX) } else { hard };
    if soft >= highest || setrlimit(Resource::RLIMIT_NOFILE, highest, hard).is_ok() {
        return;
    }
    // The kernel refuses an unlimited hard limit that it granted before `fs.nr_open` was lowered.
    let granted = hard.min(NR_OPEN_DEFAULT);
    if soft < granted {
        // If this fails, the process continues with the old limit.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, granted, granted);
    }
}

/// Returns the number of files that this process can have open.
pub fn limit() -> usize {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(1_024, |(soft, _)| usize::try_from(soft).unwrap_or(usize::MAX))
}

/// The file descriptor budget for each part of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileShares {
    /// Log files that are kept open between uses.
    pub log_files: usize,
    /// Connections of Kafka clients and followers.
    pub kafka_connections: usize,
    /// Connections to the REST API. Each may need a second one, since brokers forward requests.
    pub http_connections: usize,
}

impl FileShares {
    /// Divides `limit`. Connections get most of it, because logs can make do with any number of
    /// open files.
    pub fn of(limit: usize) -> Self {
        let reserve = (limit / 8).min(RESERVE_MAX);
        let log_files = (limit / 4).min(8_192);
        let http_connections = (limit / 8).min(10_000);
        let kafka_connections = limit.saturating_sub(reserve + log_files + 2 * http_connections);
        Self { log_files, kafka_connections, http_connections }
    }
}

/// Returns the number of connections that a server without logs can accept.
pub fn connections_max(limit: usize) -> usize {
    limit - (limit / 4).min(RESERVE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_never_exceed_the_limit() {
        for limit in [0, 1, 16, 256, 1_024, 4_096, 20_000, 1 << 20, usize::MAX] {
            let FileShares { log_files, kafka_connections, http_connections } = FileShares::of(limit);
            assert!(log_files + kafka_connections + 2 * http_connections <= limit, "{limit}");
            assert!(connections_max(limit) <= limit);
        }
    }

    #[test]
    fn connections_get_the_largest_share() {
        let shares = FileShares::of(1_024);
        assert_eq!((shares.log_files, shares.kafka_connections, shares.http_connections), (256, 384, 128));
        assert!(FileShares::of(1 << 20).kafka_connections > 100_000);
    }

    #[test]
    fn raise_limit_sets_the_soft_limit_to_the_hard_limit() {
        raise_limit();
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        assert_eq!(soft, hard);
        assert_eq!(u64::try_from(limit()).unwrap(), soft);
    }
}

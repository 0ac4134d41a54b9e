//! Timings and limits of the quorum, and the configuration of openraft.

use std::{sync::Arc, time::Duration};

use http_api::routes::raft_rpc::APPEND_ENTRIES;
use openraft::{Config, SnapshotPolicy};
use runtime::clock;

/// The maximum size of a command as JSON: about 30,000 replica assignments.
pub(crate) const COMMAND_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The maximum size of the entries in one AppendEntries. A single larger entry is sent alone. The
/// log adapter reads at most this much for replication.
pub(crate) const APPEND_BYTES_MAX: usize = 1024 * 1024;

// The route must accept one full AppendEntries, including the overhead of JSON.
const _: () = assert!(APPEND_ENTRIES.cost.body_bytes_max >= 2 * (COMMAND_BYTES_MAX + APPEND_BYTES_MAX));

/// The maximum number of entries in one AppendEntries.
const APPEND_ENTRIES_MAX: u64 = 300;

/// The maximum number of proposals that wait for their outcome. Further ones fail with
/// `Overloaded`.
pub(crate) const WAITING_PROPOSALS_MAX: usize = 16 * 1024;

/// The number of entries between two snapshots. They take about 10 MB of log and are applied in 0.1
/// s at a restart. Under full load (20,000 commits a second), snapshots are still seconds apart.
const SNAPSHOT_EVERY_ENTRIES: u64 = 50_000;
/// The number of entries retained in the log behind a snapshot. A node that was briefly offline
/// catches up from them.
const ENTRIES_KEPT: u64 = 5_000;

/// A slow quorum extends the wait of a request only up to this time. Clients abandon an attempt
/// after 5 s, and must receive the reason before that.
const SLOW_WAIT_MAX: Duration = Duration::from_secs(4);

/// The configured timings of the quorum. [`super::timers`] extends them while the quorum is slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timings {
    /// The interval of the leader's heartbeats.
    pub(crate) heartbeat: Duration,
    /// The shortest election timeout.
    pub(crate) election_min: Duration,
    /// The longest election timeout. It is also the leader's lease.
    pub(crate) election_max: Duration,
    /// The number of entries between two snapshots.
    pub(crate) snapshot_entries: u64,
    /// The number of entries retained in the log behind a snapshot.
    pub(crate) kept_entries: u64,
}

impl Timings {
    /// The timeout of Raft's RPCs while the timeouts are longer by `factor`. It is much longer than
    /// the election timeout of a healthy quorum, because only a late response shows that a peer is
    /// slow rather than gone.
    pub(super) fn rpc_timeout(&self, factor: u32) -> Duration {
        (self.election_max * factor * 2).max(Duration::from_secs(2))
    }

    /// Creates timings from a heartbeat interval and the shortest and longest election timeout.
    pub(crate) fn new(heartbeat_ms: u64, election_ms: (u64, u64)) -> Self {
        Self {
            heartbeat: Duration::from_millis(heartbeat_ms),
            election_min: Duration::from_millis(election_ms.0),
            election_max: Duration::from_millis(election_ms.1),
            snapshot_entries: SNAPSHOT_EVERY_ENTRIES,
            kept_entries: ENTRIES_KEPT,
        }
    }

    /// How long a proposal or a linearizable read waits while the timeouts are longer by `factor`:
    /// long enough for two elections, and at least two seconds.
    pub(super) fn wait_max(&self, factor: u32) -> Duration {
        let configured = (self.election_max * 6).max(Duration::from_secs(2));
        (self.election_max * factor * 6).min(SLOW_WAIT_MAX).max(configured)
    }

    /// The configuration of openraft. Options that are not set here have openraft's defaults.
    pub(crate) fn openraft(&self, cluster_name: &str) -> Result<Arc<Config>, TimingsError> {
        let config = Config {
            cluster_name: cluster_name.to_owned(),
            heartbeat_interval: clock::as_ms(self.heartbeat),
            election_timeout_min: clock::as_ms(self.election_min),
            election_timeout_max: clock::as_ms(self.election_max),
            // A node must not stand for election before it is admitted.
            enable_elect: false,
            // A restarted leader would start an election at once, regardless of `enable_elect`.
            enable_leader_restore: Some(false),
            // Pre-vote ensures that a node that was paused or cut off does not depose a working
            // leader when it returns.
            enable_pre_vote: Some(true),
            // `timers::heartbeats` sends the heartbeats, and pauses them on a leader without a
            // majority. openraft's own pause (`quorum_loss_probe_interval`) would continue after a
            // slow majority has responded.
            enable_heartbeat: false,
            install_snapshot_timeout: 60_000,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            max_in_snapshot_log_to_keep: self.kept_entries,
            purge_batch_size: 256,
            max_payload_entries: APPEND_ENTRIES_MAX,
            // Reconnecting to a peer that refused the connection is cheap. A long back-off would
            // slow down a restart.
            backoff: Some("50ms".to_owned()),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| TimingsError(error.to_string()))
    }
}

/// The timings are inconsistent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid Raft timings: {0}")]
pub(crate) struct TimingsError(String);

#[cfg(test)]
mod tests {
    use super::*;

    /// Without these settings, acknowledged writes can be lost, or a returning node stops the
    /// quorum.
    #[test]
    fn settings_that_prevent_data_loss_are_set() {
        for timings in [Timings::new(100, (200, 300)), Timings::new(250, (750, 1000))] {
            let config = timings.openraft("c").unwrap();
            assert!(!config.enable_elect);
            assert_eq!(config.enable_leader_restore, Some(false));
            assert_eq!(config.enable_pre_vote, Some(true));
            assert_eq!(config.allow_log_reversion, None);
        }
    }

    #[test]
    fn slow_quorum_extends_the_wait_of_a_request_to_at_most_four_seconds() {
        let waits = |timings: Timings| [1, 2, 16].map(|factor| clock::as_ms(timings.wait_max(factor)));
        assert_eq!(waits(Timings::new(100, (200, 300))), [2_000, 3_600, 4_000]);
        assert_eq!(waits(Timings::new(250, (750, 1000))), [6_000; 3]);
    }

    #[test]
    fn inconsistent_timings_are_refused() {
        assert!(Timings::new(300, (200, 300)).openraft("c").is_err());
        assert!(Timings::new(100, (300, 200)).openraft("c").is_err());
    }
}

//! Timings of metadata nodes and brokers, and how they depend on each other.

use std::{fmt, time::Duration};

/// The minimum number of heartbeats per election timeout, so that one lost heartbeat does not
/// trigger an election.
pub(super) const HEARTBEATS_PER_ELECTION_MIN: u64 = 2;

/// The minimum number of heartbeats per broker session, so that two consecutive lost heartbeats do
/// not get the broker fenced.
pub(super) const HEARTBEATS_PER_SESSION_MIN: u64 = 3;

/// The minimum number of request timeouts per broker session, so that a timed-out request can be
/// retried within the session.
pub(super) const REQUESTS_PER_SESSION_MIN: u64 = 2;

/// Default timings suited to the network between the metadata nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimingProfile {
    /// One machine or one rack. Heartbeats every 100 ms, elections after 200 to 300 ms.
    Local,
    /// Several machines or shared disks. Heartbeats every 250 ms, elections after 750 to 1000 ms.
    Remote,
}

impl TimingProfile {
    /// Returns the name in `services.json`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Remote => "remote",
        }
    }

    pub fn raft(self) -> RaftTimings {
        let (heartbeat, min, max) = match self {
            Self::Local => (100, 200, 300),
            Self::Remote => (250, 750, 1000),
        };
        RaftTimings {
            heartbeat: Duration::from_millis(heartbeat),
            election_timeout_min: Duration::from_millis(min),
            election_timeout_max: Duration::from_millis(max),
        }
    }
}

impl fmt::Display for TimingProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Timings between metadata nodes. Valid if
/// `2 * heartbeat <= election_timeout_min < election_timeout_max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftTimings {
    /// The interval at which the leader sends heartbeats to its followers.
    pub heartbeat: Duration,
    /// The minimum time without a heartbeat after which a follower becomes a candidate.
    pub election_timeout_min: Duration,
    /// The upper bound of the election timeout. Each follower picks a random timeout between the
    /// two bounds.
    pub election_timeout_max: Duration,
}

/// Timings between brokers and the controller. Valid if `3 * heartbeat <= session_timeout` and
/// `2 * request_timeout <= session_timeout`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerTimings {
    /// The interval at which a broker sends heartbeats to the controller.
    pub heartbeat: Duration,
    /// The time without a heartbeat after which a broker is OFFLINE.
    pub session_timeout: Duration,
    /// How long a broker waits for a response from the controller.
    pub request_timeout: Duration,
    /// The maximum interval between a broker's metadata refreshes, even without a notification.
    pub metadata_refresh: Duration,
    /// The interval at which leadership is moved back to preferred replicas. Zero disables it.
    pub leader_rebalance: Duration,
    /// How long a preferred replica must be reachable and in sync before it leads again. With
    /// `None`, the controller chooses the time from the addresses of each broker.
    pub leader_return_delay: Option<Duration>,
}

impl Default for BrokerTimings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(500),
            session_timeout: Duration::from_secs(3),
            request_timeout: Duration::from_secs(1),
            metadata_refresh: Duration::from_secs(120),
            leader_rebalance: Duration::from_secs(30),
            leader_return_delay: None,
        }
    }
}

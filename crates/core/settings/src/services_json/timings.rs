//! Timings of metadata nodes and brokers, and how they depend on each other.

use std::{fmt, time::Duration};

use serde_json::{Value, json};

use super::{
    fields::{FieldKind, Presence, Section, TIMING_MS_MAX, field},
    read::{Errors, ObjectReader},
};

/// The minimum number of heartbeats per election timeout, so that one lost heartbeat does not
/// trigger an election.
pub(super) const HEARTBEATS_PER_ELECTION_MIN: u64 = 2;

/// The minimum number of heartbeats per broker session, so that two consecutive lost heartbeats do
/// not get the broker fenced.
pub(super) const HEARTBEATS_PER_SESSION_MIN: u64 = 3;

/// The minimum number of request timeouts per broker session, so that a timed-out request can be
/// retried within the session (KAFKA-14392).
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

/// `raft`.
pub(super) static RAFT: Section = Section {
    title: "raft",
    description: "Timings between metadata nodes. 0 selects the value of the profile.",
    fields: &[
        field(
            "profile",
            FieldKind::Choice(&["auto", "local", "remote"]),
            Presence::Default("\"auto\""),
            "Defaults for the heartbeat interval and the election timeout: `local` is 100 / 200-300 ms, \
             `remote` is 250 / 750-1000 ms. `auto` selects `local` if all metadata nodes have loopback \
             hosts.",
        ),
        field(
            "heartbeatMs",
            FieldKind::Integer(0..=60_000, "ms"),
            Presence::Default("0"),
            "Interval at which the leader sends heartbeats to its followers.",
        ),
        field(
            "electionTimeoutMs",
            FieldKind::IntegerPair(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("[0, 0]"),
            "Range of the election timeout. A follower that receives no heartbeat for a random time in this \
             range becomes a candidate. At least 2 heartbeats.",
        ),
    ],
};

/// `broker`.
pub(super) static BROKER_TIMINGS: Section = Section {
    title: "broker",
    description: "Timings between brokers and the controller.",
    fields: &[
        field(
            "heartbeatMs",
            FieldKind::Integer(10..=60_000, "ms"),
            Presence::Default("500"),
            "Interval at which a broker sends heartbeats to the controller.",
        ),
        field(
            "sessionTimeoutMs",
            FieldKind::Integer(100..=TIMING_MS_MAX, "ms"),
            Presence::Default("3000"),
            "Time without a heartbeat after which a broker becomes OFFLINE. At least 3 heartbeat intervals.",
        ),
        field(
            "requestTimeoutMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("0"),
            "Time that a broker waits for a response from the controller. 0 selects a third of the session \
             timeout, at most 1000. At most half the session timeout, so that a retry fits into the session.",
        ),
        field(
            "metadataRefreshMs",
            FieldKind::Integer(1000..=TIMING_MS_MAX, "ms"),
            Presence::Default("120000"),
            "Maximum time between two metadata updates of a broker, even without a notification.",
        ),
        field(
            "leaderRebalanceMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Default("30000"),
            "Interval at which the controller returns leadership to preferred leaders that are in sync and \
             ONLINE. 0 disables it (Kafka: `auto.leader.rebalance.enable`, \
             `leader.imbalance.check.interval.seconds`).",
        ),
        field(
            "leaderReturnDelayMs",
            FieldKind::Integer(0..=TIMING_MS_MAX, "ms"),
            Presence::Derived("60000 for a broker with a DNS name, 0 for `localhost` and IP addresses"),
            "Time for which a preferred leader must be reachable and in sync before leadership returns to \
             it. Must exceed the time for which clients cache the address of a restarted broker.",
        ),
    ],
};

pub(super) fn read_raft(
    object: &ObjectReader<'_>,
    all_loopback: bool,
    errors: &mut Errors,
) -> (TimingProfile, RaftTimings) {
    let profile = match object.text("profile", errors).as_deref() {
        Some("local") => TimingProfile::Local,
        Some("remote") => TimingProfile::Remote,
        _ if all_loopback => TimingProfile::Local,
        _ => TimingProfile::Remote,
    };
    let mut timings = profile.raft();
    if let Some(heartbeat) = object.integer("heartbeatMs", errors).filter(|ms| *ms > 0) {
        timings.heartbeat = Duration::from_millis(heartbeat);
    }
    if let Some((min, max)) = object.pair("electionTimeoutMs", errors).filter(|pair| *pair != (0, 0)) {
        timings.election_timeout_min = Duration::from_millis(min);
        timings.election_timeout_max = Duration::from_millis(max);
    }
    (profile, timings)
}

pub(super) fn write_raft(profile: TimingProfile, raft: &RaftTimings) -> Value {
    json!({
        "profile": profile.as_str(),
        "heartbeatMs": ms(raft.heartbeat),
        "electionTimeoutMs": [ms(raft.election_timeout_min), ms(raft.election_timeout_max)],
    })
}

pub(super) fn read_broker_timings(object: &ObjectReader<'_>, errors: &mut Errors) -> BrokerTimings {
    let default = BrokerTimings::default();
    let mut ms = |name, default| object.integer(name, errors).map_or(default, Duration::from_millis);
    let session_timeout = ms("sessionTimeoutMs", default.session_timeout);
    let request_timeout = ms("requestTimeoutMs", Duration::ZERO);
    BrokerTimings {
        heartbeat: ms("heartbeatMs", default.heartbeat),
        session_timeout,
        request_timeout: if request_timeout.is_zero() {
            (session_timeout / 3).min(default.request_timeout)
        } else {
            request_timeout
        },
        metadata_refresh: ms("metadataRefreshMs", default.metadata_refresh),
        leader_rebalance: ms("leaderRebalanceMs", default.leader_rebalance),
        leader_return_delay: object.integer("leaderReturnDelayMs", errors).map(Duration::from_millis),
    }
}

pub(super) fn write_broker_timings(timings: &BrokerTimings) -> Value {
    let fields = [
        ("heartbeatMs", Some(timings.heartbeat)),
        ("sessionTimeoutMs", Some(timings.session_timeout)),
        ("requestTimeoutMs", Some(timings.request_timeout)),
        ("metadataRefreshMs", Some(timings.metadata_refresh)),
        ("leaderRebalanceMs", Some(timings.leader_rebalance)),
        ("leaderReturnDelayMs", timings.leader_return_delay),
    ];
    fields.into_iter().filter_map(|(name, time)| Some((name, ms(time?)))).collect()
}

pub(super) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

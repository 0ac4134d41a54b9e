//! The measurements of a broker. Unless a field says otherwise, it covers the last 2.5 s.

use common::BrokerId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Below these floors, a broker is never slow, however fast its peers are.
pub(super) const SYNC_FLOOR_US: u64 = 25_000;
const TIMER_DELAY_FLOOR_US: u64 = 20_000;
pub(super) const WAIT_FLOOR_MS: u64 = 1_000;
pub(super) const SILENCE_FLOOR_MS: u64 = 1_500;
pub(super) const ROUND_TRIP_FLOOR_US: u64 = 100_000;

/// A link is lossy if it has lost both this share and this number of its packets.
pub(super) const LOSS_PERCENT_MIN: u64 = 2;
const LOST_PACKETS_MIN: u64 = 3;

/// The measurements in a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HealthReport {
    /// The process.
    pub process: ProcessReport,
    /// Each data directory.
    pub disks: Vec<DiskReport>,
    /// The replication links. A heartbeat omits those that work.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkReport>,
    /// The time for which all heartbeats have had a value above its floor.
    pub suspicious_for_ms: u64,
}

/// The CPU time that a process gets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProcessReport {
    /// The mean time by which a timer fired late, in microseconds.
    pub timer_delay_us: Option<u64>,
    /// The CPU time used, in percent of one core.
    pub cpu_percent: u64,
}

/// The disk of a data directory. The times exclude pauses of the process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiskReport {
    /// The data directory.
    pub path: String,
    /// The typical duration of a sync, in microseconds. The longest one does not count.
    pub sync_us: Option<u64>,
    /// The time since the end of the last sync.
    pub synced_ago_ms: Option<u64>,
    /// The age of the oldest unfinished operation. A time in which appends must wait for the disk
    /// counts as one operation.
    pub waiting_ms: u64,
    /// The duration of the longest finished operation.
    pub longest_ms: u64,
    /// The rate of appended records.
    pub bytes_per_second: u64,
    /// The reason why the latest probe has failed, unless that is a lack of space or descriptors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The replication connections between a broker and one peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LinkReport {
    /// The other broker.
    pub peer: BrokerId,
    /// The time since the last message of the peer, if this broker follows it.
    pub silent_ms: Option<u64>,
    /// The reason why the last connection to the peer has failed, unless it has responded since.
    pub error: Option<String>,
    /// TCP's round-trip time, in microseconds.
    pub round_trip_us: Option<u64>,
    /// The packets with data that were sent to the peer.
    pub sent_packets: u64,
    /// Those of them that did not arrive.
    pub lost_packets: u64,
}

/// The controller's attempt to connect to an advertised address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerProbe {
    /// The name of a Kafka listener, or of the REST API.
    pub name: String,
    pub address: String,
    pub error: Option<String>,
}

impl HealthReport {
    /// Whether a value is above its floor. Only then can the report lead to a demotion.
    pub fn is_suspicious(&self) -> bool {
        self.is_slow() || self.disk_error().is_some() || self.links.iter().any(LinkReport::is_suspicious)
    }

    /// Returns an error if all disks fail. While one works, the broker moves its replicas there.
    pub(super) fn disk_error(&self) -> Option<&str> {
        self.disks.first()?.error.as_deref().filter(|_| self.disks.iter().all(|it| it.error.is_some()))
    }

    pub(super) fn is_slow(&self) -> bool {
        self.process.slow_timers_us().is_some()
            || self.disks.iter().any(|disk| disk.slow_sync_us().is_some() || disk.waiting_ms >= WAIT_FLOOR_MS)
    }
}

impl ProcessReport {
    pub(super) fn slow_timers_us(self) -> Option<u64> {
        self.timer_delay_us.filter(|delay| *delay >= TIMER_DELAY_FLOOR_US)
    }
}

impl DiskReport {
    pub(super) fn slow_sync_us(&self) -> Option<u64> {
        self.sync_us.filter(|sync| *sync >= SYNC_FLOOR_US)
    }
}

impl LinkReport {
    /// See [`HealthReport::is_suspicious`].
    pub fn is_suspicious(&self) -> bool {
        self.silent_ms >= Some(SILENCE_FLOOR_MS)
            || self.round_trip_us >= Some(ROUND_TRIP_FLOOR_US)
            || self.loss_percent().is_some()
    }

    /// `None` unless the link is lossy.
    pub(super) fn loss_percent(&self) -> Option<u64> {
        let percent = (self.lost_packets.saturating_mul(100) / self.sent_packets.max(1)).min(100);
        (self.lost_packets >= LOST_PACKETS_MIN && percent >= LOSS_PERCENT_MIN).then_some(percent)
    }
}

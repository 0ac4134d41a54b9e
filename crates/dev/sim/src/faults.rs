//! [`Fault`]: the catalogue of faults.

use std::ops::RangeInclusive;

use fastrand::Rng;
use serde::{Deserialize, Serialize};

use crate::altered_files::Alteration;

/// The most calls that a disk completes before a planned error.
const DISK_CALLS_MAX: u64 = 50;

/// A fault scheduled for a specific time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlannedFault {
    pub(crate) at_ms: u64,
    /// The id of the server that the fault affects.
    pub(crate) server: u16,
    pub(crate) fault: Fault,
}

/// A fault of a server, its disk or its network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fault {
    /// The process ends, as by SIGKILL, and starts again.
    Crash { for_ms: u64 },
    /// The machine loses power. Its peers are not notified.
    PowerCut { for_ms: u64 },
    /// The process shuts down gracefully and starts again.
    Restart,
    /// The process is paused, as by SIGSTOP.
    Pause { for_ms: u64 },
    /// No data reaches or leaves the server.
    Isolate { for_ms: u64 },
    /// Only clients can reach the server, which may still act as a leader.
    SeparateFromServers { for_ms: u64 },
    /// The server receives nothing, but can send.
    Deafen { for_ms: u64 },
    /// The server sends nothing, but can receive.
    Mute { for_ms: u64 },
    /// The server processes requests, but its responses do not reach the clients.
    HoldResponses { for_ms: u64 },
    /// The server and another one cannot reach each other.
    Separate { other: u16, for_ms: u64 },
    /// Data from the server is delayed.
    Delay { latency_ms: u64, for_ms: u64 },
    /// A tenth of the packets from the server are lost, and sent again.
    LosePackets { for_ms: u64 },
    /// Large packets from other servers do not arrive, as with a wrong MTU (RFC 2923).
    LoseLargePackets { for_ms: u64 },
    /// A firewall drops the connections that another broker, or all others, open to a broker.
    Firewall { from: Option<u16>, for_ms: u64 },
    /// The process runs only during a tenth of each period.
    Starve { period_ms: u64, for_ms: u64 },
    /// The syncs of a broker take longer. They can take as long as the fault lasts.
    SlowSyncs { sync_ms: u64, for_ms: u64 },
    /// All connections of the server break.
    ResetConnections,
    /// Commits of the database take longer.
    SlowDisk { commit_ms: u64, for_ms: u64 },
    /// The disk of the database or of the logs is full.
    FullDisk { for_ms: u64 },
    /// One call to the disk of a broker fails. If it is a sync, the unsynced data is lost.
    DiskError { after_calls: u64 },
    /// A broker loses power between two calls to its disk, for example during a truncation.
    PowerCutInDiskCall { after_calls: u64 },
    /// One bit of a committed record changes on the disk of a broker.
    BitRot,
    /// Bit rot in the newest replicated batch of each partition, where it looks like a torn write.
    BitRotAtEnd,
    /// Bit rot in closed segments of a log with compaction or retention. `seed` chooses the bits.
    SegmentRot { seed: u32 },
    /// A broker loses power, and a closed segment of such a log. `seed` chooses the segment.
    LostSegment { seed: u32, for_ms: u64 },
    /// The connection to the database breaks and cannot be restored.
    LostDatabase { for_ms: u64 },
    /// The connection to the database breaks once. A commit in progress has an unknown outcome.
    ResetDatabaseConnection,
    /// The database does not respond.
    HungDatabase { for_ms: u64 },
    /// The database refuses writes.
    ReadOnlyDatabase { for_ms: u64 },
    /// The synchronous standby of the database is away. Commits become visible, but not durable.
    LostStandby { for_ms: u64 },
    /// The standby replaces the database. It lacks the commits that were not durable.
    DatabaseFailover,
    /// The wall clock jumps.
    MoveClock { by_ms: i64 },
    /// A metadata node starts with an empty database, and later with its own one again.
    EmptyDatabase { for_ms: u64 },
    /// The disk of a broker breaks. The broker starts again with an empty one.
    LostDisk { for_ms: u64 },
    /// The broker's disk is restored from a copy that was made before its last start.
    OldDisk { for_ms: u64 },
    /// The files of a broker are copied, as by a snapshot of its volume. This alone has no effect.
    CopyFiles,
    /// Before the next start of a broker, files are deleted, damaged or replaced with their copies.
    AlterFiles(Alteration),
    /// The requests of a broker to the object store fail or are slow.
    ObjectStore { fault: StoreFault, for_ms: u64 },
}

/// A fault between one client and the object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoreFault {
    /// All further requests fail.
    Outage { after_requests: u64 },
    /// One request takes effect, but the client repeats it.
    LostResponse { after_requests: u64 },
    /// Reads take longer, including those that verify an upload.
    Slow { read_ms: u64 },
}

impl StoreFault {
    pub(crate) fn choose(random: &mut Rng) -> Self {
        let after_requests = duration(random, 0..=20);
        match random.u8(0..4) {
            0 => Self::LostResponse { after_requests },
            1 => Self::Slow { read_ms: duration(random, 50..=1_000) },
            _ => Self::Outage { after_requests },
        }
    }
}

/// Creates a fault with random values for a cluster of servers with these ids.
pub(crate) type MakeFault = fn(&mut Rng, &[u16]) -> Fault;

/// All faults that can occur repeatedly, with durations that make them interesting.
pub(crate) const FAULTS: &[MakeFault] = &[
    |random, _| Fault::Crash { for_ms: duration(random, 1..=3_000) },
    |random, _| Fault::PowerCut { for_ms: duration(random, 100..=5_000) },
    |_, _| Fault::Restart,
    |random, _| Fault::Pause { for_ms: duration(random, 10..=5_000) },
    |random, _| Fault::Isolate { for_ms: duration(random, 50..=5_000) },
    |random, _| Fault::SeparateFromServers { for_ms: random.u64(50..=5_000) },
    |random, _| Fault::Deafen { for_ms: duration(random, 50..=5_000) },
    |random, _| Fault::Mute { for_ms: duration(random, 50..=5_000) },
    |random, _| Fault::HoldResponses { for_ms: duration(random, 50..=5_000) },
    |random, servers| Fault::Separate {
        other: random.choice(servers).copied().unwrap_or(1),
        for_ms: duration(random, 50..=5_000),
    },
    |random, _| Fault::Delay { latency_ms: duration(random, 5..=300), for_ms: duration(random, 100..=5_000) },
    |_, _| Fault::ResetConnections,
    |random, _| Fault::SlowDisk {
        commit_ms: duration(random, 5..=500),
        for_ms: duration(random, 100..=5_000),
    },
    |random, _| Fault::FullDisk { for_ms: duration(random, 100..=3_000) },
    |random, _| Fault::DiskError { after_calls: random.u64(0..DISK_CALLS_MAX) },
    |random, _| Fault::PowerCutInDiskCall { after_calls: random.u64(0..DISK_CALLS_MAX) },
    |random, _| Fault::LostDatabase { for_ms: duration(random, 10..=3_000) },
    |random, _| Fault::MoveClock { by_ms: random.i64(-7_200_000..=7_200_000) },
];

/// The faults that an event can trigger. Each one causes another server to take over.
pub(crate) const TRIGGERED_FAULTS: &[MakeFault] = &[
    |random, _| Fault::Crash { for_ms: duration(random, 1..=2_000) },
    |random, _| Fault::PowerCut { for_ms: duration(random, 1..=2_000) },
    |random, _| Fault::PowerCutInDiskCall { after_calls: duration(random, 0..=DISK_CALLS_MAX) },
    |random, _| Fault::Pause { for_ms: random.u64(500..=4_000) },
    |random, _| Fault::Isolate { for_ms: random.u64(500..=4_000) },
    |random, _| Fault::SeparateFromServers { for_ms: random.u64(500..=4_000) },
];

pub(crate) fn sample_fault(make: &MakeFault) -> Fault {
    make(&mut Rng::with_seed(0), &[])
}

/// Returns a random duration. Short durations are more likely than long ones.
pub(crate) fn duration(random: &mut Rng, range: RangeInclusive<u64>) -> u64 {
    let longest = random.u64(range.clone());
    random.u64(*range.start()..=longest)
}

impl Fault {
    /// Whether this is a database fault, which only metadata nodes can have.
    pub(crate) fn is_of_database(self) -> bool {
        matches!(
            self,
            Self::SlowDisk { .. }
                | Self::LostDatabase { .. }
                | Self::ResetDatabaseConnection
                | Self::HungDatabase { .. }
                | Self::ReadOnlyDatabase { .. }
                | Self::LostStandby { .. }
                | Self::DatabaseFailover
        )
    }

    /// Whether this is a fault of the logs, which only brokers can have.
    pub(crate) fn is_of_logs(self) -> bool {
        matches!(self, Self::DiskError { .. } | Self::PowerCutInDiskCall { .. })
    }

    /// Whether this fault damages some of the records on the disk of a broker.
    pub(crate) fn is_bit_rot(self) -> bool {
        matches!(self, Self::BitRot | Self::BitRotAtEnd | Self::SegmentRot { .. } | Self::LostSegment { .. })
    }

    /// Whether this is a fault of the object store, which must affect only tiered topics.
    pub(crate) fn is_of_store(self) -> bool {
        matches!(self, Self::ObjectStore { .. })
    }

    /// Whether brokers can still find a controller before their sessions expire while a metadata
    /// node has this fault.
    pub(crate) fn keeps_sessions(self) -> bool {
        matches!(self, Self::Crash { .. } | Self::Restart | Self::SlowDisk { .. } | Self::MoveClock { .. })
    }

    /// Returns the duration, or 0 for a one-off event from which the cluster recovers at its own
    /// pace.
    pub(crate) fn duration_ms(self) -> u64 {
        match self {
            Self::Crash { for_ms }
            | Self::PowerCut { for_ms }
            | Self::Pause { for_ms }
            | Self::Isolate { for_ms }
            | Self::SeparateFromServers { for_ms }
            | Self::Deafen { for_ms }
            | Self::Mute { for_ms }
            | Self::HoldResponses { for_ms }
            | Self::Separate { for_ms, .. }
            | Self::Delay { for_ms, .. }
            | Self::LosePackets { for_ms }
            | Self::LoseLargePackets { for_ms }
            | Self::Firewall { for_ms, .. }
            | Self::Starve { for_ms, .. }
            | Self::SlowSyncs { for_ms, .. }
            | Self::SlowDisk { for_ms, .. }
            | Self::FullDisk { for_ms }
            | Self::LostDatabase { for_ms }
            | Self::HungDatabase { for_ms }
            | Self::ReadOnlyDatabase { for_ms }
            | Self::LostStandby { for_ms }
            | Self::EmptyDatabase { for_ms }
            | Self::LostDisk { for_ms }
            | Self::LostSegment { for_ms, .. }
            | Self::ObjectStore { for_ms, .. }
            | Self::OldDisk { for_ms } => for_ms,
            Self::Restart
            | Self::ResetConnections
            | Self::ResetDatabaseConnection
            | Self::DatabaseFailover
            | Self::CopyFiles
            | Self::AlterFiles(_)
            | Self::BitRot
            | Self::BitRotAtEnd
            | Self::SegmentRot { .. }
            | Self::DiskError { .. }
            | Self::PowerCutInDiskCall { .. }
            | Self::MoveClock { .. } => 0,
        }
    }
}

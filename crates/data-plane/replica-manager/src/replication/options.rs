//! Settings of replication. Each field names the corresponding Kafka setting.

use std::time::Duration;

use common::BrokerId;

/// Settings shared by all fetchers on a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationOptions {
    pub broker_id: BrokerId,
    /// The interval between a follower's heartbeats to each of its leaders.
    pub heartbeat_interval: Duration,
    /// The memory for records of one leader that are not appended yet, in bytes
    /// (`replica.fetch.response.max.bytes`).
    pub response_bytes_max: i32,
    /// A follower connects again if its leader is silent for this long
    /// (`replica.socket.timeout.ms`).
    pub socket_timeout: Duration,
    /// The controllers consider a broker offline if it sends no heartbeat for this long.
    pub session_timeout: Duration,
}

impl ReplicationOptions {
    /// Returns the defaults. Only the timeout differs from Kafka: a leader that does not respond
    /// within it has long since been replaced.
    pub fn new(broker_id: BrokerId, session_timeout: Duration) -> Self {
        Self {
            broker_id,
            heartbeat_interval: (session_timeout / 6)
                .clamp(Duration::from_millis(10), Duration::from_millis(500)),
            response_bytes_max: 10 << 20,
            socket_timeout: Duration::from_secs(10),
            session_timeout,
        }
    }
}

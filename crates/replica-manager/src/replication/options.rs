//! Settings of replication. Each field names the corresponding Kafka setting.

use std::time::Duration;

use common::BrokerId;

/// Settings shared by all fetchers on a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationOptions {
    /// The id of this broker.
    pub broker_id: BrokerId,
    /// How long a leader may delay its response when it has no records
    /// (`replica.fetch.wait.max.ms`).
    pub fetch_wait_max: Duration,
    /// The maximum record bytes per partition in a response (`replica.fetch.max.bytes`). At least
    /// one batch is always sent.
    pub partition_bytes_max: i32,
    /// The maximum size of a response (`replica.fetch.response.max.bytes`).
    pub response_bytes_max: i32,
    /// How long to wait for a response beyond the requested wait time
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
            fetch_wait_max: Duration::from_millis(500),
            partition_bytes_max: 1 << 20,
            response_bytes_max: 10 << 20,
            socket_timeout: Duration::from_secs(10),
            session_timeout,
        }
    }
}

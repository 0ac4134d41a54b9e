//! Options of the cluster client.

use std::time::Duration;

use crate::connection::ConnectionOptions;

/// Options of the cluster client, with Kafka's names.
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// Options of each connection.
    pub connection: ConnectionOptions,
    /// Timeout of a metadata request. When it expires, the client asks another broker.
    pub metadata_timeout: Duration,
    /// How long to wait for a topic or for the leader of a partition: `max.block.ms`.
    pub max_block: Duration,
    /// The age at which metadata is refreshed even without errors: `metadata.max.age.ms`. A former
    /// leader that is isolated from the cluster keeps answering, and only a refresh reveals it.
    pub metadata_max_age: Duration,
    /// The pause after the first failure: `retry.backoff.ms`. Each further pause is about twice as
    /// long (KIP-580). The default is 20 ms instead of Kafka's 100 ms because our clusters elect a
    /// new leader within about 150 ms; longer pauses would dominate the client's delay.
    pub retry_backoff: Duration,
    /// The longest pause: `retry.backoff.max.ms`.
    pub retry_backoff_max: Duration,
    /// Whether a metadata request may create a topic, if the brokers allow it:
    /// `allow.auto.create.topics`.
    pub allow_auto_create_topics: bool,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            connection: ConnectionOptions::default(),
            metadata_timeout: Duration::from_secs(2),
            max_block: Duration::from_secs(60),
            metadata_max_age: Duration::from_secs(300),
            retry_backoff: Duration::from_millis(20),
            retry_backoff_max: Duration::from_secs(1),
            allow_auto_create_topics: false,
        }
    }
}

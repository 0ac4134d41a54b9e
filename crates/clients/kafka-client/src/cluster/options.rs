//! Options of the cluster client.

use std::time::Duration;

use crate::connection::ConnectionOptions;

/// Cluster client options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// The options applied to every connection.
    pub connection: ConnectionOptions,
    /// Timeout of a metadata request. When it expires, the client asks another broker.
    pub metadata_timeout: Duration,
    /// How long to wait for a topic or for the leader of a partition: `max.block.ms`.
    pub max_block: Duration,
    /// The age at which metadata is refreshed even without errors: `metadata.max.age.ms`. A former
    /// leader that is isolated from the cluster keeps responding, so only a refresh reveals the new
    /// leader.
    pub metadata_max_age: Duration,
    /// The back-off after the first failure: `retry.backoff.ms`. It roughly doubles with each
    /// further failure (KIP-580). The default is 20 ms instead of Kafka's 100 ms because our
    /// clusters elect a new leader within about 150 ms; a longer back-off would dominate the
    /// client's latency.
    pub retry_backoff: Duration,
    /// The maximum back-off: `retry.backoff.max.ms`.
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

//! Limits on the resources that clients use.

use std::time::Duration;

use metadata_cache::broker_config::BrokerConfig;
use runtime::memory::MemoryShare;
use settings::broker_config;

/// The memory that a connection counts as: its task, its buffers and a small request.
pub(super) const CONNECTION_BYTES: usize = 32 << 10;

/// The minimum memory for processing requests, and for responses. Ordinary requests must fit.
const BUDGET_BYTES_MIN: usize = 16 << 20;

/// Limits of the Kafka listener. Kafka's names are in parentheses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KafkaLimits {
    /// The number of connections that fit into memory, even if `max.connections` is higher.
    pub connections_max: usize,
    /// Maximum time that a connection may be idle (`connections.max.idle.ms`).
    pub idle_timeout: Duration,
    /// Time after which a client must log in again (`connections.max.reauth.ms`). `None`: never.
    pub session_max: Option<Duration>,
    /// Maximum size of a request in bytes (`socket.request.max.bytes`).
    pub request_bytes_max: usize,
    /// Maximum total size of all requests in memory, in bytes (`queued.max.request.bytes`).
    pub queued_bytes_max: usize,
    /// Memory for decoded requests and their results, in bytes. Also the maximum for one request.
    pub processing_bytes_max: usize,
    /// Memory for REST bodies and their results, in bytes.
    pub rest_body_bytes_max: usize,
    /// Maximum number of outstanding requests per connection.
    pub requests_per_connection_max: usize,
    /// Maximum size of a fetch response in bytes (`fetch.max.bytes`). A single larger batch is
    /// still sent.
    pub fetch_bytes_max: usize,
    /// Maximum total size of records and large responses that are not sent yet, in bytes.
    pub sending_bytes_max: usize,
    /// Maximum number of fetch sessions (`max.incremental.fetch.session.cache.slots`).
    pub fetch_sessions_max: usize,
    /// How long a fetch session is protected from eviction by other sessions
    /// (`min.incremental.fetch.session.eviction.ms`).
    pub fetch_session_eviction: Duration,
    /// How long the transfer of a request or response may stall.
    pub stall_timeout: Duration,
}

impl KafkaLimits {
    /// Reads the limits from the broker's settings.
    pub fn new(config: &BrokerConfig) -> Self {
        let setting = broker_config::QUEUED_MAX_REQUEST_BYTES;
        let given = config.is_set(setting).then(|| config.get(setting)).filter(|bytes| *bytes > 0);
        let bytes = given.unwrap_or_else(|| setting.read(None)).clamp(1 << 20, i32::MAX.into());
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let queued_bytes_max =
            if given.is_some() { bytes } else { bytes.min(MemoryShare::KafkaRequests.bytes()) };
        let configured = given.map(|_| bytes.max(BUDGET_BYTES_MIN));
        Self {
            connections_max: MemoryShare::KafkaConnections.count(CONNECTION_BYTES),
            idle_timeout: config.get(broker_config::CONNECTIONS_MAX_IDLE_MS).0,
            session_max: Some(config.get(broker_config::CONNECTIONS_MAX_REAUTH_MS))
                .filter(|time| !time.is_zero()),
            request_bytes_max: config.request_bytes_max(),
            queued_bytes_max,
            processing_bytes_max: configured.unwrap_or_else(|| MemoryShare::KafkaProcessing.bytes()),
            rest_body_bytes_max: configured
                .map_or_else(|| MemoryShare::RestBodies.bytes(), |bytes| bytes.saturating_mul(2)),
            sending_bytes_max: configured.unwrap_or_else(|| MemoryShare::KafkaResponses.bytes()),
            fetch_bytes_max: config.get(broker_config::FETCH_MAX_BYTES),
            fetch_sessions_max: config.get(broker_config::MAX_INCREMENTAL_FETCH_SESSION_CACHE_SLOTS),
            fetch_session_eviction: config.get(broker_config::MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS),
            ..Self::default()
        }
    }
}

impl Default for KafkaLimits {
    fn default() -> Self {
        Self {
            connections_max: 20_000,
            idle_timeout: Duration::from_secs(600),
            session_max: None,
            request_bytes_max: 100 << 20,
            queued_bytes_max: 128 << 20,
            processing_bytes_max: 128 << 20,
            rest_body_bytes_max: 256 << 20,
            requests_per_connection_max: 64,
            fetch_bytes_max: 55 << 20,
            sending_bytes_max: 128 << 20,
            fetch_sessions_max: 1_000,
            fetch_session_eviction: Duration::from_secs(120),
            stall_timeout: Duration::from_secs(30),
        }
    }
}

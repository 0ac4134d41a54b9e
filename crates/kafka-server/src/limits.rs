//! Limits on the resources that clients use, and counters that track current usage.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use cluster_link::broker_config::BrokerConfig;
use runtime::{budget::fit_to_memory_limit, lock::abort_if_poisoned};
use settings::broker_config;

/// The minimum memory for processing requests, and for responses. Ordinary requests must fit.
const BUDGET_BYTES_MIN: usize = 16 << 20;

/// Limits of the Kafka listener. Kafka's names are in parentheses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KafkaLimits {
    /// Maximum number of open connections (`max.connections`). Further connections are closed
    /// immediately.
    pub connections_max: usize,
    /// Maximum number of open connections from one address (`max.connections.per.ip`).
    pub connections_per_ip_max: usize,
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
    /// Returns the memory for REST bodies, in bytes. It holds both the bodies and their results.
    pub(crate) fn rest_body_bytes_max(&self) -> usize {
        self.processing_bytes_max.saturating_mul(2)
    }

    /// Reads the limits from the broker's settings. The connection limits can change later.
    pub fn new(config: &BrokerConfig) -> Self {
        let mut queued_bytes_max = config.get(broker_config::QUEUED_MAX_REQUEST_BYTES);
        if !config.is_set(broker_config::QUEUED_MAX_REQUEST_BYTES) {
            queued_bytes_max = fit_to_memory_limit(queued_bytes_max);
        }
        Self {
            connections_max: config.get(broker_config::MAX_CONNECTIONS),
            connections_per_ip_max: config.get(broker_config::MAX_CONNECTIONS_PER_IP),
            idle_timeout: config.get(broker_config::CONNECTIONS_MAX_IDLE_MS),
            session_max: Some(config.get(broker_config::CONNECTIONS_MAX_REAUTH_MS))
                .filter(|time| !time.is_zero()),
            request_bytes_max: config.get(broker_config::SOCKET_REQUEST_MAX_BYTES),
            queued_bytes_max,
            processing_bytes_max: queued_bytes_max.max(BUDGET_BYTES_MIN),
            sending_bytes_max: queued_bytes_max.max(BUDGET_BYTES_MIN),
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
            connections_per_ip_max: 10_000,
            idle_timeout: Duration::from_secs(600),
            session_max: None,
            request_bytes_max: 100 << 20,
            queued_bytes_max: 128 << 20,
            processing_bytes_max: 128 << 20,
            requests_per_connection_max: 64,
            fetch_bytes_max: 55 << 20,
            sending_bytes_max: 128 << 20,
            fetch_sessions_max: 1_000,
            fetch_session_eviction: Duration::from_secs(120),
            stall_timeout: Duration::from_secs(30),
        }
    }
}

/// Counts open connections and enforces their limits.
#[derive(Debug, Clone, Default)]
pub(super) struct ConnectionLimiter {
    counts: Arc<Mutex<ConnectionCounts>>,
}

#[derive(Debug, Default)]
struct ConnectionCounts {
    total: usize,
    by_address: HashMap<IpAddr, usize>,
}

/// An open connection. The count decreases when this is dropped.
#[derive(Debug)]
pub(super) struct ConnectionSlot {
    connections: ConnectionLimiter,
    address: IpAddr,
}

impl ConnectionLimiter {
    /// Counts a new connection. Returns an error if a limit is reached.
    pub(super) fn acquire(&self, address: IpAddr, limits: &KafkaLimits) -> Result<ConnectionSlot, String> {
        let mut counts = self.lock();
        if counts.total >= limits.connections_max {
            return Err(format!(
                "{} connections are open, which is the maximum (`max.connections` and the open file limit)",
                counts.total
            ));
        }
        let of_address = counts.by_address.entry(address).or_default();
        if *of_address >= limits.connections_per_ip_max {
            return Err(format!(
                "{of_address} connections from {address} are open, which is the maximum \
                 (`max.connections.per.ip`)"
            ));
        }
        *of_address += 1;
        counts.total += 1;
        Ok(ConnectionSlot { connections: self.clone(), address })
    }

    /// Returns the number of open connections.
    pub(super) fn count(&self) -> usize {
        self.lock().total
    }

    fn lock(&self) -> MutexGuard<'_, ConnectionCounts> {
        abort_if_poisoned(self.counts.lock())
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut counts = self.connections.lock();
        counts.total = counts.total.saturating_sub(1);
        if let Some(of_address) = counts.by_address.get_mut(&self.address) {
            *of_address -= 1;
            if *of_address == 0 {
                counts.by_address.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn connections_are_limited_per_address_and_in_total() {
        let limits = KafkaLimits { connections_max: 3, connections_per_ip_max: 2, ..KafkaLimits::default() };
        let connections = ConnectionLimiter::default();
        let [a, b]: [IpAddr; 2] = [Ipv4Addr::new(10, 0, 0, 1).into(), Ipv4Addr::new(10, 0, 0, 2).into()];
        let first = connections.acquire(a, &limits).unwrap();
        let _second = connections.acquire(a, &limits).unwrap();
        assert!(connections.acquire(a, &limits).is_err());
        let _third = connections.acquire(b, &limits).unwrap();
        assert!(connections.acquire(b, &limits).is_err());
        drop(first);
        assert_eq!(connections.count(), 2);
        assert!(connections.acquire(a, &limits).is_ok());
        assert_eq!(connections.lock().by_address.len(), 2);
    }
}

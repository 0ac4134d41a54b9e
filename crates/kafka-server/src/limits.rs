//! Limits on the resources that clients use, and counters that track current usage.

use std::{
    collections::HashMap,
    net::IpAddr,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use cluster_link::broker_config::BrokerConfig;
use runtime::lock::abort_if_poisoned;
use settings::broker_config;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, sleep_until, timeout},
};

/// A request that waits this long for memory signals a memory shortage. Requests that have held
/// memory for longer than this must then release it.
const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// Maximum number of outstanding requests per connection.
    pub requests_per_connection_max: usize,
    /// Maximum size of a fetch response in bytes (`fetch.max.bytes`). A single larger batch is
    /// still sent.
    pub fetch_bytes_max: usize,
    /// Maximum total size of records that were read from disk for fetches and not sent yet, in
    /// bytes.
    pub sending_bytes_max: usize,
    /// Maximum number of fetch sessions (`max.incremental.fetch.session.cache.slots`).
    pub fetch_sessions_max: usize,
    /// How long a fetch session is protected from eviction by other sessions
    /// (`min.incremental.fetch.session.eviction.ms`).
    pub fetch_session_eviction: Duration,
    /// How long the transfer of a request or response may stall, and how long a request may wait
    /// for memory.
    pub stall_timeout: Duration,
}

impl KafkaLimits {
    /// Reads the limits from the broker's settings. The connection limits can change later.
    pub fn new(config: &BrokerConfig) -> Self {
        Self {
            connections_max: config.get(broker_config::MAX_CONNECTIONS),
            connections_per_ip_max: config.get(broker_config::MAX_CONNECTIONS_PER_IP),
            idle_timeout: config.get(broker_config::CONNECTIONS_MAX_IDLE_MS),
            session_max: Some(config.get(broker_config::CONNECTIONS_MAX_REAUTH_MS))
                .filter(|time| !time.is_zero()),
            request_bytes_max: config.get(broker_config::SOCKET_REQUEST_MAX_BYTES),
            queued_bytes_max: config.get(broker_config::QUEUED_MAX_REQUEST_BYTES),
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

/// A memory budget in bytes, shared by all connections.
#[derive(Debug, Clone)]
pub(super) struct MemoryBudget {
    bytes: Arc<Semaphore>,
    max: usize,
    /// Number of requests that have waited for longer than [`SHORTAGE_TIMEOUT`].
    starved_requests: watch::Sender<usize>,
}

/// Reserved memory. It returns to the budget when this is dropped.
#[derive(Debug, Default)]
pub(super) struct MemoryPermit(Option<OwnedSemaphorePermit>);

impl MemoryBudget {
    pub(super) fn new(max: usize) -> Self {
        let max = max.clamp(1, u32::MAX as usize);
        Self { bytes: Arc::new(Semaphore::new(max)), max, starved_requests: watch::Sender::new(0) }
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.max
    }

    /// Waits until `bytes` are available. A request that exceeds the budget gets the whole budget.
    pub(super) async fn acquire(&self, bytes: usize) -> MemoryPermit {
        if let Some(permit) = self.try_acquire(bytes) {
            return permit;
        }
        let mut acquiring = pin!(Arc::clone(&self.bytes).acquire_many_owned(self.permits(bytes)));
        // The semaphore is never closed.
        if let Ok(acquired) = timeout(SHORTAGE_TIMEOUT, acquiring.as_mut()).await {
            return MemoryPermit(acquired.ok());
        }
        let _starved = StarvedRequest::new(&self.starved_requests);
        MemoryPermit(acquiring.await.ok())
    }

    /// Reserves `bytes` if they are available now. A request that already has memory must not wait
    /// for more, because two such requests would wait for each other.
    pub(super) fn try_acquire(&self, bytes: usize) -> Option<MemoryPermit> {
        let acquired = Arc::clone(&self.bytes).try_acquire_many_owned(self.permits(bytes)).ok()?;
        Some(MemoryPermit(Some(acquired)))
    }

    /// Waits until a request that has held memory since `since` must release it, because another
    /// request is waiting for memory. Otherwise, clients that transfer a few bytes at a time could
    /// hold all memory indefinitely.
    pub(super) async fn release_requested(&self, since: Instant) {
        sleep_until(since + SHORTAGE_TIMEOUT).await;
        // The channel stays open as long as `self` exists.
        let _ = self.starved_requests.subscribe().wait_for(|requests| *requests > 0).await;
    }

    /// Returns the number of semaphore permits for `bytes`.
    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.max)).unwrap_or(u32::MAX)
    }
}

/// A request that has waited for longer than [`SHORTAGE_TIMEOUT`]. The count decreases when this is
/// dropped.
struct StarvedRequest<'a>(&'a watch::Sender<usize>);

impl<'a> StarvedRequest<'a> {
    fn new(count: &'a watch::Sender<usize>) -> Self {
        count.send_modify(|requests| *requests += 1);
        Self(count)
    }
}

impl Drop for StarvedRequest<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|requests| *requests = requests.saturating_sub(1));
    }
}

impl MemoryPermit {
    /// Adds the memory of another permit.
    pub(super) fn add(&mut self, more: Self) {
        match (&mut self.0, more.0) {
            (Some(own), Some(more)) => own.merge(more),
            (own, more) => *own = own.take().or(more),
        }
    }

    /// Releases all memory above `bytes`.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        let surplus = self.bytes().saturating_sub(bytes);
        drop(self.0.as_mut().and_then(|permit| permit.split(surplus)));
    }

    /// Returns the number of reserved bytes.
    pub(super) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures_util::FutureExt;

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

    #[tokio::test]
    async fn permits_return_their_memory() {
        let budget = MemoryBudget::new(100);
        let mut memory = budget.acquire(60).now_or_never().unwrap();
        assert!(budget.acquire(60).now_or_never().is_none());
        memory.add(budget.acquire(40).now_or_never().unwrap());
        assert_eq!(memory.bytes(), 100);
        memory.shrink_to(30);
        assert_eq!((memory.bytes(), budget.try_acquire(70).unwrap().bytes()), (30, 70));
        memory.shrink_to(50);
        assert_eq!(memory.bytes(), 30);
        drop(memory);
        assert_eq!(budget.acquire(1_000).now_or_never().unwrap().bytes(), 100);
    }

    #[tokio::test(start_paused = true)]
    async fn memory_must_be_released_only_while_another_request_waits() {
        let budget = MemoryBudget::new(100);
        let started = Instant::now();
        let memory = budget.acquire(100).await;
        let requested = timeout(3 * SHORTAGE_TIMEOUT, budget.release_requested(started)).await;
        assert!(requested.is_err(), "no request waits");
        let waiting = async { budget.acquire(1).await.bytes() };
        let releasing = async {
            budget.release_requested(started).await;
            drop(memory);
        };
        assert_eq!(tokio::join!(waiting, releasing).0, 1);
        let requested = timeout(SHORTAGE_TIMEOUT, budget.release_requested(started)).await;
        assert!(requested.is_err(), "memory is available again");
    }
}

//! The table of open connections, and the connection of the current task.

use std::{
    collections::BTreeMap,
    future::Future,
    net::IpAddr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use common::{
    client_network,
    pool::{Class, Owner, PoolUsage},
};
use tokio::sync::Notify;

use super::ranking::{Holder, Ranking, Standing};
use crate::{
    cpu::{self, CpuScheduler},
    lock::abort_if_poisoned,
};

/// The number of evicted connections that may still be open when the next one is accepted.
const CLOSING_MAX: usize = 8;

tokio::task_local! {
    static CURRENT: Arc<Connection>;
}

/// The limits of a [`ConnectionPool`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The maximum number of connections.
    pub total: usize,
    /// The maximum number of connections from one address.
    pub per_address: usize,
}

/// The open connections of a server. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ConnectionPool(Arc<PoolState>);

#[derive(Debug, Default)]
struct PoolState {
    table: Mutex<ConnectionTable>,
    /// The number of connections so far. While it stays the same, requests need not lock the table.
    arrivals: AtomicU64,
    /// Notified when an evicted connection has been closed.
    closed: Notify,
}

#[derive(Debug, Default)]
struct ConnectionTable {
    /// A connection gets a higher ticket when it is used, so the idlest one has the lowest.
    by_ticket: BTreeMap<u64, (Holder, Arc<Connection>)>,
    next_ticket: u64,
    all: Ranking,
    by_address: BTreeMap<IpAddr, Ranking>,
    /// The number of evicted connections that are still open.
    closing: usize,
    evictions: u64,
}

#[derive(Debug)]
struct Connection {
    pool: ConnectionPool,
    address: IpAddr,
    /// Changes only while the table is locked.
    ticket: AtomicU64,
    latest: Mutex<LatestRequest>,
    is_rated: AtomicBool,
    evicted: Notify,
}

#[derive(Debug)]
struct LatestRequest {
    owner: Owner,
    class: Class,
    /// [`PoolState::arrivals`] at that time. `None` before the first request.
    arrivals: Option<u64>,
}

/// The place of a connection in its pool. It becomes free when this is dropped.
#[derive(Debug)]
pub struct ConnectionSlot(Arc<Connection>);

/// Returns the client of the latest request on this task's connection. Other tasks work for the
/// cluster.
pub fn current_client() -> (Owner, Class) {
    let client = CURRENT.try_with(|connection| {
        let latest = abort_if_poisoned(connection.latest.lock());
        (latest.owner.clone(), latest.class)
    });
    client.unwrap_or((Owner::Cluster, Class::Administrator))
}

/// Records the client of a request on this task's connection.
pub fn record_request(owner: &Owner, class: Class) {
    record_request_with_turns(owner, class, class);
}

/// Like [`record_request`], for a request that takes its [turns](cpu) in another class.
pub fn record_request_with_turns(owner: &Owner, class: Class, turns: Class) {
    // Tests call handlers without a connection.
    let _ = CURRENT.try_with(|connection| connection.record_request(owner, class));
    cpu::charge_to(owner, turns);
}

/// Returns `true` once for this task's connection, so that a rate limit counts it once.
pub fn begin_rating() -> bool {
    CURRENT.try_with(|connection| !connection.is_rated.swap(true, Ordering::Relaxed)).unwrap_or(false)
}

impl ConnectionPool {
    /// Adds a connection. If that closes another one, it also returns a message for the log.
    pub fn admit(&self, address: IpAddr, limits: ConnectionLimits) -> (ConnectionSlot, Option<String>) {
        let address = address.to_canonical();
        let owner = Owner::Network(client_network(address));
        let connection = Arc::new(Connection {
            pool: self.clone(),
            address,
            ticket: AtomicU64::new(0),
            latest: Mutex::new(LatestRequest { owner: owner.clone(), class: Class::Guest, arrivals: None }),
            is_rated: AtomicBool::new(false),
            evicted: Notify::new(),
        });
        let mut table = self.lock();
        let eviction = table.make_room(address, limits);
        table.insert(Holder { standing: Standing::Silent, owner }, Arc::clone(&connection));
        self.0.arrivals.fetch_add(1, Ordering::Relaxed);
        (ConnectionSlot(connection), eviction)
    }

    /// Waits until evicted connections have released their file descriptors, except for a few.
    pub(crate) async fn wait_for_evicted(&self) {
        loop {
            let closed = self.0.closed.notified();
            if self.lock().closing <= CLOSING_MAX {
                return;
            }
            closed.await;
        }
    }

    /// Returns the number of open connections.
    pub fn count(&self) -> usize {
        self.lock().all.len()
    }

    /// Returns the usage for metrics. Evictions count as refusals.
    pub fn usage(&self, connections_max: usize, bytes_per_connection: usize) -> PoolUsage {
        let table = self.lock();
        let bytes = |count: usize| count.saturating_mul(bytes_per_connection);
        PoolUsage {
            bytes: bytes(table.all.len()),
            max_bytes: bytes(connections_max),
            largest_share_bytes: bytes(table.all.largest_len()),
            refusals: table.evictions,
            ..PoolUsage::default()
        }
    }

    fn lock(&self) -> MutexGuard<'_, ConnectionTable> {
        abort_if_poisoned(self.0.table.lock())
    }
}

impl ConnectionTable {
    fn make_room(&mut self, address: IpAddr, limits: ConnectionLimits) -> Option<String> {
        let (ranking, scope) = match self.by_address.get(&address) {
            Some(ranking) if ranking.len() >= limits.per_address => (ranking, " from one address"),
            _ if self.all.len() >= limits.total => (&self.all, ""),
            _ => return None,
        };
        let count = ranking.len();
        let ticket = ranking.next_to_close()?;
        let (Holder { owner, .. }, connection) = self.remove(ticket)?;
        connection.evicted.notify_one();
        self.closing += 1;
        self.evictions += 1;
        Some(format!(
            "{count} connections{scope} are open, which is the maximum; closing the idlest ones of {owner}. \
             See \"Connections\" in docs/develop/untrusted-input.md"
        ))
    }

    fn insert(&mut self, holder: Holder, connection: Arc<Connection>) {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        connection.ticket.store(ticket, Ordering::Relaxed);
        self.all.insert(&holder, ticket);
        self.by_address.entry(connection.address).or_default().insert(&holder, ticket);
        self.by_ticket.insert(ticket, (holder, connection));
    }

    fn remove(&mut self, ticket: u64) -> Option<(Holder, Arc<Connection>)> {
        let (holder, connection) = self.by_ticket.remove(&ticket)?;
        self.all.remove(&holder, ticket);
        if let Some(ranking) = self.by_address.get_mut(&connection.address) {
            ranking.remove(&holder, ticket);
            if ranking.len() == 0 {
                self.by_address.remove(&connection.address);
            }
        }
        Some((holder, connection))
    }
}

impl Connection {
    fn record_request(&self, owner: &Owner, class: Class) {
        let arrivals = Some(self.pool.0.arrivals.load(Ordering::Relaxed));
        let mut latest = abort_if_poisoned(self.latest.lock());
        if latest.arrivals == arrivals && latest.class == class && latest.owner == *owner {
            return;
        }
        *latest = LatestRequest { owner: owner.clone(), class, arrivals };
        let mut table = self.pool.lock();
        if let Some((_, connection)) = table.remove(self.ticket.load(Ordering::Relaxed)) {
            table.insert(Holder { standing: Standing::of(class), owner: owner.clone() }, connection);
        }
    }
}

impl ConnectionSlot {
    /// Runs the future that serves the connection. Drops it if the connection is evicted.
    pub async fn serve(self, serving: impl Future<Output = ()> + Unpin) {
        let network = Owner::Network(client_network(self.0.address));
        let serving =
            CURRENT.scope(Arc::clone(&self.0), cpu::metered(CpuScheduler::of_process(), network, serving));
        tokio::select! {
            biased;
            () = self.0.evicted.notified() => {}
            () = serving => {}
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let Connection { pool, ticket, .. } = &*self.0;
        let mut table = pool.lock();
        if table.remove(ticket.load(Ordering::Relaxed)).is_none() {
            table.closing = table.closing.saturating_sub(1);
            pool.0.closed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, net::Ipv4Addr};

    use futures_util::FutureExt as _;

    use super::*;

    const LIMITS: ConnectionLimits = ConnectionLimits { total: 20, per_address: usize::MAX };

    /// Connects from 10.0.0.`host`, and sends a request as `client` unless it is empty.
    fn connect(pool: &ConnectionPool, limits: ConnectionLimits, host: u8, client: &str) -> ConnectionSlot {
        let (slot, _) = pool.admit(Ipv4Addr::new(10, 0, 0, host).into(), limits);
        if let Ok(owner) = client.parse::<Owner>() {
            let class =
                if matches!(owner, Owner::Follower(_)) { Class::Replication } else { Class::Ordinary };
            slot.0.record_request(&owner, class);
        }
        slot
    }

    fn is_open(slot: &ConnectionSlot) -> bool {
        slot.0.pool.lock().by_ticket.contains_key(&slot.0.ticket.load(Ordering::Relaxed))
    }

    #[test]
    fn a_flood_displaces_only_itself_even_at_the_address_of_others() {
        for limits in [LIMITS, ConnectionLimits { total: usize::MAX, per_address: 20 }] {
            for attacker in ["", "User:mallory", "Network:10.0.0.1"] {
                let pool = ConnectionPool::default();
                let open = |client| connect(&pool, limits, 1, client);
                let others = ["User:alice", "User:alice", "Follower:102", "Cluster"].map(open);
                let mut flood: Vec<_> = (0..100).map(|_| open(attacker)).collect();
                let logging_in = open("");
                flood.extend((0..10).map(|_| open(attacker)));
                assert!(others.iter().all(is_open) && is_open(&logging_in), "{attacker}");
                assert_eq!((pool.count(), pool.usage(20, 1).refusals), (20, 95));
                drop((others, flood, logging_in));
                let table = pool.lock();
                assert!(table.by_ticket.is_empty() && table.by_address.is_empty() && table.closing == 0);
            }
        }
    }

    #[test]
    fn guests_with_many_addresses_leave_most_connections_to_users() {
        let pool = ConnectionPool::default();
        let application: Vec<_> = (0..20).map(|_| connect(&pool, LIMITS, 1, "User:alice")).collect();
        assert!(application.iter().all(is_open), "one user can have all connections");
        let _flood: Vec<_> = (2..200).map(|host| connect(&pool, LIMITS, host, "")).collect();
        assert_eq!(application.iter().filter(|slot| is_open(slot)).count(), 14);
    }

    #[test]
    fn the_idlest_connection_is_closed() {
        let pool = ConnectionPool::default();
        let limits = ConnectionLimits { total: 2, ..LIMITS };
        let [used, idle] = ["User:alice"; 2].map(|client| connect(&pool, limits, 1, client));
        used.0.record_request(&"User:alice".parse().unwrap(), Class::Ordinary);
        let _new = connect(&pool, limits, 1, "");
        assert!(idle.serve(pending()).now_or_never().is_some());
        assert!(used.serve(pending()).now_or_never().is_none());
    }

    #[test]
    fn work_belongs_to_the_client_of_the_latest_request() {
        let alice: Owner = "User:alice".parse().unwrap();
        let serving = Box::pin(async {
            assert_eq!(current_client(), ("Network:10.0.0.1".parse().unwrap(), Class::Guest));
            record_request(&alice, Class::Ordinary);
            assert_eq!(current_client(), (alice.clone(), Class::Ordinary));
            assert_eq!([begin_rating(), begin_rating()], [true, false]);
        });
        assert!(connect(&ConnectionPool::default(), LIMITS, 1, "").serve(serving).now_or_never().is_some());
        assert_eq!(current_client().0, Owner::Cluster);
    }
}

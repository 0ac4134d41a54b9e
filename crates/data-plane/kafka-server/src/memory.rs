//! The memory of Kafka clients: three budgets, for which a request waits in this order.
//!
//! | budget | contains | reserved |
//! |---|---|---|
//! | requests | the bytes of a request | as a whole, before they are read |
//! | processing | the decoded request and a response of similar size | before the handler starts |
//! | responses | records, and responses that describe large state | in the request's turn |
//!
//! A request never waits for a budget of which it holds a part. Requests of one connection also
//! reserve each budget in their order, so none waits for the memory of a later one.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use auth::ClientSession;
use runtime::{
    budget::{Account, Budget, Class, KeyedSemaphore, LongWork, Owner, PoolCollector},
    lock::abort_if_poisoned,
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::KafkaLimits;

/// Requests and responses up to this size count as the memory of their connection, unless they are
/// pipelined. Heartbeats and logins therefore never wait for a budget.
pub(crate) const UNRESERVED_BYTES: usize = 4 << 10;

/// The responses of unknown size that are built for one owner at a time. With two, one request that
/// waits for a slow coordinator delays no other.
const DESCRIPTIONS_PER_OWNER: u16 = 2;

/// How often a client that makes no progress is checked for causing a shortage.
const SHORTAGE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The budgets that all connections share.
#[derive(Debug)]
pub(crate) struct ServerMemory {
    requests: Budget,
    processing: Budget,
    pub(crate) responses: Budget,

    pub(crate) long_work: Arc<LongWork>,
    /// The turns to build a response of unknown size. Their holders wait for no budget.
    pub(crate) descriptions: KeyedSemaphore<Owner>,
}

impl ServerMemory {
    pub(crate) fn new(limits: &KafkaLimits, responses: Budget, long_work: Arc<LongWork>) -> Self {
        Self {
            requests: Budget::new("kafka_requests", limits.queued_bytes_max),
            processing: Budget::new("kafka_processing", limits.processing_bytes_max),
            responses,
            long_work,
            descriptions: KeyedSemaphore::new(DESCRIPTIONS_PER_OWNER),
        }
    }

    pub(crate) fn report_pools(&self, pools: &mut PoolCollector) {
        for budget in [&self.requests, &self.processing, &self.responses] {
            pools.add_budget(budget);
        }
    }

    pub(crate) fn accounts(&self, owner: Owner, class: Class) -> Arc<Accounts> {
        Arc::new(Accounts {
            requests: self.requests.account(owner.clone(), class),
            processing: self.processing.account(owner.clone(), class),
            responses: self.responses.account(owner.clone(), class),
            owner,
            class,
        })
    }
}

/// The accounts of a connection.
#[derive(Debug)]
pub(crate) struct Accounts {
    pub(crate) owner: Owner,
    pub(crate) class: Class,
    pub(crate) requests: Account,
    pub(crate) processing: Account,
    pub(crate) responses: Account,
}

/// The memory of a connection. Its accounts change with the client's login and permissions.
#[derive(Debug, Default)]
pub(crate) struct ConnectionMemory {
    /// One entry for each owner and class that the connection has had.
    accounts: Mutex<Vec<Arc<Accounts>>>,
}

impl ConnectionMemory {
    /// Returns the accounts for the next request. `class` results from the client's permissions.
    pub(crate) fn accounts(
        &self,
        server: &ServerMemory,
        session: &ClientSession,
        class: Class,
    ) -> Arc<Accounts> {
        let (owner, class) = match session.node() {
            Some(_) => (Owner::Cluster, Class::Administrator),
            None => (session.owner(), class),
        };
        let mut accounts = abort_if_poisoned(self.accounts.lock());
        if let Some(known) = accounts.iter().find(|it| it.class == class && it.owner == owner) {
            return Arc::clone(known);
        }
        let opened = server.accounts(owner, class);
        accounts.push(Arc::clone(&opened));
        opened
    }

    /// Waits until a connection without progress since `since` must release its memory, because it
    /// keeps other requests waiting. This includes the memory of its pipelined requests.
    pub(crate) async fn release_requested(&self, since: Instant) {
        sleep_until(since + Budget::SHORTAGE_TIMEOUT).await;
        while !self.causes_shortage() {
            sleep(SHORTAGE_CHECK_INTERVAL).await;
        }
    }

    fn causes_shortage(&self) -> bool {
        let accounts = abort_if_poisoned(self.accounts.lock());
        let mut accounts = accounts.iter().flat_map(|it| [&it.requests, &it.processing, &it.responses]);
        accounts.any(|account| account.held_bytes() > UNRESERVED_BYTES && account.causes_shortage())
    }
}

/// The progress of a request or response on the network. Only an eighth of it counts as progress,
/// so that a client cannot keep memory by transferring a few bytes at a time.
#[derive(Debug)]
pub(crate) struct TransferProgress {
    eighths: usize,
    at: Instant,
}

impl TransferProgress {
    pub(crate) fn start() -> Self {
        Self { eighths: 0, at: Instant::now() }
    }

    /// Returns the time of the last progress.
    pub(crate) fn update(&mut self, transferred_bytes: usize, total_bytes: usize) -> Instant {
        let eighths = transferred_bytes / (total_bytes / 8).max(1);
        if eighths > self.eighths {
            *self = Self { eighths, at: Instant::now() };
        }
        self.at
    }
}

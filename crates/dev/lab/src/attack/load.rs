//! [`Attack`]: one user sends all worst requests and fills all pools, on a thread of its own.
//!
//! The attack has three stages of equal length, and each one adds to the earlier ones. Otherwise,
//! the abandoned requests and idle connections would use the attacker's whole share from the start,
//! and its expensive requests would never run.
//!
//! 1. It sends the worst requests and fills the pools.
//! 2. It leaves requests unfinished and responses unread.
//! 3. It opens as many connections as the servers accept.

use std::{
    cell::Cell,
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use drill::DrillError;
use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use kafka_client::Address;
use nix::sys::resource::{Resource, getrlimit};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};
use transport::{PasswordLogin, Stream};

use super::{
    Abandonment, Attacker, OwnResources, Port, WorstRequest,
    state::{FilledPool, greeting},
};

/// The Kafka connections that a broker under attack accepts. The default would need too many files.
pub(crate) const CONNECTIONS_MAX: usize = 1_000;

/// The number of worst requests in progress for each broker.
const SENDERS_PER_BROKER: usize = 2;

/// How long the attacker waits for a response before it sends the next request.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long an abandoned connection stays open. Servers may have closed it by then.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(15);

/// An attack on a cluster of this machine.
pub(crate) struct Attack {
    pub(crate) own: OwnResources,
    pub(crate) login: PasswordLogin,
    pub(crate) requests: Vec<WorstRequest>,
    /// All ports of the cluster.
    pub(crate) targets: Vec<(Port, Address)>,
    /// The time in which all stages begin.
    pub(crate) duration: Duration,
    /// The pause of each connection between two requests.
    pub(crate) pause: Duration,
    /// The number of requests that got a response.
    pub(crate) responses: Arc<AtomicU64>,
}

impl Attack {
    /// Attacks until the sender of `stop` is dropped. Blocks the thread.
    pub(crate) fn run(self, stop: oneshot::Receiver<()>) -> Result<(), DrillError> {
        let user = Attacker { tls: None, login: Some(self.login.clone()) };
        let anonymous = Attacker { tls: None, login: None };
        let greetings = [greeting(Port::Kafka)?, greeting(Port::Broker)?, greeting(Port::MetadataNode)?];
        let of_user = Cell::new(0);
        let of_anonymous = Cell::new(0);
        let entries = Cell::new(0);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let clients: FuturesUnordered<LocalBoxFuture<'_, Result<(), DrillError>>> = FuturesUnordered::new();
        clients.push(self.send_worst(&anonymous, &of_anonymous, 0).boxed_local());
        for broker in 0..self.addresses(Port::Kafka).count() {
            for _ in 0..SENDERS_PER_BROKER {
                clients.push(self.send_worst(&user, &of_user, broker).boxed_local());
            }
            for pool in FilledPool::ALL {
                clients.push(self.fill(&user, pool, &entries, broker).boxed_local());
            }
        }
        for request in &self.requests {
            for how in request.abandonments() {
                // One process of each kind gets all of them, so that they exceed its pools.
                for attacker in [&user, &anonymous] {
                    clients.push(self.abandon(attacker, request, how).boxed_local());
                }
            }
        }
        for greeting in &greetings {
            clients.push(self.flood(&user, greeting).boxed_local());
        }
        runtime.block_on(async {
            let mut clients = clients;
            tokio::select! {
                _ = stop => Ok(()),
                // Only an error ends a client.
                ended = clients.next() => ended.unwrap_or(Ok(())),
            }
        })
    }

    fn addresses(&self, port: Port) -> impl Iterator<Item = &Address> + Clone {
        self.targets.iter().filter(move |(its_port, _)| *its_port == port).map(|(_, address)| address)
    }

    /// Returns the port of the process with this index, modulo their number.
    fn address(&self, port: Port, index: usize) -> Result<&Address, DrillError> {
        self.addresses(port).cycle().nth(index).ok_or_else(|| DrillError::usage("this drill needs brokers"))
    }

    async fn send(
        &self,
        attacker: &Attacker,
        index: usize,
        connection: &mut Option<Stream>,
        request: &WorstRequest,
    ) -> Result<(), DrillError> {
        let address = self.address(request.port, index)?;
        if let Ok(Ok(_)) = timeout(PATIENCE, attacker.send(address, connection, request)).await {
            self.responses.fetch_add(1, Ordering::Relaxed);
        }
        sleep(self.pause).await;
        Ok(())
    }

    /// Sends the worst requests in turn. `sent` counts those of all clients of this attacker.
    async fn send_worst(
        &self,
        attacker: &Attacker,
        sent: &Cell<usize>,
        index: usize,
    ) -> Result<(), DrillError> {
        let mut connection = None;
        loop {
            let number = sent.replace(sent.get() + 1);
            let Some(request) = self.requests.get(number % self.requests.len().max(1)) else { return Ok(()) };
            self.send(attacker, index, &mut connection, request).await?;
        }
    }

    /// Adds entries to a pool. `entries` gives each one its own number.
    async fn fill(
        &self,
        attacker: &Attacker,
        pool: FilledPool,
        entries: &Cell<usize>,
        index: usize,
    ) -> Result<(), DrillError> {
        let mut connection = None;
        loop {
            let request = pool.request(&self.own, entries.replace(entries.get() + 1))?;
            self.send(attacker, index, &mut connection, &request).await?;
        }
    }

    async fn abandon(
        &self,
        attacker: &Attacker,
        request: &WorstRequest,
        how: Abandonment,
    ) -> Result<(), DrillError> {
        let address = self.address(request.port, 0)?;
        sleep((self.duration / 3).mul_f64(1.0 + fastrand::f64() / 2.0)).await;
        loop {
            let _ = timeout(RECONNECT_INTERVAL, async {
                let _connection = open_and_abandon(attacker, address, request, how).await;
                pending::<()>().await;
            })
            .await;
        }
    }

    /// Opens connections to the first process with the port of `greeting`, and keeps them.
    async fn flood(&self, attacker: &Attacker, greeting: &WorstRequest) -> Result<(), DrillError> {
        let address = self.address(greeting.port, 0)?;
        // The servers inherit this limit, and use an eighth of it for REST connections.
        let files = getrlimit(Resource::RLIMIT_NOFILE).map_or(1_024, |(soft, _)| soft as usize);
        let wanted = if greeting.port == Port::Kafka { CONNECTIONS_MAX } else { 10_000 };
        sleep(self.duration * 2 / 3).await;
        let attempts = futures_util::stream::iter(0..wanted.min(files / 8));
        let open = |_| timeout(PATIENCE, open_and_abandon(attacker, address, greeting, Abandonment::Unread));
        let _connections: Vec<_> = attempts.map(open).buffer_unordered(4).collect().await;
        pending().await
    }
}

/// Returns the connection, unless the server has closed it.
async fn open_and_abandon(
    attacker: &Attacker,
    address: &Address,
    request: &WorstRequest,
    how: Abandonment,
) -> Option<Stream> {
    let mut stream = attacker.connect(address, request.port).await.ok()?;
    attacker.abandon(&mut stream, request, how).await.ok().map(|()| stream)
}

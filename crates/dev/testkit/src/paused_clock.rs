//! Runs clients and servers on a paused clock, so that a test can assert exact times.
//!
//! A paused clock jumps to the next timer when all tasks wait. With real sockets, it would jump
//! while data is on its way through the kernel. All connections are therefore in memory.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, Read as _},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    task::{Context, Poll, Waker},
    time::Duration,
};

use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};
use transport::simulation::{
    Connecting, SimulatedHost, SimulatedListener, SimulatedSocket, SimulatedStream, run_on,
};

/// The bytes that one direction of a connection holds until they are read.
const UNREAD_BYTES_MAX: usize = 256 << 10;

/// The connections that a port holds until they are accepted.
const BACKLOG: usize = 1_024;

/// The wall clock at the start of a test: 2026-01-01.
const START_UNIX_MS: u64 = 1_767_225_600_000;

/// Runs `test` on one thread with a paused clock. `transport::connect` and `transport::Listener`
/// use connections in memory, which take no time.
///
/// # Panics
/// If the runtime cannot be created.
pub fn with_paused_clock(test: impl Future<Output = ()>) {
    run(Duration::ZERO, async |_| test.await);
}

/// Like [`with_paused_clock`], but data takes [`Network::LATENCY`], and the test controls the
/// network. `tokio::time::advance` stalls all servers, like a machine that does not schedule them.
///
/// # Panics
/// If the runtime cannot be created.
pub fn with_network(test: impl AsyncFnOnce(Network)) {
    run(Network::LATENCY, test);
}

fn run(latency: Duration, test: impl AsyncFnOnce(Network)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without threads can be created");
    let network = runtime.block_on(async { Network::new(latency) });
    run_on(Arc::new(network.clone()), move || runtime.block_on(test(network)));
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A fault of the connections that one node has opened to one port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkFault {
    /// Data is held back until the fault ends.
    Silence,
    /// Data closes its connection.
    Reset,
}

/// The network of a test. Clones share it.
#[derive(Debug, Clone)]
pub struct Network {
    started: Instant,
    state: Arc<Mutex<NetworkState>>,
    /// The faults by the id of the sending node and the port of the recipient.
    faults: watch::Sender<BTreeMap<(u64, u16), LinkFault>>,
}

#[derive(Debug)]
struct NetworkState {
    latency: Duration,
    last_port: u16,
    listeners: BTreeMap<u16, mpsc::Sender<SimulatedStream>>,
    /// Both ends of all connections, with the port of the server.
    inboxes: Vec<(u16, Weak<Mutex<Inbox>>)>,
    /// One task for each direction of a connection.
    deliveries: JoinSet<()>,
}

impl Network {
    /// The time that data needs in one direction, unless a test changes it.
    pub const LATENCY: Duration = Duration::from_millis(1);

    fn new(latency: Duration) -> Self {
        let state = NetworkState {
            latency,
            last_port: 1_000,
            listeners: BTreeMap::new(),
            inboxes: Vec::new(),
            deliveries: JoinSet::new(),
        };
        Self { started: Instant::now(), state: Arc::new(Mutex::new(state)), faults: watch::Sender::default() }
    }

    /// Sets the time that data needs in one direction.
    pub fn set_latency(&self, latency: Duration) {
        lock(&self.state).latency = latency;
    }

    /// Starts a fault of the Raft RPCs from the node `from` to `port`.
    pub fn set_fault(&self, from: u64, port: u16, fault: LinkFault) {
        self.faults.send_modify(|faults| {
            faults.insert((from, port), fault);
        });
    }

    /// Ends all faults.
    pub fn heal(&self) {
        self.faults.send_replace(BTreeMap::new());
    }

    /// Closes a port and its connections, like the end of its process.
    pub fn close_port(&self, port: u16) {
        let mut state = lock(&self.state);
        state.listeners.remove(&port);
        for (_, inbox) in state.inboxes.extract_if(.., |(server, _)| *server == port) {
            if let Some(inbox) = inbox.upgrade() {
                lock(&inbox).close();
            }
        }
    }

    fn latency(&self) -> Duration {
        lock(&self.state).latency
    }

    fn open(&self, port: u16) -> io::Result<SimulatedStream> {
        let listener = lock(&self.state).listeners.get(&port).cloned();
        let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let route = Arc::new(Route { sender: OnceLock::new(), port });
        let client = Arc::default();
        let server = Arc::default();
        listener
            .try_send(self.socket(&route, &server, &client))
            .map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(self.socket(&route, &client, &server))
    }

    fn socket(&self, route: &Arc<Route>, own: &SharedInbox, peer: &SharedInbox) -> SimulatedStream {
        lock(&self.state).inboxes.push((route.port, Arc::downgrade(own)));
        let (outbox, chunks) = mpsc::channel(UNREAD_BYTES_MAX);
        let delivery = self.clone().deliver(Arc::clone(route), chunks, Arc::clone(peer));
        lock(&self.state).deliveries.spawn(delivery);
        SimulatedStream::new(Socket {
            network: self.clone(),
            route: Arc::clone(route),
            inbox: Arc::clone(own),
            peer: Arc::clone(peer),
            outbox: Mutex::new(Some(outbox)),
        })
    }

    /// Carries the data of one direction of a connection.
    async fn deliver(self, route: Arc<Route>, mut chunks: mpsc::Receiver<Chunk>, to: SharedInbox) {
        let mut faults = self.faults.subscribe();
        while let Some(chunk) = chunks.recv().await {
            sleep_until(chunk.arrival).await;
            let is_open = |faults: &BTreeMap<_, _>| route.fault(faults) != Some(LinkFault::Silence);
            if !faults.wait_for(is_open).await.is_ok_and(|faults| route.fault(&faults).is_none()) {
                break;
            }
            lock(&to).add(chunk.bytes);
        }
        lock(&to).close();
    }
}

impl SimulatedHost for Network {
    fn connect(&self, _host: &str, port: u16) -> Connecting {
        let network = self.clone();
        Box::pin(async move {
            sleep_until(Instant::now() + 2 * network.latency()).await;
            network.open(port)
        })
    }

    fn listen(&self, mut address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
        let mut state = lock(&self.state);
        if address.port() == 0 {
            state.last_port += 1;
            address.set_port(state.last_port);
        }
        if state.listeners.get(&address.port()).is_some_and(|listener| !listener.is_closed()) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let (sender, accepted) = mpsc::channel(BACKLOG);
        state.listeners.insert(address.port(), sender);
        Ok(Box::new(Listener { address, accepted: Mutex::new(accepted) }))
    }

    fn unix_ms(&self) -> u64 {
        START_UNIX_MS.saturating_add(self.started.elapsed().as_millis().try_into().unwrap_or(u64::MAX))
    }
}

#[derive(Debug)]
struct Listener {
    address: SocketAddr,
    accepted: Mutex<mpsc::Receiver<SimulatedStream>>,
}

impl SimulatedListener for Listener {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<(SimulatedStream, SocketAddr)> {
        match lock(&self.accepted).poll_recv(cx) {
            Poll::Ready(Some(stream)) => Poll::Ready((stream, self.address)),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }

    fn local_address(&self) -> SocketAddr {
        self.address
    }
}

/// The two ends of a connection.
#[derive(Debug)]
struct Route {
    /// The node that opened the connection. It is known after its first Raft RPC.
    sender: OnceLock<u64>,
    port: u16,
}

impl Route {
    fn fault(&self, faults: &BTreeMap<(u64, u16), LinkFault>) -> Option<LinkFault> {
        faults.get(&(*self.sender.get()?, self.port)).copied()
    }

    fn find_sender(&self, bytes: &[u8]) {
        if self.sender.get().is_none()
            && let Some((_, rest)) = String::from_utf8_lossy(bytes).split_once("\"from\":")
            && let Some(Ok(id)) = rest.split(',').next().map(str::parse)
        {
            self.sender.get_or_init(|| id);
        }
    }
}

#[derive(Debug)]
struct Chunk {
    arrival: Instant,
    bytes: Vec<u8>,
}

type SharedInbox = Arc<Mutex<Inbox>>;

/// The data that has arrived at one end of a connection.
#[derive(Debug, Default)]
struct Inbox {
    bytes: VecDeque<u8>,
    /// Also counts the bytes that are on their way.
    unread: usize,
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Inbox {
    fn add(&mut self, bytes: Vec<u8>) {
        if !self.is_closed {
            self.bytes.extend(bytes);
            self.wake();
        }
    }

    fn close(&mut self) {
        self.is_closed = true;
        self.wake();
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    fn is_writable(&self) -> bool {
        self.is_closed || self.unread < UNREAD_BYTES_MAX
    }

    fn is_readable(&self) -> bool {
        self.is_closed || !self.bytes.is_empty()
    }
}

#[derive(Debug)]
struct Socket {
    network: Network,
    route: Arc<Route>,
    inbox: SharedInbox,
    peer: SharedInbox,
    /// `None` after the shutdown of this direction.
    outbox: Mutex<Option<mpsc::Sender<Chunk>>>,
}

impl SimulatedSocket for Socket {
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut inbox = lock(&self.inbox);
        if !inbox.is_readable() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let read = inbox.bytes.read(buffer)?;
        inbox.unread -= read;
        inbox.writer.take().into_iter().for_each(Waker::wake);
        Ok(read)
    }

    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut inbox = lock(&self.inbox);
        inbox.reader = Some(cx.waker().clone());
        if inbox.is_readable() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut peer = lock(&self.peer);
        if peer.is_closed {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if !peer.is_writable() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let bytes = bytes.get(..UNREAD_BYTES_MAX - peer.unread).unwrap_or(bytes);
        peer.unread += bytes.len();
        drop(peer);
        self.route.find_sender(bytes);
        let chunk = Chunk { arrival: Instant::now() + self.network.latency(), bytes: bytes.to_vec() };
        let is_sent = lock(&self.outbox).as_ref().is_some_and(|outbox| outbox.try_send(chunk).is_ok());
        if is_sent { Ok(bytes.len()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut peer = lock(&self.peer);
        peer.writer = Some(cx.waker().clone());
        if peer.is_writable() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn shutdown(&self) {
        lock(&self.outbox).take();
    }

    /// Does nothing, because the peer is always reachable.
    fn set_keepalive(&self, _timeout: Duration) {}

    fn peer_address(&self) -> SocketAddr {
        ([127, 0, 0, 1], self.route.port).into()
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        lock(&self.inbox).close();
    }
}

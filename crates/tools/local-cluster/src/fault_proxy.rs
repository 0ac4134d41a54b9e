//! A TCP proxy that breaks the network between a process and some of its peers.
//!
//! Each member of a cluster has one address. If that is the address of a proxy, all traffic to the
//! member passes through it. The first bytes of a connection identify the [peer](Peer) that opened
//! it.

mod peer;

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use common::{BrokerId, NodeId};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::watch,
    task::JoinSet,
};

pub use peer::Peer;
use peer::{PEER_BYTES_MAX, Protocol};

/// A fault injected into a connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Fault {
    #[default]
    None,
    /// Data is held back and delivered when the fault ends, as if the network dropped packets. New
    /// connections open but stay silent.
    Silence,
    /// All connections are closed, and new ones are closed immediately, as if the process had
    /// exited.
    Reset,
    /// Each chunk of data is delayed.
    Delay(Duration),
}

/// The direction of traffic on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// From the peer that opened the connection.
    Requests,
    /// To the peer that opened the connection.
    Responses,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Rules(BTreeMap<(Peer, Direction), Fault>);

impl Rules {
    fn of(&self, peer: Peer, direction: Direction) -> Fault {
        let own = self.0.get(&(peer, direction));
        // A broker that has no fault of its own inherits the fault set for clients.
        let fallback = || self.0.get(&(Peer::Other, direction));
        let fault = if matches!(peer, Peer::Node(_)) { own } else { own.or_else(fallback) };
        fault.copied().unwrap_or_default()
    }

    fn set(&mut self, peer: Peer, direction: Direction, fault: Fault) {
        self.0.insert((peer, direction), fault);
    }
}

/// A running proxy. Dropping it closes all its connections.
#[derive(Debug)]
pub struct FaultProxy {
    address: SocketAddr,
    rules: watch::Sender<Rules>,
    /// The accept loop, which owns all connections.
    _tasks: JoinSet<()>,
}

/// Maximum number of bytes that are forwarded at once.
const CHUNK_BYTES: usize = 16 * 1024;

impl FaultProxy {
    /// Listens on a free port of the loopback address and forwards HTTP connections to `target`.
    ///
    /// # Errors
    /// Returns an error if no port is free.
    pub async fn start(target: SocketAddr) -> io::Result<Self> {
        Self::start_as(Protocol::Http, target).await
    }

    /// Like [`FaultProxy::start`], for Kafka connections.
    ///
    /// # Errors
    /// Returns an error if no port is free.
    pub async fn start_kafka(target: SocketAddr) -> io::Result<Self> {
        Self::start_as(Protocol::Kafka, target).await
    }

    async fn start_as(protocol: Protocol, target: SocketAddr) -> io::Result<Self> {
        Self::serve(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?, protocol, target)
    }

    /// This function is not async, so that the task code is compiled in this crate rather than in
    /// every crate that starts proxies.
    fn serve(listener: TcpListener, protocol: Protocol, target: SocketAddr) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let (rules, _) = watch::channel(Rules::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, protocol, target, rules.subscribe()));
        Ok(Self { address, rules, _tasks: tasks })
    }

    /// The address on which the proxy listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the fault for one direction of the connections opened by `from`.
    pub fn set_direction(&self, from: Peer, direction: Direction, fault: Fault) {
        self.rules.send_modify(|rules| rules.set(from, direction, fault));
    }

    /// Sets the fault for both directions of the connections opened by a metadata node.
    pub fn set(&self, from: NodeId, fault: Fault) {
        self.set_both(Peer::Node(from), fault);
    }

    /// Sets the fault for both directions of the connections opened by a broker.
    pub fn set_broker(&self, from: BrokerId, fault: Fault) {
        self.set_both(Peer::Broker(from), fault);
    }

    /// Sets the fault for all connections not opened by a metadata node.
    pub fn set_clients(&self, fault: Fault) {
        self.set_both(Peer::Other, fault);
    }

    fn set_both(&self, from: Peer, fault: Fault) {
        self.rules.send_modify(|rules| {
            rules.set(from, Direction::Requests, fault);
            rules.set(from, Direction::Responses, fault);
        });
    }

    /// Ends all faults.
    pub fn heal(&self) {
        self.rules.send_replace(Rules::default());
    }
}

async fn accept(
    listener: TcpListener,
    protocol: Protocol,
    target: SocketAddr,
    rules: watch::Receiver<Rules>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                // An error, for example too many open files, looks like a broken connection to the
                // peer.
                let Ok((stream, _)) = accepted else { continue };
                connections.spawn(connection(stream, protocol, target, rules.clone()));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Forwards a connection until either side closes it.
async fn connection(
    mut from: TcpStream,
    protocol: Protocol,
    target: SocketAddr,
    rules: watch::Receiver<Rules>,
) {
    let _ = from.set_nodelay(true);
    let mut first = Vec::with_capacity(PEER_BYTES_MAX);
    let peer = loop {
        match from.read_buf(&mut first).await {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
        if let Some(peer) = protocol.identify_peer(&first) {
            break peer;
        }
    };
    let mut there = Gate { peer, direction: Direction::Requests, rules: rules.clone() };
    let back = Gate { peer, direction: Direction::Responses, rules };
    if !there.pass().await {
        return;
    }
    let Ok(mut to) = TcpStream::connect(target).await else { return };
    let _ = to.set_nodelay(true);
    if to.write_all(&first).await.is_err() {
        return;
    }
    let (from_read, from_write) = from.into_split();
    let (to_read, to_write) = to.into_split();
    tokio::join!(pump(from_read, to_write, there), pump(to_read, from_write, back));
}

/// Forwards one direction until either side closes the connection.
async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut gate: Gate) {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let read = tokio::select! {
            read = from.read(&mut chunk) => read,
            () = gate.reset() => return,
        };
        let Ok(count @ 1..) = read else { return };
        if !gate.pass().await || to.write_all(chunk.get(..count).unwrap_or_default()).await.is_err() {
            return;
        }
    }
}

/// Applies the rules to one direction of a connection.
struct Gate {
    peer: Peer,
    direction: Direction,
    rules: watch::Receiver<Rules>,
}

impl Gate {
    /// Waits until the next chunk may be forwarded. Returns false if the connection must be closed.
    async fn pass(&mut self) -> bool {
        let peer = self.peer;
        let direction = self.direction;
        let fault = match self.rules.wait_for(|rules| rules.of(peer, direction) != Fault::Silence).await {
            Ok(rules) => rules.of(peer, direction),
            Err(_) => return false,
        };
        if let Fault::Delay(delay) = fault {
            tokio::time::sleep(delay).await;
        }
        fault != Fault::Reset
    }

    /// Waits until the connection must be closed.
    async fn reset(&mut self) {
        let peer = self.peer;
        let direction = self.direction;
        // An error means that the proxy was dropped, which also closes the connection.
        let _ = self.rules.wait_for(|rules| rules.of(peer, direction) == Fault::Reset).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RAFT: &[u8] =
        b"POST /api/v1/raft/append-entries HTTP/1.1\r\nhost: x\r\n\r\n{\"header\":{\"from\":2,";

    async fn echo() -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::task::spawn_local(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                tokio::task::spawn_local(async move {
                    let (mut read, mut write) = stream.split();
                    let _ = tokio::io::copy(&mut read, &mut write).await;
                });
            }
        });
        address
    }

    async fn exchange(stream: &mut TcpStream, bytes: &[u8]) -> io::Result<()> {
        stream.write_all(bytes).await?;
        let mut back = vec![0; bytes.len()];
        stream.read_exact(&mut back).await?;
        assert_eq!(back, bytes);
        Ok(())
    }

    #[tokio::test(flavor = "local")]
    async fn a_silent_connection_delivers_its_data_after_the_fault() {
        let proxy = FaultProxy::start(echo().await).await.unwrap();
        let mut node = TcpStream::connect(proxy.address()).await.unwrap();
        let mut client = TcpStream::connect(proxy.address()).await.unwrap();
        exchange(&mut node, RAFT).await.unwrap();
        proxy.set(NodeId(2), Fault::Silence);
        exchange(&mut client, b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        node.write_all(b"held").await.unwrap();
        // The client receives its response first, although it sent its request later.
        exchange(&mut client, b"more").await.unwrap();
        assert_eq!(node.try_read(&mut [0; 4]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        proxy.heal();
        let mut back = [0; 4];
        node.read_exact(&mut back).await.unwrap();
        assert_eq!(&back, b"held");
    }

    #[tokio::test(flavor = "local")]
    async fn a_reset_connection_cannot_be_opened_again() {
        let proxy = FaultProxy::start(echo().await).await.unwrap();
        let mut node = TcpStream::connect(proxy.address()).await.unwrap();
        exchange(&mut node, RAFT).await.unwrap();
        proxy.set(NodeId(2), Fault::Reset);
        let mut rest = [0; 1];
        assert!(matches!(node.read(&mut rest).await, Ok(0) | Err(_)));
        let mut again = TcpStream::connect(proxy.address()).await.unwrap();
        assert!(exchange(&mut again, RAFT).await.is_err());
    }

    #[tokio::test(flavor = "local")]
    async fn a_single_direction_can_be_silent() {
        let proxy = FaultProxy::start(echo().await).await.unwrap();
        let mut node = TcpStream::connect(proxy.address()).await.unwrap();
        exchange(&mut node, RAFT).await.unwrap();
        proxy.set_direction(Peer::Node(NodeId(2)), Direction::Responses, Fault::Silence);
        node.write_all(b"arrives").await.unwrap();
        // The server has received the request, and its response is held back: another client's
        // later exchange succeeds.
        let mut client = TcpStream::connect(proxy.address()).await.unwrap();
        exchange(&mut client, b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        assert_eq!(node.try_read(&mut [0; 7]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        proxy.heal();
        let mut back = [0; 7];
        node.read_exact(&mut back).await.unwrap();
        assert_eq!(&back, b"arrives");
    }
}

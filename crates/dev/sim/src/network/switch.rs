//! [`Network`]: delivers the data of all connections.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque},
    fmt, io,
    net::{Ipv4Addr, SocketAddrV4},
    ops::RangeInclusive,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Waker,
    time::Duration,
};

use fastrand::Rng;

use super::{
    connection::{Connection, Segment, Side},
    links::{Links, SMALL_PACKET_BYTES},
    wakeups::Wakeups,
};
use crate::{events::EventHash, usage::LinkUsage};

/// The first ephemeral port.
const FIRST_FREE_PORT: u16 = 32_768;

/// The network of a simulation.
///
/// Only [`Network::step`] moves data between hosts. So the order in which hosts run within a step
/// does not determine when their data arrives.
pub(crate) struct Network(Mutex<NetworkState>);

pub(super) struct NetworkState {
    now_ms: u64,
    links: Links,
    wakeups: Wakeups,
    /// Hosts without power.
    off: BTreeSet<Ipv4Addr>,
    pub(super) connections: BTreeMap<u64, Connection>,
    /// The times at which connections can change state, with their ids. Most connections are idle.
    due: BinaryHeap<Reverse<(u64, u64)>>,
    next_connection: u64,
    pub(super) listeners: BTreeMap<SocketAddrV4, Backlog>,
    /// A host whose connections appear to come from the loopback address.
    pub(super) local_host: Option<Ipv4Addr>,
    hash: EventHash,
    /// The bytes that each host has sent to each other one, if they are measured.
    sent_bytes: Option<BTreeMap<(Ipv4Addr, Ipv4Addr), u64>>,
}

/// The connections waiting to be accepted.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) waiting: VecDeque<u64>,
    pub(super) acceptor: Option<Waker>,
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").finish_non_exhaustive()
    }
}

impl Network {
    /// Creates a network whose links have a random latency in this range.
    pub(crate) fn new(latency_ms: RangeInclusive<u64>, random: Rng) -> Self {
        Self(Mutex::new(NetworkState {
            now_ms: 0,
            links: Links::new(latency_ms, random),
            wakeups: Wakeups::new(0, Rng::with_seed(0)),
            off: BTreeSet::new(),
            connections: BTreeMap::new(),
            due: BinaryHeap::new(),
            next_connection: 0,
            listeners: BTreeMap::new(),
            local_host: None,
            hash: EventHash::default(),
            sent_bytes: None,
        }))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the future connections of a host appear to come from the machine that accepts them.
    pub(crate) fn make_local(&self, host: Ipv4Addr) {
        self.state().local_host = Some(host);
    }

    /// Delays some wakeups by up to `delay_max_ms` after their sockets become ready.
    pub(crate) fn delay_wakeups(&self, delay_max_ms: u64, random: Rng) {
        self.state().wakeups = Wakeups::new(delay_max_ms, random);
    }

    /// Advances the time and delivers everything that has arrived.
    pub(crate) fn step(&self, now_ms: u64) {
        let wakers = self.state().step(now_ms);
        // Wake outside the lock: waking a task can drop another one, which then closes its sockets.
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Returns a hash of everything that was delivered.
    pub(crate) fn hash(&self) -> u64 {
        self.state().hash.value()
    }

    /// Returns the traffic since the previous call, and the open connections.
    pub(crate) fn take_usage(&self) -> BTreeMap<(Ipv4Addr, Ipv4Addr), LinkUsage> {
        let mut state = self.state();
        let sent = state.sent_bytes.replace(BTreeMap::new()).into_iter().flatten();
        let mut links: BTreeMap<_, _> =
            sent.map(|(link, bytes)| (link, LinkUsage { bytes, connections: 0 })).collect();
        for connection in state.connections.values() {
            let is_open = connection.end(Side::Client).is_open && connection.end(Side::Server).is_open;
            links.entry(link(connection, Side::Server)).or_default().connections += u64::from(is_open);
        }
        links
    }

    /// Holds back all data from one host to another until `until_ms`.
    pub(crate) fn block(&self, from: Ipv4Addr, to: Ipv4Addr, until_ms: u64) {
        self.state().links.block((from, to), until_ms);
    }

    /// Delays data from one host to another until `until_ms`.
    pub(crate) fn slow_down(&self, from: Ipv4Addr, to: Ipv4Addr, latency_ms: u64, until_ms: u64) {
        self.state().links.slow_down((from, to), latency_ms, until_ms);
    }

    /// Loses a tenth of the packets from one host to another until `until_ms`.
    pub(crate) fn lose_packets(&self, from: Ipv4Addr, to: Ipv4Addr, until_ms: u64) {
        self.state().links.lossy.insert((from, to), until_ms);
    }

    /// Stops connections from one host to another at their first large packet, until `until_ms`.
    pub(crate) fn lose_large_packets(&self, from: Ipv4Addr, to: Ipv4Addr, until_ms: u64) {
        self.state().links.narrow.insert((from, to), until_ms);
    }

    /// Holds back the data of all connections that `client` opens to `server`, until `until_ms`.
    pub(crate) fn filter(&self, client: Ipv4Addr, server: Ipv4Addr, until_ms: u64) {
        self.state().links.filtered.insert((client, server), until_ms);
    }

    /// Ends all link faults.
    pub(crate) fn repair(&self) {
        self.state().links.repair();
    }

    /// Breaks all connections of a host, like a firewall that loses its state.
    pub(crate) fn reset_connections(&self, host: Ipv4Addr) {
        let mut wakers = Vec::new();
        for connection in self.state().connections.values_mut() {
            let sides = [Side::Client, Side::Server];
            if sides.iter().any(|side| *connection.end(*side).address.ip() == host) {
                for side in sides {
                    connection.end_mut(side).fail(io::ErrorKind::ConnectionReset, &mut wakers);
                }
            }
        }
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Cuts the power to a host. Its peers are not notified.
    pub(crate) fn power_off(&self, host: Ipv4Addr) {
        let mut state = self.state();
        state.off.insert(host);
        state.listeners.retain(|address, _| *address.ip() != host);
        let state = &mut *state;
        for (id, connection) in &mut state.connections {
            for side in [Side::Client, Side::Server] {
                let end = connection.end_mut(side);
                if *end.address.ip() == host && end.is_open {
                    end.is_open = false;
                    end.is_lost = true;
                    state.due.push(Reverse((state.now_ms, *id)));
                }
            }
        }
    }

    pub(crate) fn power_on(&self, host: Ipv4Addr) {
        self.state().off.remove(&host);
    }
}

impl NetworkState {
    /// Starts to open a connection, and returns its id.
    pub(super) fn open(&mut self, from: Ipv4Addr, to: SocketAddrV4) -> u64 {
        let id = self.next_connection;
        self.next_connection += 1;
        // Ports are reused after 28,000 connections.
        let port = FIRST_FREE_PORT + u16::try_from(id % 28_000).unwrap_or_default();
        self.connections.insert(id, Connection::new(SocketAddrV4::new(from, port), to));
        self.send(id, Side::Server, Segment::Open);
        id
    }

    /// Opens a port. Port 0 selects a free one. Returns `None` if the port is in use.
    pub(super) fn listen(&mut self, address: SocketAddrV4) -> Option<SocketAddrV4> {
        let is_free = |port: u16| !self.listeners.contains_key(&SocketAddrV4::new(*address.ip(), port));
        let port = match address.port() {
            0 => (FIRST_FREE_PORT..u16::MAX).find(|port| is_free(*port))?,
            port => Some(port).filter(|port| is_free(*port))?,
        };
        let address = SocketAddrV4::new(*address.ip(), port);
        self.listeners.insert(address, Backlog::default());
        Some(address)
    }

    /// Closes a port and the connections that were not accepted.
    pub(super) fn close_port(&mut self, address: SocketAddrV4) {
        let Some(backlog) = self.listeners.remove(&address) else { return };
        backlog.waiting.into_iter().for_each(|id| self.close(id, Side::Server));
    }

    /// Sends a segment to the end `to` of a connection.
    pub(super) fn send(&mut self, id: u64, to: Side, segment: Segment) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let link = link(connection, to);
        if self.off.contains(&link.0) {
            return;
        }
        if let (Some(sent), Segment::Data(bytes)) = (&mut self.sent_bytes, &segment) {
            *sent.entry(link).or_default() += bytes.len() as u64;
        }
        let loss_ms = self.links.lose(link);
        let statistics = &mut connection.end_mut(to.other()).statistics;
        statistics.sent += 1;
        statistics.lost += u32::from(loss_ms.is_some());
        statistics.round_trip = Duration::from_millis(self.links.mean_round_trip_ms(link));
        let due_ms = self.now_ms + self.links.latency(link, self.now_ms) + loss_ms.unwrap_or(0);
        let is_large = matches!(&segment, Segment::Data(bytes) if bytes.len() > SMALL_PACKET_BYTES);
        let due_ms = self.links.narrow.get(&link).filter(|_| is_large).map_or(due_ms, |it| due_ms.max(*it));
        connection.end_mut(to).push(due_ms, segment);
        self.due.push(Reverse((due_ms, id)));
    }

    /// Checks a connection in the next step.
    pub(super) fn check_soon(&mut self, id: u64) {
        self.due.push(Reverse((self.now_ms, id)));
    }

    /// Closes one end, as the operating system does when a process exits.
    pub(super) fn close(&mut self, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end_mut(side);
        if !std::mem::replace(&mut end.is_open, false) {
            return;
        }
        self.due.push(Reverse((self.now_ms, id)));
        if end.has_unread() {
            self.send(id, side.other(), Segment::Reset);
        } else if end.shut_down() {
            self.send(id, side.other(), Segment::End);
        }
    }

    fn step(&mut self, now_ms: u64) -> Vec<Waker> {
        self.now_ms = now_ms;
        self.links.end_faults(now_ms);
        let mut wakers = Vec::new();
        for id in self.take_due() {
            for side in [Side::Server, Side::Client] {
                while let Some(segment) = self.next_segment(id, side) {
                    let [kind, bytes] = segment.summary();
                    self.hash.add([now_ms, id, kind, bytes]);
                    self.deliver(id, side, segment, &mut wakers);
                }
            }
            self.check(id, &mut wakers);
            match self.connections.get(&id) {
                Some(connection) if connection.is_closed() => drop(self.connections.remove(&id)),
                Some(connection) if connection.is_busy(now_ms) => self.check_soon(id),
                _ => {}
            }
        }
        self.wakeups.delay(now_ms, wakers)
    }

    /// Returns the connections that can change state in this step, sorted by id.
    fn take_due(&mut self) -> Vec<u64> {
        let mut ids = Vec::new();
        while let Some(Reverse((_, id))) = self.due.peek().copied().filter(|due| due.0.0 <= self.now_ms) {
            self.due.pop();
            ids.push(id);
        }
        if !self.off.is_empty() || self.links.has_blocked() {
            let interrupted =
                self.connections.iter().filter(|(_, connection)| self.is_interrupted(connection));
            ids.extend(interrupted.map(|(id, _)| *id));
        }
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Whether a host is powered off or a link is blocked, in which case an end can lose its peer.
    fn is_interrupted(&self, connection: &Connection) -> bool {
        let (client, server) = link(connection, Side::Server);
        self.off.contains(&client)
            || self.off.contains(&server)
            || self.links.filtered.contains_key(&(client, server))
            || self.links.is_blocked((client, server), self.now_ms)
            || self.links.is_blocked((server, client), self.now_ms)
    }

    fn next_segment(&mut self, id: u64, to: Side) -> Option<Segment> {
        let connection = self.connections.get_mut(&id)?;
        let is_filtered = self.links.filtered.contains_key(&link(connection, Side::Server));
        let link = link(connection, to);
        if is_filtered || self.off.contains(&link.1) || self.links.is_blocked(link, self.now_ms) {
            return None;
        }
        connection.end_mut(to).pop(self.now_ms)
    }

    fn deliver(&mut self, id: u64, to: Side, segment: Segment, wakers: &mut Vec<Waker>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end_mut(to);
        match segment {
            Segment::Open => {
                let response = match self.listeners.get_mut(&end.address) {
                    Some(backlog) => {
                        end.is_open = true;
                        backlog.waiting.push_back(id);
                        wakers.extend(backlog.acceptor.take());
                        Segment::Opened
                    }
                    None => Segment::Refused,
                };
                self.send(id, to.other(), response);
                return;
            }
            Segment::Data(_) if !end.is_open => {
                self.send(id, to.other(), Segment::Reset);
                return;
            }
            Segment::Data(bytes) => end.receive(bytes),
            Segment::Opened => end.is_established = true,
            Segment::End => end.end_stream(),
            Segment::Refused => end.fail(io::ErrorKind::ConnectionRefused, wakers),
            Segment::Reset => end.fail(io::ErrorKind::ConnectionReset, wakers),
        }
        end.wake_reader(wakers);
    }

    /// Detects lost peers, and wakes tasks that can send again.
    fn check(&mut self, id: u64, wakers: &mut Vec<Waker>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        for side in [Side::Server, Side::Client] {
            let (own, peer) = link(connection, side.other());
            let is_reachable = !connection.end(side.other()).is_lost
                && !self.off.contains(&peer)
                && !self.links.is_blocked((own, peer), self.now_ms)
                && !self.links.is_blocked((peer, own), self.now_ms);
            connection.end_mut(side).check_peer(is_reachable, self.now_ms, wakers);
            connection.wake_writer(side, wakers);
        }
    }
}

/// Returns the link on which data travels to the end `to`.
fn link(connection: &Connection, to: Side) -> (Ipv4Addr, Ipv4Addr) {
    (*connection.end(to.other()).address.ip(), *connection.end(to).address.ip())
}

//! The state of a connection.

use std::{
    collections::VecDeque,
    io::{self, Read as _},
    net::SocketAddrV4,
    task::Waker,
};

use transport::TcpStatistics;

/// The maximum number of bytes that one end has sent and the other has not read.
const WINDOW_BYTES: usize = 256 * 1024;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// The end that opened the connection.
    Client,
    /// The end that accepted it.
    Server,
}

impl Side {
    pub(super) fn other(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

/// A unit of traffic sent to one end.
#[derive(Debug)]
pub(super) enum Segment {
    /// A request to open the connection.
    Open,
    /// The request was accepted.
    Opened,
    /// No process listens on the port.
    Refused,
    Data(Vec<u8>),
    /// No more data follows.
    End,
    /// The other end no longer exists.
    Reset,
}

impl Segment {
    /// Returns numbers that distinguish segments, for the event hash.
    pub(super) fn summary(&self) -> [u64; 2] {
        match self {
            Self::Open => [1, 0],
            Self::Opened => [2, 0],
            Self::Refused => [3, 0],
            Self::Data(bytes) => [4, bytes.len() as u64],
            Self::End => [5, 0],
            Self::Reset => [6, 0],
        }
    }
}

/// A connection between two hosts.
#[derive(Debug)]
pub(super) struct Connection {
    client: End,
    server: End,
}

/// The state of one end, as seen by its host's operating system.
#[derive(Debug)]
pub(super) struct End {
    pub(super) address: SocketAddrV4,
    /// Traffic in transit to this end, in order, with arrival times.
    incoming: VecDeque<(u64, Segment)>,
    /// Bytes that have arrived.
    received: VecDeque<u8>,
    /// The number of bytes in `incoming` and `received`.
    unread: usize,
    /// Whether the client knows that the connection is open.
    pub(super) is_established: bool,
    /// Whether a process uses this end, or can still accept it.
    pub(super) is_open: bool,
    /// Whether this end disappeared without notifying the other one.
    pub(super) is_lost: bool,
    /// Whether this end has finished sending.
    has_shut_down: bool,
    /// Whether the other end has finished sending.
    has_ended: bool,
    error: Option<io::ErrorKind>,
    reader: Option<Waker>,
    writer: Option<Waker>,
    /// The connection breaks if the peer is unreachable for this long.
    pub(super) keepalive_ms: Option<u64>,
    unreachable_since_ms: Option<u64>,
    pub(super) statistics: TcpStatistics,
}

impl Connection {
    pub(super) fn new(client: SocketAddrV4, server: SocketAddrV4) -> Self {
        let client = End { is_open: true, ..End::new(client) };
        Self { client, server: End::new(server) }
    }

    pub(super) fn end(&self, side: Side) -> &End {
        match side {
            Side::Client => &self.client,
            Side::Server => &self.server,
        }
    }

    pub(super) fn end_mut(&mut self, side: Side) -> &mut End {
        match side {
            Side::Client => &mut self.client,
            Side::Server => &mut self.server,
        }
    }

    /// Whether no process uses the connection.
    pub(super) fn is_closed(&self) -> bool {
        !self.client.is_open && !self.server.is_open
    }

    /// Whether anything can change in this step, assuming that the hosts and their links are
    /// healthy.
    pub(super) fn is_busy(&self, now_ms: u64) -> bool {
        self.client.is_busy(now_ms) || self.server.is_busy(now_ms)
    }

    /// Returns the number of bytes that the end `side` can send, or its error.
    pub(super) fn space(&self, side: Side) -> io::Result<usize> {
        let end = self.end(side);
        if let Some(error) = end.error {
            return Err(error.into());
        }
        if end.has_shut_down {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        match WINDOW_BYTES.saturating_sub(self.end(side.other()).unread) {
            0 => Err(io::ErrorKind::WouldBlock.into()),
            space => Ok(space),
        }
    }

    /// Whether a write on the end `side` would not wait.
    pub(super) fn is_writable(&self, side: Side) -> bool {
        !matches!(self.space(side), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Wakes the task waiting to write on `side`, if that end is writable.
    pub(super) fn wake_writer(&mut self, side: Side, wakers: &mut Vec<Waker>) {
        if self.end(side).writer.is_some() && self.is_writable(side) {
            wakers.extend(self.end_mut(side).writer.take());
        }
    }
}

impl End {
    fn new(address: SocketAddrV4) -> Self {
        Self {
            address,
            incoming: VecDeque::new(),
            received: VecDeque::new(),
            unread: 0,
            is_established: false,
            is_open: false,
            is_lost: false,
            has_shut_down: false,
            has_ended: false,
            error: None,
            reader: None,
            writer: None,
            keepalive_ms: None,
            unreachable_since_ms: None,
            statistics: TcpStatistics::default(),
        }
    }

    fn is_busy(&self, now_ms: u64) -> bool {
        self.incoming.front().is_some_and(|(due_ms, _)| *due_ms <= now_ms)
            || self.writer.is_some()
            || self.is_lost
            || self.unreachable_since_ms.is_some()
    }

    /// Adds traffic that arrives at `due_ms`, but not before earlier traffic.
    pub(super) fn push(&mut self, due_ms: u64, segment: Segment) {
        let earliest = self.incoming.back().map_or(0, |(due, _)| *due);
        if let Segment::Data(bytes) = &segment {
            self.unread += bytes.len();
        }
        self.incoming.push_back((due_ms.max(earliest), segment));
    }

    /// Returns the next segment that has arrived.
    pub(super) fn pop(&mut self, now_ms: u64) -> Option<Segment> {
        let (due_ms, _) = self.incoming.front()?;
        if *due_ms > now_ms {
            return None;
        }
        self.incoming.pop_front().map(|(_, segment)| segment)
    }

    pub(super) fn receive(&mut self, bytes: Vec<u8>) {
        self.received.extend(bytes);
    }

    pub(super) fn end_stream(&mut self) {
        self.has_ended = true;
    }

    /// Ends the stream to the peer. Returns `false` if it has already ended.
    pub(super) fn shut_down(&mut self) -> bool {
        self.error.is_none() && !std::mem::replace(&mut self.has_shut_down, true)
    }

    /// Whether bytes have arrived that no process has read.
    pub(super) fn has_unread(&self) -> bool {
        !self.received.is_empty()
    }

    /// Breaks the connection. If it is already broken, the first error is kept.
    pub(super) fn fail(&mut self, error: io::ErrorKind, wakers: &mut Vec<Waker>) {
        self.error.get_or_insert(error);
        wakers.extend(self.writer.take());
        self.wake_reader(wakers);
    }

    pub(super) fn wake_reader(&mut self, wakers: &mut Vec<Waker>) {
        wakers.extend(self.reader.take());
    }

    /// Reads the bytes that have arrived. Once they are drained, reports the end of the stream or
    /// its error.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        // Read twice, since each call copies only one of the deque's two slices.
        let first = self.received.read(buffer)?;
        let read = first + self.received.read(buffer.get_mut(first..).unwrap_or_default())?;
        if read > 0 {
            self.unread -= read;
            return Ok(read);
        }
        match self.error {
            Some(error) => Err(error.into()),
            None if self.has_ended => Ok(0),
            None => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    pub(super) fn is_readable(&self) -> bool {
        !self.received.is_empty() || self.has_ended || self.error.is_some()
    }

    /// Returns the result of opening the connection, if it is known.
    pub(super) fn established(&self) -> Option<io::Result<()>> {
        match self.error {
            Some(error) => Some(Err(error.into())),
            None => self.is_established.then_some(Ok(())),
        }
    }

    pub(super) fn wait_to_read(&mut self, waker: &Waker) {
        self.reader = Some(waker.clone());
    }

    pub(super) fn wait_to_write(&mut self, waker: &Waker) {
        self.writer = Some(waker.clone());
    }

    /// Breaks the connection if its peer has been unreachable for too long.
    pub(super) fn check_peer(&mut self, is_reachable: bool, now_ms: u64, wakers: &mut Vec<Waker>) {
        let Some(limit_ms) = self.keepalive_ms else { return };
        if is_reachable {
            self.unreachable_since_ms = None;
        } else if now_ms - *self.unreachable_since_ms.get_or_insert(now_ms) >= limit_ms {
            self.fail(io::ErrorKind::TimedOut, wakers);
        }
    }
}

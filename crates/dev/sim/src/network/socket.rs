//! The sockets and listeners that processes use.

use std::{
    future::{poll_fn, ready},
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use transport::simulation::{Connecting, SimulatedListener, SimulatedSocket, SimulatedStream};

use super::{
    connection::{Connection, Segment, Side},
    switch::Network,
};

/// One end of a connection. Dropping it closes the connection.
#[derive(Debug)]
struct Socket {
    network: Arc<Network>,
    connection: u64,
    side: Side,
    peer: SocketAddr,
}

/// An open port. Dropping it closes the port.
#[derive(Debug)]
struct Port {
    network: Arc<Network>,
    address: SocketAddrV4,
}

impl Network {
    /// Connects a process on the host `from` to `host`:`port`.
    pub(crate) fn connect(self: &Arc<Self>, from: Ipv4Addr, host: &str, port: u16) -> Connecting {
        let Ok(address) = host.parse::<Ipv4Addr>() else {
            let message = format!("`{host}` is not the address of a simulated host");
            return Box::pin(ready(Err(io::Error::new(io::ErrorKind::NotFound, message))));
        };
        let peer = SocketAddrV4::new(address, port);
        let connection = self.state().open(from, peer);
        let socket = Socket { network: Arc::clone(self), connection, side: Side::Client, peer: peer.into() };
        Box::pin(async move {
            poll_fn(|cx| socket.poll_established(cx)).await?;
            Ok(SimulatedStream::new(socket))
        })
    }

    /// Opens a port.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::AddrInUse`] if it is already open.
    pub(crate) fn listen(self: &Arc<Self>, address: SocketAddrV4) -> io::Result<Box<dyn SimulatedListener>> {
        let address = self.state().listen(address).ok_or(io::ErrorKind::AddrInUse)?;
        Ok(Box::new(Port { network: Arc::clone(self), address }))
    }
}

impl Socket {
    /// Accesses the connection. Returns `None` if it is gone because both hosts lost power.
    fn with<R>(&self, use_connection: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.network.state().connections.get_mut(&self.connection).map(use_connection)
    }

    fn poll_established(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let established = self.with(|connection| {
            let end = connection.end_mut(self.side);
            let established = end.established();
            if established.is_none() {
                end.wait_to_read(cx.waker());
            }
            established
        });
        match established {
            Some(Some(result)) => Poll::Ready(result),
            Some(None) => Poll::Pending,
            None => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
    }
}

impl SimulatedSocket for Socket {
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.with(|connection| connection.end_mut(self.side).read(buffer));
        read.unwrap_or_else(|| Err(io::ErrorKind::ConnectionReset.into()))
    }

    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<()> {
        let is_readable = self.with(|connection| {
            let end = connection.end_mut(self.side);
            let is_readable = end.is_readable();
            if !is_readable {
                end.wait_to_read(cx.waker());
            }
            is_readable
        });
        if is_readable == Some(false) { Poll::Pending } else { Poll::Ready(()) }
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let space = self.with(|connection| connection.space(self.side));
        let space = space.unwrap_or_else(|| Err(io::ErrorKind::ConnectionReset.into()))?;
        let written = bytes.get(..space).unwrap_or(bytes);
        if !written.is_empty() {
            let segment = Segment::Data(written.to_vec());
            self.network.state().send(self.connection, self.side.other(), segment);
        }
        Ok(written.len())
    }

    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<()> {
        let is_writable = self.with(|connection| {
            let is_writable = connection.is_writable(self.side);
            if !is_writable {
                connection.end_mut(self.side).wait_to_write(cx.waker());
            }
            is_writable
        });
        if is_writable != Some(false) {
            return Poll::Ready(());
        }
        self.network.state().check_soon(self.connection);
        Poll::Pending
    }

    fn shutdown(&self) {
        if self.with(|connection| connection.end_mut(self.side).shut_down()) == Some(true) {
            self.network.state().send(self.connection, self.side.other(), Segment::End);
        }
    }

    fn set_keepalive(&self, timeout: Duration) {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        self.with(|connection| connection.end_mut(self.side).keepalive_ms = Some(timeout_ms));
    }

    fn statistics(&self) -> Option<transport::TcpStatistics> {
        self.with(|connection| connection.end(self.side).statistics)
    }

    fn peer_address(&self) -> SocketAddr {
        self.peer
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.network.state().close(self.connection, self.side);
    }
}

impl SimulatedListener for Port {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<(SimulatedStream, SocketAddr)> {
        let mut state = self.network.state();
        let state = &mut *state;
        let Some(backlog) = state.listeners.get_mut(&self.address) else { return Poll::Pending };
        while let Some(id) = backlog.waiting.pop_front() {
            let Some(connection) = state.connections.get(&id) else { continue };
            let mut peer = connection.end(Side::Client).address;
            if state.local_host == Some(*peer.ip()) {
                peer.set_ip(Ipv4Addr::LOCALHOST);
            }
            let peer = SocketAddr::from(peer);
            let network = Arc::clone(&self.network);
            let socket = Socket { network, connection: id, side: Side::Server, peer };
            return Poll::Ready((SimulatedStream::new(socket), peer));
        }
        backlog.acceptor = Some(cx.waker().clone());
        Poll::Pending
    }

    fn local_address(&self) -> SocketAddr {
        self.address.into()
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.network.state().close_port(self.address);
    }
}

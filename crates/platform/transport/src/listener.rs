//! Listeners and accepted connections, either real or simulated.

use std::{future::poll_fn, io, net::SocketAddr};

use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::simulation::{self, SimulatedListener, SimulatedStream};

/// A port on which this process accepts connections.
#[derive(Debug)]
pub enum Listener {
    Tcp(TcpListener),
    /// A port of a simulated host.
    Simulated(Box<dyn SimulatedListener>),
}

/// A port that is reserved for this process but does not accept connections yet.
#[derive(Debug)]
pub enum ReservedPort {
    Tcp(TcpSocket),
    Simulated(SocketAddr),
}

/// An accepted connection. [`accept`](crate::accept) detects whether the client uses TLS.
#[derive(Debug)]
pub enum Socket {
    /// A real TCP connection.
    Tcp(TcpStream),
    /// A connection of a simulated host.
    Simulated(SimulatedStream),
}

impl Listener {
    /// Listens on `address`. Port 0 selects a free port.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        match simulation::current_host() {
            Some(host) => host.listen(address).map(Self::Simulated),
            None => TcpListener::bind(address).await.map(Self::Tcp),
        }
    }

    /// Accepts a connection. Returns it with the address of its client. Cancel safe.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            Self::Tcp(listener) => {
                listener.accept().await.map(|(socket, client)| (Socket::Tcp(socket), client))
            }
            Self::Simulated(listener) => {
                let (stream, client) = poll_fn(|cx| listener.poll_accept(cx)).await;
                Ok((Socket::Simulated(stream), client))
            }
        }
    }

    /// The address of the port.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Simulated(listener) => Ok(listener.local_address()),
        }
    }
}

impl ReservedPort {
    /// Reserves the port of `address`. Port 0 selects a free port, except in a simulation.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        if simulation::is_active() {
            return Ok(Self::Simulated(address));
        }
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Without this option, the previous process's lingering connections would block the port
        // for a minute.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Self::Tcp(socket))
    }

    /// The address of the port.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(socket) => socket.local_addr(),
            Self::Simulated(address) => Ok(*address),
        }
    }

    /// Starts listening, with a queue of up to `backlog` pending connections.
    ///
    /// # Errors
    /// Returns the I/O error, for example if another process listens on the port.
    pub fn listen(self, backlog: u32) -> io::Result<Listener> {
        match self {
            Self::Tcp(socket) => socket.listen(backlog).map(Listener::Tcp),
            Self::Simulated(address) => {
                let host = simulation::current_host().ok_or(io::ErrorKind::AddrNotAvailable)?;
                host.listen(address).map(Listener::Simulated)
            }
        }
    }
}

impl Socket {
    /// Disables Nagle's algorithm (`TCP_NODELAY`). Simulated connections never delay small packets.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn set_nodelay(&self) -> io::Result<()> {
        match self {
            Self::Tcp(socket) => socket.set_nodelay(true),
            Self::Simulated(_) => Ok(()),
        }
    }
}

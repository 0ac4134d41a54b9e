//! Listeners and accepted connections, either real or simulated.

use std::{
    future::poll_fn,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::simulation::{self, SimulatedListener, SimulatedStream};

/// The number of connections that can wait to be accepted, as in the standard library.
const BACKLOG: u32 = 128;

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
    /// Listens on `address`. Port 0 selects a free port. Both `0.0.0.0` and `::` mean all addresses
    /// of IPv4 and IPv6.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        match simulation::current_host() {
            Some(host) => host.listen(address).map(Self::Simulated),
            None => bind_socket(address)?.listen(BACKLOG).map(Self::Tcp),
        }
    }

    /// Accepts a connection. Returns it with the address of its client. Cancel safe.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            Self::Tcp(listener) => {
                listener.accept().await.map(|(socket, client)| (Socket::Tcp(socket), canonical(client)))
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
    /// Reserves the port of `address`. Port 0 selects a free port, except in a simulation. See
    /// [`Listener::bind`] for the addresses.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        if simulation::is_active() {
            return Ok(Self::Simulated(address));
        }
        bind_socket(address).map(Self::Tcp)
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

/// Binds a socket. As in Java, and so in Kafka, an unspecified address of either family selects
/// both families, or only IPv4 on a machine without IPv6.
fn bind_socket(address: SocketAddr) -> io::Result<TcpSocket> {
    let bind = |address: SocketAddr| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        if address.ip() == Ipv6Addr::UNSPECIFIED {
            // The default depends on the system.
            SockRef::from(&socket).set_only_v6(false)?;
        }
        // Without this option, the previous process's lingering connections would block the port
        // for a minute.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok::<_, io::Error>(socket)
    };
    if !address.ip().is_unspecified() {
        return bind(address);
    }
    match bind((Ipv6Addr::UNSPECIFIED, address.port()).into()) {
        // If the port is in use, the IPv6 clients would reach another process.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            tracing::info!(event = "listen.ipv4_only", %address, %error, "IPv6 is not available");
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        result => result,
    }
}

/// Returns the address of a peer as ACLs, quotas and logs have it. A socket for both families
/// reports an IPv4 peer as `::ffff:10.0.0.7`.
pub(crate) fn canonical(mut peer: SocketAddr) -> SocketAddr {
    peer.set_ip(peer.ip().to_canonical());
    peer
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[tokio::test]
    async fn each_unspecified_address_accepts_both_families_with_ipv6() {
        for any in [IpAddr::from(Ipv4Addr::UNSPECIFIED), Ipv6Addr::UNSPECIFIED.into()] {
            let address = SocketAddr::new(any, 0);
            let reserved = ReservedPort::bind(address).unwrap();
            for listener in [Listener::bind(address).unwrap(), reserved.listen(1).unwrap()] {
                let port = listener.local_addr().unwrap().port();
                for host in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
                    let client = TcpStream::connect((host, port)).await.unwrap();
                    assert_eq!(listener.accept().await.unwrap().1, client.local_addr().unwrap());
                }
            }
        }
    }

    #[tokio::test]
    async fn a_port_is_in_use_if_one_family_has_it_with_ipv6() {
        for host in ["127.0.0.1:0", "[::1]:0"] {
            let other = TcpListener::bind(host).await.unwrap();
            let address = (Ipv4Addr::UNSPECIFIED, other.local_addr().unwrap().port());
            assert_eq!(Listener::bind(address.into()).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
    }
}

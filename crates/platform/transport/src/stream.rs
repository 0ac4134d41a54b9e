//! A connection that is plain or encrypted. Plain connections use the same system calls as a
//! `TcpStream`.

use std::{
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::BufMut;
use common::CertificateName;
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, tcp},
};

use crate::{peer_certificate::PeerCertificate, session::TlsStream, simulation::SimulatedStream};

/// A TCP connection, with or without TLS.
#[derive(Debug)]
pub enum Stream {
    /// Without TLS.
    Plain(TcpStream),
    Tls(Box<TlsStream>),
    /// Without TLS, between simulated hosts.
    Simulated(SimulatedStream),
}

impl Stream {
    /// The process at the other end, if it has proven its identity with a node certificate.
    pub fn peer_name(&self) -> Option<&CertificateName> {
        match self {
            Self::Plain(_) | Self::Simulated(_) => None,
            Self::Tls(stream) => stream.peer_name(),
        }
    }

    /// The subject of the certificate with which a user has connected, in DER without the outer
    /// sequence.
    pub fn peer_user(&self) -> Option<&[u8]> {
        match self {
            Self::Plain(_) | Self::Simulated(_) => None,
            Self::Tls(stream) => stream.peer_user(),
        }
    }

    /// The certificate with which a client has connected to this process.
    pub fn peer_certificate(&self) -> Option<&Arc<PeerCertificate>> {
        match self {
            Self::Plain(_) | Self::Simulated(_) => None,
            Self::Tls(stream) => stream.peer_certificate(),
        }
    }

    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Tls(_))
    }

    /// The address of the other end.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Plain(socket) => socket.peer_addr().map(crate::listener::canonical),
            Self::Tls(stream) => stream.socket().peer_addr().map(crate::listener::canonical),
            Self::Simulated(stream) => Ok(stream.socket().peer_address()),
        }
    }

    /// Splits the connection. One task can use both halves at the same time.
    pub fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        match self {
            Self::Plain(socket) => {
                let (read, write) = socket.split();
                (ReadHalf::Plain(read), WriteHalf::Plain(write))
            }
            Self::Tls(stream) => (ReadHalf::Tls(stream), WriteHalf::Tls(stream)),
            Self::Simulated(stream) => (ReadHalf::Simulated(stream), WriteHalf::Simulated(stream)),
        }
    }

    /// Enables TCP keepalive: after `idle` without traffic, probes the peer every `interval`. The
    /// connection fails after `probes` unanswered probes.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn set_keepalive(&self, idle: Duration, interval: Duration, probes: u32) -> io::Result<()> {
        let socket = match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => stream.socket(),
            Self::Simulated(stream) => {
                stream.socket().set_keepalive(idle + interval * probes);
                return Ok(());
            }
        };
        let keepalive =
            socket2::TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(probes);
        socket2::SockRef::from(socket).set_tcp_keepalive(&keepalive)
    }
}

/// The read half of a [`Stream`].
#[derive(Debug)]
pub enum ReadHalf<'a> {
    /// Without TLS.
    Plain(tcp::ReadHalf<'a>),
    Tls(&'a TlsStream),
    /// Without TLS, between simulated hosts.
    Simulated(&'a SimulatedStream),
}

/// The write half of a [`Stream`].
#[derive(Debug)]
pub enum WriteHalf<'a> {
    /// Without TLS.
    Plain(tcp::WriteHalf<'a>),
    Tls(&'a TlsStream),
    /// Without TLS, between simulated hosts.
    Simulated(&'a SimulatedStream),
}

impl ReadHalf<'_> {
    /// Waits until data can be read or the connection has ended. Allocates no buffer. Plain
    /// connections may return early.
    ///
    /// # Errors
    /// Returns the error of the connection.
    pub async fn readable(&self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.readable().await,
            Self::Tls(stream) => stream.readable().await,
            Self::Simulated(stream) => {
                stream.readable().await;
                Ok(())
            }
        }
    }

    /// Reads the available data into `buffer`. Returns 0 at the end of the stream.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if no data is available, or the error of the
    /// connection.
    pub fn try_read_buf(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.try_read_buf(buffer),
            Self::Tls(stream) => stream.try_read_buf(buffer),
            Self::Simulated(stream) => stream.try_read_buf(buffer),
        }
    }
}

impl WriteHalf<'_> {
    /// Waits until data can be written. May return early.
    ///
    /// # Errors
    /// Returns the error of the connection.
    pub async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.writable().await,
            Self::Tls(stream) => stream.socket().writable().await,
            Self::Simulated(stream) => {
                stream.writable().await;
                Ok(())
            }
        }
    }

    /// Writes as much as possible. With TLS, data may stay in a buffer until
    /// [`WriteHalf::try_flush`] succeeds.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if the peer must read first, or the error of the
    /// connection.
    pub fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.try_write_vectored(slices),
            Self::Tls(stream) => stream.try_write_vectored(slices),
            Self::Simulated(stream) => stream.try_write_vectored(slices),
        }
    }

    /// Sends the data that is still in a buffer.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if some of it remains, or the error of the connection.
    pub fn try_flush(&self) -> io::Result<()> {
        match self {
            Self::Plain(_) | Self::Simulated(_) => Ok(()),
            Self::Tls(stream) => stream.try_flush(),
        }
    }
}

/// Forwards the methods of `AsyncRead` or `AsyncWrite` to the variants of an enum.
macro_rules! forward {
    ($self:ident, $stream:ident => $plain:expr, $other:expr) => {
        match $self.get_mut() {
            Self::Plain($stream) => {
                let $stream = Pin::new($stream);
                $plain
            }
            Self::Tls($stream) => $other,
            Self::Simulated($stream) => $other,
        }
    };
}

macro_rules! impl_read {
    ($type:ty) => {
        impl AsyncRead for $type {
            fn poll_read(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                buffer: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                forward!(self, stream => stream.poll_read(cx, buffer), stream.poll_read(cx, buffer))
            }
        }
    };
}

macro_rules! impl_write {
    ($type:ty) => {
        impl AsyncWrite for $type {
            fn poll_write(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                forward!(self, stream => stream.poll_write(cx, bytes), {
                    stream.poll_write_vectored(cx, &[IoSlice::new(bytes)])
                })
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                forward!(self, stream => stream.poll_write_vectored(cx, slices), {
                    stream.poll_write_vectored(cx, slices)
                })
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                forward!(self, stream => stream.poll_flush(cx), stream.poll_flush(cx))
            }

            fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                forward!(self, stream => stream.poll_shutdown(cx), stream.poll_shutdown(cx))
            }
        }
    };
}

/// Lets HTTP clients use a stream as a connection.
impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl_read!(Stream);
impl_read!(ReadHalf<'_>);
impl_write!(Stream);
impl_write!(WriteHalf<'_>);

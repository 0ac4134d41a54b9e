//! The environment of a simulated process.
//!
//! A simulation runs several processes on one thread. While it runs one of them, it sets the
//! [`SimulatedHost`] of that process. Connections, listeners and the wall clock then come from this
//! host and not from the operating system. Servers and clients never set one.

use std::{
    cell::RefCell,
    fmt,
    future::{Future, poll_fn},
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::BufMut;
use tokio::io::ReadBuf;

use crate::TcpStatistics;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn SimulatedHost>>> = const { RefCell::new(None) };
    /// Reused, because most reads are much shorter than it.
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; COPY_BYTES]);
}

/// The size of the scratch buffer used to read from a simulated socket.
const COPY_BYTES: usize = 8 * 1024;

/// A connection that is being opened.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<SimulatedStream>> + Send>>;

/// The environment of one process.
pub trait SimulatedHost: fmt::Debug + Send + Sync {
    /// Connects to `host`:`port`.
    fn connect(&self, host: &str, port: u16) -> Connecting;

    /// Listens on a port of this host.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::AddrInUse`] if a process already listens there.
    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>>;

    /// The wall clock in Unix milliseconds.
    fn unix_ms(&self) -> u64;

    /// The time that a sync of a broker's disk takes at present.
    fn sync_time(&self) -> Duration {
        Duration::from_millis(1)
    }
}

/// A port on which a process accepts connections. Dropping it closes the port.
pub trait SimulatedListener: fmt::Debug + Send + Sync {
    /// Returns the next connection and the address of its client.
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<(SimulatedStream, SocketAddr)>;

    fn local_address(&self) -> SocketAddr;
}

/// One end of a connection. Dropping it closes the connection.
pub trait SimulatedSocket: fmt::Debug + Send + Sync {
    /// Reads the available bytes. Returns 0 at the end of the stream.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if no bytes are available, or the error of the
    /// connection.
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize>;

    /// Waits until [`SimulatedSocket::try_read`] does not block.
    fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<()>;

    /// Writes as much as possible.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if the peer must read first, or the error of the
    /// connection.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// Waits until [`SimulatedSocket::try_write`] does not block.
    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<()>;

    /// Shuts down the write side, so that the peer sees the end of the stream.
    fn shutdown(&self);

    /// Makes the connection fail once the peer has been unreachable for `timeout`.
    fn set_keepalive(&self, timeout: Duration);

    fn statistics(&self) -> Option<TcpStatistics> {
        None
    }

    /// The address of the other end.
    fn peer_address(&self) -> SocketAddr;
}

/// Runs `work` in the context of the process on `host`.
pub fn run_on<R>(host: Arc<dyn SimulatedHost>, work: impl FnOnce() -> R) -> R {
    let previous = CURRENT.replace(Some(host));
    let result = work();
    CURRENT.set(previous);
    result
}

/// The host of the current process. `None` outside of simulations.
pub fn current_host() -> Option<Arc<dyn SimulatedHost>> {
    // This can be called from a destructor after the thread-local has been destroyed.
    CURRENT.try_with(|host| host.borrow().clone()).ok().flatten()
}

/// Whether the current process is simulated.
pub fn is_active() -> bool {
    CURRENT.try_with(|host| host.borrow().is_some()).unwrap_or(false)
}

/// A simulated connection.
#[derive(Debug)]
pub struct SimulatedStream(Box<dyn SimulatedSocket>);

impl SimulatedStream {
    /// Creates a stream that uses `socket`.
    pub fn new(socket: impl SimulatedSocket + 'static) -> Self {
        Self(Box::new(socket))
    }

    pub(crate) fn socket(&self) -> &dyn SimulatedSocket {
        self.0.as_ref()
    }

    pub(crate) async fn readable(&self) {
        poll_fn(|cx| self.0.poll_readable(cx)).await;
    }

    pub(crate) async fn writable(&self) {
        poll_fn(|cx| self.0.poll_writable(cx)).await;
    }

    pub(crate) fn try_read_buf(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        SCRATCH.with_borrow_mut(|bytes| {
            let length = buffer.remaining_mut().min(COPY_BYTES);
            let read = self.0.try_read(bytes.get_mut(..length).unwrap_or_default())?;
            buffer.put_slice(bytes.get(..read).unwrap_or_default());
            Ok(read)
        })
    }

    pub(crate) fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut total = 0;
        for slice in slices.iter().filter(|slice| !slice.is_empty()) {
            match self.0.try_write(slice) {
                Ok(written) => {
                    total += written;
                    if written < slice.len() {
                        break;
                    }
                }
                // Return the partial result; the next call will report the error again.
                Err(_) if total > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Ok(total)
    }

    pub(crate) fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            match self.try_read_buf(buffer) {
                Ok(_) => return Poll::Ready(Ok(())),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(self.0.poll_readable(cx)),
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    pub(crate) fn poll_write_vectored(
        &self,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.try_write_vectored(slices) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(self.0.poll_writable(cx)),
                written => return Poll::Ready(written),
            }
        }
    }

    /// Does nothing, since written bytes are sent immediately.
    pub(crate) fn poll_flush(&self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    pub(crate) fn poll_shutdown(&self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.shutdown();
        Poll::Ready(Ok(()))
    }
}

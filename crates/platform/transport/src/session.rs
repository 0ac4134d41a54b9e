//! A TLS session on a TCP socket.
//!
//! - Reads return decrypted data before they wait for the socket. The buffer can contain a whole
//!   request while the socket has no data.
//! - Writes return when the data is encrypted. Only a flush ensures that it has been sent.
//! - Some clients, and all processes that crash, disconnect without `close_notify`. This counts as
//!   the end of the stream, because all of the project's protocols are length-delimited.

use std::{
    io::{self, BufRead as _, IoSlice, Read, Write},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, BufMut, BytesMut};
use common::CertificateName;
use rustls::{Connection, pki_types::CertificateDer};
use tokio::{io::ReadBuf, net::TcpStream, sync::Semaphore};

use crate::{
    buffer_memory::BufferMemory,
    peer_certificate::{CurrentCredentials, PeerCertificate},
};

/// The number of encrypted bytes that a connection buffers before a writer has to wait. The Kafka
/// server writes the same amount at once.
const SEND_BUFFER: usize = 256 * 1024;

/// Reads of at least this size use a buffer in front of rustls, which itself reads at most 18 kB at
/// a time.
const LARGE_READ: usize = 32 * 1024;

/// The size of the read-ahead buffer, which exists only while a large frame is being received.
const READ_AHEAD: usize = 64 * 1024;

/// The number of bytes that a write accepts without a [`BufferMemory`] reservation.
const SMALL_WRITE: usize = 16 * 1024;

/// The maximum number of bytes that one read returns.
const READ_MAX: usize = 256 * 1024;

/// An encrypted connection.
#[derive(Debug)]
pub struct TlsStream {
    socket: TcpStream,
    session: Mutex<Session>,
    peer_name: Option<CertificateName>,
    peer_user: Option<Vec<u8>>,
    peer_certificate: Option<Arc<PeerCertificate>>,
    /// Only for outgoing connections. Servers check their clients themselves.
    revocations: Option<Arc<CurrentCredentials>>,
}

#[derive(Debug)]
struct Session {
    connection: Connection,
    /// Encrypted bytes that rustls has not received yet.
    received: BytesMut,
    /// The memory reservation for `received`.
    received_memory: Option<BufferMemory>,
    /// The memory reservation for encrypted bytes that have not been sent yet.
    unsent_memory: Option<BufferMemory>,
    /// The number of decrypted bytes in the rustls buffer.
    decrypted: usize,
    /// Whether the peer has finished sending.
    has_ended: bool,
}

impl TlsStream {
    pub(crate) fn new(socket: TcpStream, mut connection: Connection) -> Self {
        connection.set_buffer_limit(Some(SEND_BUFFER));
        let session = Session {
            connection,
            received: BytesMut::new(),
            received_memory: None,
            unsent_memory: None,
            decrypted: 0,
            has_ended: false,
        };
        let session = Mutex::new(session);
        Self { socket, session, peer_name: None, peer_user: None, peer_certificate: None, revocations: None }
    }

    /// Completes the handshake. `slots` limits how many handshakes use the CPU concurrently, so
    /// that a burst of new connections does not delay existing ones.
    pub(crate) async fn handshake(&mut self, slots: &Semaphore) -> io::Result<()> {
        loop {
            loop {
                match self.try_flush() {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.socket.writable().await?,
                    flushed => break flushed?,
                }
            }
            if !self.session().connection.is_handshaking() {
                return Ok(());
            }
            self.socket.readable().await?;
            let slot = slots.acquire().await;
            let received = self.session().receive(&self.socket, 0);
            drop(slot);
            match received {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
                Ok(()) if self.session().has_ended => {
                    let message = "the peer closed the connection during the TLS handshake";
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, message));
                }
                Ok(()) => {}
            }
        }
    }

    /// The certificate chain of the peer, beginning with its own certificate.
    pub(crate) fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        self.session().connection.peer_certificates().map(<[_]>::to_vec).unwrap_or_default()
    }

    pub(crate) fn set_peer_name(&mut self, name: Option<CertificateName>) {
        self.peer_name = name;
    }

    pub(crate) fn peer_name(&self) -> Option<&CertificateName> {
        self.peer_name.as_ref()
    }

    pub(crate) fn set_peer_user(&mut self, subject: Option<Vec<u8>>) {
        self.peer_user = subject;
    }

    pub(crate) fn peer_user(&self) -> Option<&[u8]> {
        self.peer_user.as_deref()
    }

    pub(crate) fn set_peer_certificate(&mut self, certificate: Option<PeerCertificate>) {
        self.peer_certificate = certificate.map(Arc::new);
    }

    pub(crate) fn peer_certificate(&self) -> Option<&Arc<PeerCertificate>> {
        self.peer_certificate.as_ref()
    }

    /// Lets each write fail once the peer's certificate is revoked. Connections to other nodes stay
    /// open indefinitely, and a stolen node must not receive further metadata or records.
    pub(crate) fn refuse_writes_after_revocation(&mut self, credentials: Arc<CurrentCredentials>) {
        self.revocations = Some(credentials);
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        loop {
            let received = {
                let mut session = self.session();
                if session.decrypted > 0 || session.has_ended {
                    return Ok(());
                }
                session.receive(&self.socket, 0)
            };
            match received {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.socket.readable().await?,
                received => received?,
            }
        }
    }

    pub(crate) fn try_read_buf(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        let mut session = self.session();
        let mut copied = 0;
        loop {
            while session.decrypted > 0 && buffer.has_remaining_mut() {
                copied += session.take(buffer)?;
            }
            // Once some data has been copied, do not read from the socket again.
            let has_enough = copied > 0 && (session.received.is_empty() || copied >= READ_MAX);
            if has_enough || session.has_ended || !buffer.has_remaining_mut() {
                return Ok(copied);
            }
            match session.receive(&self.socket, buffer.remaining_mut()) {
                Ok(()) => {}
                Err(error) if copied == 0 => return Err(error),
                // After an error, the session has ended, which the next read reports.
                Err(_) => return Ok(copied),
            }
        }
    }

    pub(crate) fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        if let (Some(certificate), Some(credentials)) = (&self.peer_certificate, &self.revocations)
            && certificate.is_revoked(credentials)
        {
            let message = "the certificate of the server or one of its CAs is in revoked.crl";
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, message));
        }
        let mut session = self.session();
        session.send(&self.socket)?;
        let written = session.encrypt(slices)?;
        match session.send(&self.socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(written),
        }
    }

    pub(crate) fn try_flush(&self) -> io::Result<()> {
        self.session().send(&self.socket)
    }

    pub(crate) fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            match self.try_read_buf(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(self.socket.poll_read_ready(cx))?;
                }
                read => return Poll::Ready(read.map(drop)),
            }
        }
    }

    /// Repeats `write` until it does not have to wait for the socket.
    fn poll_write_with<T>(
        &self,
        cx: &mut Context<'_>,
        write: impl Fn() -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            match write() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(self.socket.poll_write_ready(cx))?;
                }
                written => return Poll::Ready(written),
            }
        }
    }

    pub(crate) fn poll_write_vectored(
        &self,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(cx, || self.try_write_vectored(slices))
    }

    pub(crate) fn poll_flush(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_write_with(cx, || self.try_flush())
    }

    pub(crate) fn poll_shutdown(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Repeated calls have no effect.
        self.session().connection.send_close_notify();
        ready!(self.poll_flush(cx))?;
        Poll::Ready(socket2::SockRef::from(&self.socket).shutdown(std::net::Shutdown::Write))
    }
}

/// Sends `close_notify`, since OpenSSL reports an error if a connection ends without it. During a
/// handshake, Java would report that alert as a failed authentication, and would not retry.
impl Drop for TlsStream {
    fn drop(&mut self) {
        let mut session = self.session();
        if !session.connection.is_handshaking() {
            session.connection.send_close_notify();
        }
        // Ignore errors; the connection is closing anyway.
        let _ = session.send(&self.socket);
    }
}

impl Session {
    /// Receives and decrypts more data, if there is any. `wanted` is the size of the read.
    fn receive(&mut self, socket: &TcpStream, wanted: usize) -> io::Result<()> {
        if self.received.is_empty() {
            if wanted >= LARGE_READ && self.reserve_read_ahead() {
                self.received.reserve(READ_AHEAD);
                if socket.try_read_buf(&mut self.received)? == 0 {
                    self.has_ended = true;
                    return Ok(());
                }
            } else {
                self.received = BytesMut::new();
                self.received_memory = None;
            }
        }
        let read = if self.received.is_empty() {
            self.connection.read_tls(&mut Socket(socket))?
        } else {
            self.connection.read_tls(&mut (&mut self.received).reader())?
        };
        let state = match self.connection.process_new_packets() {
            Ok(state) => state,
            Err(error) => {
                self.has_ended = true;
                // Send the alert that explains the failure. It is lost if the socket buffer is
                // full.
                let _ = self.send(socket);
                return Err(io::Error::new(io::ErrorKind::InvalidData, error));
            }
        };
        self.decrypted = state.plaintext_bytes_to_read();
        self.has_ended |= read == 0 || state.peer_has_closed();
        if state.tls_bytes_to_write() > 0 {
            match self.send(socket) {
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Reserves memory for the read-ahead buffer. Returns `false` if none is available.
    fn reserve_read_ahead(&mut self) -> bool {
        if self.received_memory.is_none() {
            self.received_memory = BufferMemory::reserve(READ_AHEAD);
        }
        self.received_memory.is_some()
    }

    /// Encrypts data into the empty send buffer. Returns the number of bytes consumed, which
    /// depends on the available memory.
    fn encrypt(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let bytes = slices.iter().map(|slice| slice.len()).sum::<usize>().min(SEND_BUFFER);
        if bytes > SMALL_WRITE {
            self.unsent_memory = BufferMemory::reserve(bytes);
            if self.unsent_memory.is_none() {
                let Some(first) = slices.iter().find(|slice| !slice.is_empty()) else { return Ok(0) };
                let first: &[u8] = first;
                return self.connection.writer().write(first.get(..SMALL_WRITE).unwrap_or(first));
            }
        }
        self.connection.writer().write_vectored(slices)
    }

    /// Moves decrypted bytes into `buffer`.
    fn take(&mut self, buffer: &mut impl BufMut) -> io::Result<usize> {
        let mut reader = self.connection.reader();
        let chunk = reader.fill_buf()?;
        let length = chunk.len().min(buffer.remaining_mut());
        buffer.put_slice(chunk.get(..length).unwrap_or_default());
        reader.consume(length);
        self.decrypted = self.decrypted.saturating_sub(length);
        Ok(length)
    }

    /// Sends all encrypted data.
    fn send(&mut self, socket: &TcpStream) -> io::Result<()> {
        while self.connection.wants_write() {
            if self.connection.write_tls(&mut Socket(socket))? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        self.unsent_memory = None;
        Ok(())
    }
}

/// A non-blocking socket adapter for rustls.
struct Socket<'a>(&'a TcpStream);

impl Read for Socket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

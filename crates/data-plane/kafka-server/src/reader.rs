//! Reads requests from a connection, one frame at a time.
//!
//! Once a request outgrows the connection's small buffer, the reader reserves its whole length. It
//! reads nothing while it waits, which slows the client down. A connection is closed if the client
//! stops in the middle of a request, or makes no progress while it keeps other requests waiting.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use kafka_wire::{FrameError, FrameReader};
use replica_manager::replication::FollowerHandshake;
use runtime::budget::Reservation;
use tokio::time::{Instant, timeout};
use transport::ReadHalf;

use super::{
    Server, http_clients,
    memory::{Accounts, ConnectionMemory, TransferProgress},
    sasl::LOGIN_BYTES_MAX,
};

/// A request without its length prefix, and the memory that it uses.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) bytes: Bytes,
    pub(super) memory: Reservation,
    pub(super) accounts: Arc<Accounts>,
    /// Whether earlier requests of the connection wait for their turn.
    pub(super) is_pipelined: bool,
}

/// Why a connection stops reading requests.
#[derive(Debug)]
pub(super) enum ConnectionEnd {
    Closed,
    /// The connection was idle for too long.
    Idle,
    /// The client has sent an HTTP request.
    Http,
    /// The connection continues as the replication stream of this follower.
    Follower(FollowerHandshake),
    /// Only a part of a request has arrived. The client need not be at fault.
    Incomplete(String),
    /// The connection is closed because of an error.
    Aborted(String),
}

impl From<FrameError> for ConnectionEnd {
    fn from(error: FrameError) -> Self {
        if http_clients::is_http(error.length.to_be_bytes()) {
            return Self::Http;
        }
        if error.length > 0 && error.frame_bytes_max == LOGIN_BYTES_MAX {
            return Self::Aborted(format!("{error} until the client logs in as a user with permissions"));
        }
        Self::Aborted(error.to_string())
    }
}

/// Reads the requests of one connection.
pub(super) struct RequestReader<'a> {
    stream: ReadHalf<'a>,
    frames: FrameReader,
    request_bytes_max: usize,
    memory: Arc<ConnectionMemory>,
    stall_timeout: Duration,
}

impl<'a> RequestReader<'a> {
    pub(super) fn new(stream: ReadHalf<'a>, server: &Server, memory: Arc<ConnectionMemory>) -> Self {
        Self {
            stream,
            frames: FrameReader::new(server.limits.request_bytes_max),
            request_bytes_max: server.limits.request_bytes_max,
            memory,
            stall_timeout: server.limits.stall_timeout,
        }
    }

    /// Changes the maximum size of subsequent requests.
    pub(super) fn set_request_bytes_max(&mut self, bytes_max: usize) {
        self.request_bytes_max = bytes_max;
        self.frames.set_frame_bytes_max(bytes_max);
    }

    /// Waits until the next request begins to arrive. It may return even though no data has
    /// arrived, because a socket counts as readable until a read finds it empty.
    pub(super) async fn wait_for_data(&mut self) -> io::Result<()> {
        if self.frames.pending_bytes() == 0 { self.stream.readable().await } else { Ok(()) }
    }

    /// Reads the next request. Returns `None` if it has not begun to arrive.
    pub(super) async fn read_request(
        &mut self,
        accounts: Arc<Accounts>,
        is_pipelined: bool,
    ) -> Result<Option<Request>, ConnectionEnd> {
        let mut memory = Reservation::default();
        let mut progress = TransferProgress::start();
        loop {
            if let Some(bytes) = self.frames.next_frame()? {
                if is_pipelined && memory.bytes() == 0 {
                    memory = accounts.requests.reserve(bytes.len()).await;
                }
                return Ok(Some(Request { bytes, memory, accounts, is_pipelined }));
            }
            if let Some(length) = self.frames.large_frame_bytes().filter(|_| memory.bytes() == 0) {
                memory = accounts.requests.reserve(length).await;
                self.frames.allocate_large_frame();
                progress = TransferProgress::start();
            }
            if !self.read_more(progress.update(self.frames.pending_bytes(), memory.bytes())).await? {
                return Ok(None);
            }
        }
    }

    /// Reads the available bytes. In the middle of a request, it waits for more. Between requests,
    /// it returns `false` if there are none.
    async fn read_more(&mut self, last_progress: Instant) -> Result<bool, ConnectionEnd> {
        loop {
            match self.stream.try_read_buf(&mut self.frames.space()) {
                Ok(0) if self.frames.pending_bytes() == 0 => return Err(ConnectionEnd::Closed),
                Ok(0) => return Err(self.incomplete("the end of the connection")),
                Ok(_) => return Ok(true),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if self.frames.pending_bytes() == 0 {
                        // Frees the buffer, because most connections are idle.
                        self.frames = FrameReader::new(self.request_bytes_max);
                        return Ok(false);
                    }
                }
                // Health checks and killed clients end with a reset.
                Err(_) if self.frames.pending_bytes() == 0 => return Err(ConnectionEnd::Closed),
                Err(error) => return Err(self.incomplete(error)),
            }
            let readable = tokio::select! {
                readable = timeout(self.stall_timeout, self.stream.readable()) => readable.ok(),
                () = self.memory.release_requested(last_progress) => {
                    let message =
                        "the client is sending a request too slowly while other requests are waiting for \
                         memory";
                    return Err(ConnectionEnd::Aborted(message.to_owned()));
                }
            };
            match readable {
                Some(Ok(())) => {}
                Some(Err(error)) => return Err(self.incomplete(error)),
                None => return Err(self.incomplete(format!("nothing for {:?}", self.stall_timeout))),
            }
        }
    }

    fn incomplete(&self, next: impl std::fmt::Display) -> ConnectionEnd {
        ConnectionEnd::Incomplete(format!("a part of a request arrived, and then {next}"))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use runtime::budget::{Class, Owner};
    use tokio::{
        io::AsyncWriteExt,
        net::{TcpListener, TcpStream},
    };
    use transport::Stream;

    use super::*;
    use crate::{KafkaLimits, memory::ServerMemory};

    /// A client that is idle between two requests has not stalled.
    #[tokio::test]
    async fn idle_client_between_requests_has_not_stalled() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut stream = Stream::Plain(listener.accept().await.unwrap().0);
        let mut requests = RequestReader {
            stream: stream.split().0,
            frames: FrameReader::new(1 << 20),
            request_bytes_max: 1 << 20,
            memory: Arc::default(),
            // Any wait in the middle of a request exceeds this timeout.
            stall_timeout: Duration::ZERO,
        };
        let accounts = ServerMemory::new(
            &KafkaLimits::default(),
            runtime::budget::Budget::new("responses", 1 << 20),
            Default::default(),
        )
        .accounts(Owner::Cluster, Class::Ordinary);
        for _ in 0..2 {
            client.write_all(b"\0\0\0\x02hi").await.unwrap();
            requests.wait_for_data().await.unwrap();
            assert_eq!(
                &requests.read_request(Arc::clone(&accounts), true).await.unwrap().unwrap().bytes[..],
                b"hi"
            );
            assert!(requests.read_request(Arc::clone(&accounts), true).await.unwrap().is_none());
            assert_eq!(accounts.requests.held_bytes(), 0);
            // The last read has found the socket empty, so it is not readable anymore.
            assert!(requests.wait_for_data().now_or_never().is_none());
        }
        // Parts of a request. The length of a large request also counts as a part.
        for part in [&b"\0\0\0\x02h"[..], b"\0\x10\0\0"] {
            requests.frames = FrameReader::new(1 << 20);
            client.write_all(part).await.unwrap();
            requests.wait_for_data().await.unwrap();
            let Err(ConnectionEnd::Incomplete(reason)) =
                requests.read_request(Arc::clone(&accounts), true).await
            else {
                panic!("a part of a request")
            };
            assert!(reason.contains("and then nothing for"), "{reason}");
        }
    }
}

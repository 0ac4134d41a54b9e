//! Reads requests from a connection, one frame at a time.
//!
//! A frame's buffer takes its memory from a budget that all connections share. The buffer grows
//! with the bytes that arrive, not with the announced length. A connection is closed if it waits
//! too long for memory or if the client stops in the middle of a request. It is also closed if the
//! client sends slowly while other requests wait for memory.

use std::{future::Future, io, sync::Arc, time::Duration};

use bytes::{BufMut, Bytes};
use kafka_wire::{FrameError, FrameReader};
use tokio::time::{Instant, timeout};
use transport::ReadHalf;

use super::{
    Server, http_clients,
    limits::{MemoryBudget, MemoryPermit},
};

/// A request without its length prefix, and the memory that it uses.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) bytes: Bytes,
    pub(super) memory: MemoryPermit,
}

/// Why a connection stops reading requests.
#[derive(Debug)]
pub(super) enum ConnectionEnd {
    /// The client closed the connection.
    Closed,
    /// The connection was idle for too long.
    Idle,
    /// The client has sent an HTTP request.
    Http,
    /// The connection is closed because of an error.
    Aborted(String),
}

impl From<FrameError> for ConnectionEnd {
    fn from(error: FrameError) -> Self {
        if http_clients::is_http(error.length.to_be_bytes()) {
            return Self::Http;
        }
        Self::Aborted(error.to_string())
    }
}

/// Reads the requests of one connection.
pub(super) struct RequestReader<'a> {
    stream: ReadHalf<'a>,
    frames: FrameReader,
    /// The memory reserved for the frame that is being received.
    memory: MemoryPermit,
    budget: MemoryBudget,
    stall_timeout: Duration,
}

impl<'a> RequestReader<'a> {
    pub(super) fn new(stream: ReadHalf<'a>, server: &Arc<Server>) -> Self {
        Self {
            stream,
            frames: FrameReader::new(server.limits.request_bytes_max),
            memory: MemoryPermit::default(),
            budget: server.request_memory.clone(),
            stall_timeout: server.limits.stall_timeout,
        }
    }

    /// Changes the maximum size of subsequent requests.
    pub(super) fn set_request_bytes_max(&mut self, bytes_max: usize) {
        self.frames.set_frame_bytes_max(bytes_max);
    }

    /// Waits until the next request begins to arrive. It may return even though no data has
    /// arrived, because a socket counts as readable until a read finds it empty.
    pub(super) async fn wait_for_data(&mut self) -> io::Result<()> {
        if self.frames.pending_bytes() == 0 { self.stream.readable().await } else { Ok(()) }
    }

    /// Reads the next request. Returns `None` if it has not begun to arrive.
    pub(super) async fn read_request(&mut self) -> Result<Option<Request>, ConnectionEnd> {
        let started = Instant::now();
        loop {
            if let Some(bytes) = self.frames.next_frame()? {
                self.reserve(bytes.len()).await?;
                return Ok(Some(Request { bytes, memory: std::mem::take(&mut self.memory) }));
            }
            let room = self.frames.space().remaining_mut();
            self.reserve(self.frames.pending_bytes() + room).await?;
            if !self.read_more(started).await? {
                self.memory = MemoryPermit::default();
                return Ok(None);
            }
        }
    }

    /// Grows the current frame's memory reservation to `bytes` in total.
    async fn reserve(&mut self, bytes: usize) -> Result<(), ConnectionEnd> {
        // A request that is larger than the budget must not wait for its own memory.
        let more = bytes.min(self.budget.total_bytes()).saturating_sub(self.memory.bytes());
        if more > 0 {
            let permit = self.with_timeout(self.budget.acquire(more)).await;
            let full = || {
                let message = "timed out waiting for memory for the request (`queued.max.request.bytes`)";
                ConnectionEnd::Aborted(message.to_owned())
            };
            self.memory.add(permit.ok_or_else(full)?);
        }
        Ok(())
    }

    /// Reads the available bytes. In the middle of a request, which began to arrive at `started`,
    /// it waits for more. Between requests, it returns `false` if there are none.
    async fn read_more(&mut self, started: Instant) -> Result<bool, ConnectionEnd> {
        loop {
            match self.stream.try_read_buf(&mut self.frames.space()) {
                Ok(0) if self.frames.pending_bytes() == 0 => return Err(ConnectionEnd::Closed),
                Ok(0) => {
                    let message = "the client disconnected in the middle of a request";
                    return Err(ConnectionEnd::Aborted(message.to_owned()));
                }
                Ok(_) => return Ok(true),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if self.frames.pending_bytes() == 0 {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(ConnectionEnd::Aborted(error.to_string())),
            }
            let readable = tokio::select! {
                readable = self.with_timeout(self.stream.readable()) => readable,
                () = self.budget.release_requested(started) => {
                    let message =
                        "the client is sending a request too slowly while other requests are waiting for \
                         memory";
                    return Err(ConnectionEnd::Aborted(message.to_owned()));
                }
            };
            match readable {
                Some(Ok(())) => {}
                Some(Err(error)) => return Err(ConnectionEnd::Aborted(error.to_string())),
                None => {
                    let message = "the client stopped sending in the middle of a request";
                    return Err(ConnectionEnd::Aborted(message.to_owned()));
                }
            }
        }
    }

    async fn with_timeout<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        timeout(self.stall_timeout, future).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::{
        io::AsyncWriteExt,
        net::{TcpListener, TcpStream},
    };
    use transport::Stream;

    use super::*;

    /// A client that is idle between two requests has not stalled.
    #[tokio::test]
    async fn idle_client_between_requests_has_not_stalled() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut stream = Stream::Plain(listener.accept().await.unwrap().0);
        let mut requests = RequestReader {
            stream: stream.split().0,
            frames: FrameReader::new(1 << 20),
            memory: MemoryPermit::default(),
            budget: MemoryBudget::new(1 << 20),
            // Any wait in the middle of a request exceeds this timeout.
            stall_timeout: Duration::ZERO,
        };
        for _ in 0..2 {
            client.write_all(b"\0\0\0\x02hi").await.unwrap();
            requests.wait_for_data().await.unwrap();
            assert_eq!(&requests.read_request().await.unwrap().unwrap().bytes[..], b"hi");
            assert!(requests.read_request().await.unwrap().is_none());
            assert_eq!(requests.memory.bytes(), 0);
            // The last read has found the socket empty, so it is not readable anymore.
            assert!(requests.wait_for_data().now_or_never().is_none());
        }
        // Parts of a request. The length of a large request also counts as a part.
        for part in [&b"\0\0\0\x02h"[..], b"\0\x10\0\0"] {
            requests.frames = FrameReader::new(1 << 20);
            client.write_all(part).await.unwrap();
            requests.wait_for_data().await.unwrap();
            let Err(ConnectionEnd::Aborted(reason)) = requests.read_request().await else {
                panic!("a part of a request")
            };
            assert_eq!(reason, "the client stopped sending in the middle of a request");
        }
    }
}

//! Writes responses in the order of their requests.
//!
//! The writer runs each request after the previous one, so the requests on a connection run
//! sequentially. Produce requests are the exception: their records are appended, in order, when the
//! request is read. The writer only waits for their acknowledgement. Responses that are ready at
//! the same time are written together.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    time::Duration,
};

use bytes::{Buf, Bytes};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::{
    sync::mpsc::{Receiver, error::TryRecvError},
    time::{Instant, timeout},
};
use transport::WriteHalf;

use super::limits::{MemoryBudget, MemoryPermit};

/// Maximum number of buffers per system call.
const SLICES_MAX: usize = 64;

/// Once this many bytes are ready, the writer sends them without adding more responses.
const WRITE_BYTES: usize = 256 * 1024;

/// The result of a request.
#[derive(Debug)]
pub(super) enum RequestOutcome {
    /// Send this response, which includes its length prefix.
    Response(EncodedResponse),
    /// Send nothing (acks=0).
    NoResponse,
    /// Close the connection for the given reason.
    Close(String),
}

/// An encoded response: its buffers in order.
#[derive(Debug, Default)]
pub(super) struct EncodedResponse {
    pub(super) pieces: Vec<Bytes>,
    /// The memory that the response uses until it is sent.
    pub(super) memory: MemoryPermit,
}

pub(super) type PendingOutcome = BoxFuture<'static, RequestOutcome>;

/// The half of a connection that writes responses.
pub(super) struct ResponseWriter<'a> {
    pub(super) stream: WriteHalf<'a>,
    pub(super) stall_timeout: Duration,
    /// The budget from which responses reserve their memory.
    pub(super) budget: MemoryBudget,
}

impl ResponseWriter<'_> {
    /// Writes responses until the queue is closed. Returns the reason if the connection ends
    /// earlier.
    pub(super) async fn run(mut self, mut queue: Receiver<PendingOutcome>) -> Result<(), String> {
        let mut next: Option<PendingOutcome> = None;
        loop {
            let pending = match next.take() {
                Some(pending) => pending,
                None => match queue.recv().await {
                    Some(pending) => pending,
                    None => return Ok(()),
                },
            };
            let mut responses = Vec::new();
            let mut close_reason = push_response(&mut responses, pending.await);
            // Add the responses that are already ready.
            while close_reason.is_none() && size_bytes(&responses) < WRITE_BYTES {
                let mut pending = match queue.try_recv() {
                    Ok(pending) => pending,
                    Err(TryRecvError::Empty | TryRecvError::Disconnected) => break,
                };
                match (&mut pending).now_or_never() {
                    Some(outcome) => close_reason = push_response(&mut responses, outcome),
                    None => {
                        next = Some(pending);
                        break;
                    }
                }
            }
            self.send(&responses).await.map_err(|error| error.to_string())?;
            if let Some(reason) = close_reason {
                return Err(reason);
            }
        }
    }

    async fn send(&mut self, responses: &[EncodedResponse]) -> io::Result<()> {
        let started = Instant::now();
        let uses_memory = responses.iter().any(|response| response.memory.bytes() > 0);
        let pieces = responses.iter().flat_map(|response| &response.pieces);
        let mut left: VecDeque<Bytes> = pieces.filter(|piece| !piece.is_empty()).cloned().collect();
        while let Err(error) = self.try_send(&mut left) {
            if error.kind() != io::ErrorKind::WouldBlock {
                return Err(error);
            }
            let timed_out = |message| Err(io::Error::new(io::ErrorKind::TimedOut, message));
            tokio::select! {
                ready = timeout(self.stall_timeout, self.stream.writable()) => match ready {
                    Ok(ready) => ready?,
                    Err(_) => return timed_out("the client is not reading its responses"),
                },
                () = self.budget.release_requested(started), if uses_memory => {
                    return timed_out("the client is reading too slowly while other requests wait for memory");
                }
            }
        }
        Ok(())
    }

    /// Sends everything in `left`, and removes what has been sent. Fails with `WouldBlock` if the
    /// socket's send buffer is full.
    fn try_send(&self, left: &mut VecDeque<Bytes>) -> io::Result<()> {
        while !left.is_empty() {
            let slices: Vec<IoSlice<'_>> =
                left.iter().take(SLICES_MAX).map(|piece| IoSlice::new(piece)).collect();
            match self.stream.try_write_vectored(&slices)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => advance(left, written),
            }
        }
        self.stream.try_flush()
    }
}

/// Removes the first `written` bytes.
fn advance(left: &mut VecDeque<Bytes>, mut written: usize) {
    while let Some(first) = left.front_mut() {
        if written < first.len() {
            first.advance(written);
            return;
        }
        written -= first.len();
        left.pop_front();
    }
}

/// Adds a response to `responses`. Returns the reason if the connection must be closed.
fn push_response(responses: &mut Vec<EncodedResponse>, outcome: RequestOutcome) -> Option<String> {
    match outcome {
        RequestOutcome::Response(response) => {
            responses.push(response);
            None
        }
        RequestOutcome::NoResponse => None,
        RequestOutcome::Close(reason) => Some(reason),
    }
}

fn size_bytes(responses: &[EncodedResponse]) -> usize {
    responses.iter().flat_map(|response| &response.pieces).map(Bytes::len).sum()
}

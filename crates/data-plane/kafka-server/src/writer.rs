//! Writes responses in the order of their requests.
//!
//! The writer runs each request after the previous one, so the requests on a connection run
//! sequentially. Produce requests are the exception: their records are appended, in order, when the
//! request is read. The writer only waits for their acknowledgement. Responses that are ready at
//! the same time are written together.

use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    sync::Arc,
    time::Duration,
};

use bytes::{Buf, Bytes};
use futures_util::{FutureExt, future::BoxFuture};
use runtime::budget::Reservation;
use tokio::{
    sync::mpsc::{Receiver, error::TryRecvError},
    time::timeout,
};
use transport::WriteHalf;

use super::memory::{ConnectionMemory, TransferProgress, UNRESERVED_BYTES};

/// Maximum number of buffers per system call.
const SLICES_MAX: usize = 64;

/// Once this many bytes are ready, the writer sends them without adding more responses.
const WRITE_BYTES: usize = 256 * 1024;

/// The result of a request.
#[derive(Debug)]
pub(super) enum RequestOutcome {
    /// Send this response, which includes its length prefix.
    Response(EncodedResponse),
    /// Send this response, and then close the connection for the given reason.
    LastResponse(EncodedResponse, &'static str),
    /// Send nothing (acks=0).
    NoResponse,
    /// Close the connection for the given reason.
    Close(String),
}

/// An encoded response: its buffers in order.
#[derive(Debug, Default)]
pub(super) struct EncodedResponse {
    pub(super) pieces: Vec<Bytes>,
    /// The memory of the encoded fields.
    pub(super) memory: Reservation,
    /// The memory of the records. It is released as they are sent.
    pub(super) records_memory: Reservation,
}

impl EncodedResponse {
    pub(super) fn size_bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }
}

pub(super) type PendingOutcome = BoxFuture<'static, RequestOutcome>;

/// The half of a connection that writes responses.
pub(super) struct ResponseWriter<'a> {
    pub(super) stream: WriteHalf<'a>,
    pub(super) stall_timeout: Duration,
    pub(super) memory: Arc<ConnectionMemory>,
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
            while close_reason.is_none() && has_room(&responses) {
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
            self.send(responses).await.map_err(|error| error.to_string())?;
            if let Some(reason) = close_reason {
                return Err(reason);
            }
        }
    }

    async fn send(&mut self, mut responses: Vec<EncodedResponse>) -> io::Result<()> {
        let mut progress = TransferProgress::start();
        let total_bytes: usize = responses.iter().map(EncodedResponse::size_bytes).sum();
        let pieces = responses.iter_mut().flat_map(|response| std::mem::take(&mut response.pieces));
        let pieces = pieces.filter(|piece| !piece.is_empty()).collect();
        let mut left = UnsentPieces { pieces, sent_bytes: 0, freed_bytes: 0 };
        while let Err(error) = self.try_send(&mut left) {
            if error.kind() != io::ErrorKind::WouldBlock {
                return Err(error);
            }
            for response in &mut responses {
                response.records_memory.shrink_to(total_bytes - left.freed_bytes);
            }
            let last_progress = progress.update(left.sent_bytes, total_bytes);
            let timed_out = |message| Err(io::Error::new(io::ErrorKind::TimedOut, message));
            tokio::select! {
                ready = timeout(self.stall_timeout, self.stream.writable()) => match ready {
                    Ok(ready) => ready?,
                    Err(_) => return timed_out("the client is not reading its responses"),
                },
                () = self.memory.release_requested(last_progress) => {
                    return timed_out("the client is reading too slowly while other requests wait for memory");
                }
            }
        }
        Ok(())
    }

    /// Sends everything in `left`, and removes what has been sent. Fails with `WouldBlock` if the
    /// socket's send buffer is full.
    fn try_send(&self, left: &mut UnsentPieces) -> io::Result<()> {
        while !left.pieces.is_empty() {
            let slices: Vec<IoSlice<'_>> =
                left.pieces.iter().take(SLICES_MAX).map(|piece| IoSlice::new(piece)).collect();
            match self.stream.try_write_vectored(&slices)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => left.advance(written),
            }
        }
        self.stream.try_flush()
    }
}

/// The remaining buffers of the responses that are being sent.
struct UnsentPieces {
    pieces: VecDeque<Bytes>,
    sent_bytes: usize,
    /// The size of the buffers that have been sent completely.
    freed_bytes: usize,
}

impl UnsentPieces {
    /// Removes the first `written` bytes.
    fn advance(&mut self, mut written: usize) {
        self.sent_bytes += written;
        while let Some(first) = self.pieces.front_mut() {
            if written < first.len() {
                first.advance(written);
                return;
            }
            written -= first.len();
            self.freed_bytes = self.sent_bytes - written;
            self.pieces.pop_front();
        }
    }
}

/// Adds a response to `responses`. Returns the reason if the connection must be closed.
fn push_response(responses: &mut Vec<EncodedResponse>, outcome: RequestOutcome) -> Option<String> {
    match outcome {
        RequestOutcome::Response(response) => {
            responses.push(response);
            None
        }
        RequestOutcome::LastResponse(response, reason) => {
            responses.push(response);
            Some(reason.to_owned())
        }
        RequestOutcome::NoResponse => None,
        RequestOutcome::Close(reason) => Some(reason),
    }
}

/// Whether another response can be sent together with these.
fn has_room(responses: &[EncodedResponse]) -> bool {
    let bytes: usize = responses.iter().map(EncodedResponse::size_bytes).sum();
    let reserved: usize = responses.iter().map(|it| it.memory.bytes() + it.records_memory.bytes()).sum();
    bytes < WRITE_BYTES.min(reserved + UNRESERVED_BYTES)
}

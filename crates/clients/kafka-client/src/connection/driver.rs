//! A connection's background task: writes requests, reads responses and enforces timeouts.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use bytes::{Buf as _, Bytes};
use common::Mutant;
use kafka_wire::{Frame, FrameError, FrameReader};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot},
    time::Instant,
};
use transport::{ReadHalf, Stream, WriteHalf};

use super::{ConnectionOptions, RequestError, write_buffer::WriteBuffer};
use crate::address::Address;

/// The response frame, or the error. For a request that expects no response, the frame is empty and
/// is delivered once the request is written.
pub(super) type ResponseResult = Result<Bytes, RequestError>;

/// A request to write.
#[derive(Debug)]
pub(super) struct OutgoingRequest {
    pub(super) frame: Frame,
    pub(super) slot: ResponseSlot,
}

/// Identifies a request and delivers its result.
#[derive(Debug)]
pub(super) struct ResponseSlot {
    pub(super) correlation_id: i32,
    /// If false, the request completes as soon as it has been written.
    pub(super) expects_response: bool,
    pub(super) sender: oneshot::Sender<ResponseResult>,
    /// The timeout, measured from when the driver starts writing the request.
    pub(super) time_limit: Duration,
    /// Limits the number of requests in flight; released when the request completes.
    pub(super) permit: OwnedSemaphorePermit,
}

/// A request that was written or is being written.
#[derive(Debug)]
struct InFlightRequest {
    slot: ResponseSlot,
    deadline: Instant,
}

#[derive(Debug, Default)]
struct InFlightRequests {
    /// Requests awaiting a response, in the order in which the responses will arrive.
    awaiting_response: VecDeque<InFlightRequest>,
    /// Requests that expect no response. They are written together and complete once written.
    awaiting_write: Vec<InFlightRequest>,
}

impl InFlightRequests {
    fn push(&mut self, slot: ResponseSlot) {
        let request = InFlightRequest { deadline: Instant::now() + slot.time_limit, slot };
        if request.slot.expects_response {
            self.awaiting_response.push_back(request);
        } else {
            self.awaiting_write.push(request);
        }
    }

    /// The next deadline, and the reason for closing the connection when it passes.
    fn next_deadline(&self) -> Option<(Instant, impl FnOnce() -> String + use<>)> {
        let oldest = self.awaiting_response.front().into_iter().chain(self.awaiting_write.first());
        let InFlightRequest { slot, deadline } = oldest.min_by_key(|request| request.deadline)?;
        let problem =
            if slot.expects_response { "no response" } else { "the broker did not read the request" };
        let limit_ms = slot.time_limit.as_millis();
        Some((*deadline, move || format!("{problem} within {limit_ms} ms")))
    }
}

/// State shared between a connection's driver and its handles.
#[derive(Debug)]
pub(super) struct ConnectionState {
    pub(super) address: Address,
    in_flight: Mutex<InFlightRequests>,
    /// Notifies [`enforce_deadlines`] of new requests in flight.
    request_added: Notify,
    end_reason: OnceLock<Arc<str>>,
}

impl ConnectionState {
    pub(super) fn new(address: Address) -> Self {
        Self {
            address,
            in_flight: Mutex::default(),
            request_added: Notify::new(),
            end_reason: OnceLock::new(),
        }
    }

    /// Why the connection ended; `None` while it is open.
    pub(super) fn end_reason(&self) -> Option<Arc<str>> {
        self.end_reason.get().cloned()
    }

    /// Builds the error for a request that was never written.
    pub(super) fn not_sent(&self) -> RequestError {
        let reason = self.end_reason().unwrap_or_else(|| "the connection was closed".into());
        RequestError::NotSent { address: self.address.clone(), reason }
    }

    fn in_flight(&self) -> MutexGuard<'_, InFlightRequests> {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs the connection until it ends, then fails all remaining requests.
pub(super) async fn drive(
    mut stream: Stream,
    frames: FrameReader,
    mut requests: mpsc::Receiver<OutgoingRequest>,
    state: Arc<ConnectionState>,
    options: ConnectionOptions,
) {
    let (read, write) = stream.split();
    let reason = tokio::select! {
        reason = write_requests(write, &mut requests, &state) => reason,
        reason = read_responses(read, frames, &state) => reason,
        reason = enforce_deadlines(&state) => reason,
        reason = options.next_failure(&state.address) => reason,
    };
    // Close the socket before callers release their slots in the channel.
    drop(stream);
    let reason: Arc<str> = reason.into();
    // Set the reason first: callers read it as soon as they find the channel closed.
    let _ = state.end_reason.set(reason.clone());
    requests.close();
    let InFlightRequests { awaiting_response, awaiting_write } = std::mem::take(&mut *state.in_flight());
    for InFlightRequest { slot, .. } in awaiting_response.into_iter().chain(awaiting_write) {
        let error = RequestError::NoResponse { address: state.address.clone(), reason: reason.clone() };
        // The caller may have stopped waiting.
        let _ = slot.sender.send(Err(error));
    }
    // `try_recv` is not enough: a caller that has reserved a channel slot may still send its
    // request, and would then wait forever. `recv` returns `None` only after all slots have been
    // released.
    while let Some(OutgoingRequest { slot, .. }) = requests.recv().await {
        if Mutant::ForgetQueuedRequests.is_active() {
            std::mem::forget(slot);
            continue;
        }
        let _ = slot.sender.send(Err(state.not_sent()));
    }
}

/// Writes requests until a write fails or the channel is closed. Writes all queued requests
/// together.
async fn write_requests(
    mut stream: WriteHalf<'_>,
    requests: &mut mpsc::Receiver<OutgoingRequest>,
    state: &ConnectionState,
) -> String {
    let mut buffer = WriteBuffer::default();
    while let Some(first) = requests.recv().await {
        let mut next = Some(first);
        while let Some(OutgoingRequest { frame, slot }) = next {
            buffer.push(&frame);
            state.in_flight().push(slot);
            next = requests.try_recv().ok();
        }
        state.request_added.notify_one();
        while buffer.has_remaining() {
            if let Err(error) = stream.write_buf(&mut buffer).await {
                return connection_lost(&error);
            }
        }
        if let Err(error) = stream.flush().await {
            return connection_lost(&error);
        }
        let written = std::mem::take(&mut state.in_flight().awaiting_write);
        for InFlightRequest { slot, .. } in written {
            // The caller may have stopped waiting.
            let _ = slot.sender.send(Ok(Bytes::new()));
        }
    }
    "the connection was closed".to_owned()
}

/// Delivers responses until the broker closes the connection or violates the protocol.
async fn read_responses(
    mut stream: ReadHalf<'_>,
    mut frames: FrameReader,
    state: &ConnectionState,
) -> String {
    loop {
        match stream.read_buf(&mut frames.space()).await {
            Ok(0) => return "the broker closed the connection".to_owned(),
            Ok(_) => {}
            Err(error) => return connection_lost(&error),
        }
        loop {
            match frames.next_frame() {
                Ok(Some(frame)) => {
                    if let Err(reason) = deliver(frame, state) {
                        return reason;
                    }
                }
                Ok(None) => break,
                Err(error) if error.length == i32::from_be_bytes(*b"HTTP") => {
                    return "the server speaks HTTP, not the Kafka protocol".to_owned();
                }
                Err(error) => {
                    fail_oldest(error, state);
                    return error.to_string();
                }
            }
        }
    }
}

/// Fails the oldest request, since the invalid frame is its response. An oversized response gets a
/// distinct error because a retry would fail in the same way.
fn fail_oldest(error: FrameError, state: &ConnectionState) {
    let Some(InFlightRequest { slot, .. }) = state.in_flight().awaiting_response.pop_front() else { return };
    let address = state.address.clone();
    let error = match usize::try_from(error.length) {
        Ok(size_bytes) => {
            let response_bytes_max = error.frame_bytes_max;
            RequestError::ResponseTooLarge { address, size_bytes, response_bytes_max }
        }
        Err(_) => RequestError::NoResponse { address, reason: error.to_string().into() },
    };
    let _ = slot.sender.send(Err(error));
}

/// Passes a response to its caller.
fn deliver(frame: Bytes, state: &ConnectionState) -> Result<(), String> {
    let id = frame.first_chunk().map(|bytes| i32::from_be_bytes(*bytes));
    let id = id.ok_or_else(|| format!("the broker sent a response of only {} bytes", frame.len()))?;
    let Some(InFlightRequest { slot, .. }) = state.in_flight().awaiting_response.pop_front() else {
        return Err(format!("the broker sent response {id} without a request"));
    };
    let ResponseSlot { correlation_id, sender, permit, .. } = slot;
    if correlation_id != id {
        let reason = format!("the broker sent response {id}; response {correlation_id} was expected");
        let address = state.address.clone();
        let _ = sender.send(Err(RequestError::NoResponse { address, reason: reason.as_str().into() }));
        return Err(reason);
    }
    drop(permit);
    // The caller may have stopped waiting.
    let _ = sender.send(Ok(frame));
    Ok(())
}

/// Returns when a request in flight exceeds its time limit.
async fn enforce_deadlines(state: &ConnectionState) -> String {
    loop {
        let next = state.in_flight().next_deadline();
        match next {
            None => state.request_added.notified().await,
            Some((deadline, reason)) if deadline <= Instant::now() => return reason(),
            // A new request may have an earlier deadline.
            Some((deadline, _)) => tokio::select! {
                () = tokio::time::sleep_until(deadline) => {}
                () = state.request_added.notified() => {}
            },
        }
    }
}

fn connection_lost(error: &io::Error) -> String {
    format!("the connection failed: {error}")
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, task::Poll};

    use tokio::{
        net::{TcpListener, TcpStream},
        sync::Semaphore,
    };

    use super::*;

    #[tokio::test]
    async fn a_request_that_is_sent_while_the_connection_ends_gets_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stream, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let state = Arc::new(ConnectionState::new(Address::new("127.0.0.1", address.port())));
        let (requests, receiver) = mpsc::channel(4);
        let reserved = requests.reserve().await.unwrap();
        let mut driving = pin!(drive(
            Stream::Plain(stream.unwrap()),
            FrameReader::new(1024),
            receiver,
            state.clone(),
            ConnectionOptions::default()
        ));
        // The broker closes the connection while the place in the channel is reserved.
        drop(accepted);
        while state.end_reason().is_none() {
            assert_eq!(futures_util::poll!(&mut driving), Poll::Pending);
            tokio::task::yield_now().await;
        }
        let (sender, response) = oneshot::channel();
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
        let time_limit = Duration::from_secs(1);
        let slot = ResponseSlot { correlation_id: 1, expects_response: true, sender, time_limit, permit };
        let frame =
            kafka_wire::encode_request(1, None, 4, &kafka_wire::messages::HeartbeatRequest::default());
        reserved.send(OutgoingRequest { frame: frame.unwrap(), slot });
        driving.await;
        assert!(matches!(response.await.unwrap(), Err(RequestError::NotSent { .. })));
    }
}

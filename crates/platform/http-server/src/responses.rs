//! [`ResponseMemory`]: the memory of responses that their clients have not read yet.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{
    body::{Body, HttpBody as _},
    response::IntoResponse as _,
};
use bytes::Bytes;
use common::pool::{Charge, Class, Owner, Pool, PoolUsage};
use http::{Method, Response, Uri};
use http_api::{ErrorCode, route::Work, routes};
use hyper::body::Frame;
use runtime::{connections::current_client, cpu};
use tokio::time::{Sleep, sleep};

use super::ProblemResponse;

/// Responses and frames up to this size count as the memory of their connection.
const SMALL_BYTES: usize = 32 << 10;

/// How often a stream checks whether its client has read enough of its earlier responses.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// An extension of a streamed response: the memory that it needs to build a frame, in bytes. It is
/// charged before each frame, so the stream must not wait for new data.
///
/// Other streams are charged for a frame once it exists, and wait only after a large one.
#[derive(Debug, Clone, Copy)]
pub struct FrameBytes(pub usize);

/// The pool of unsent responses. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct ResponseMemory {
    pool: Pool,
    bytes_max: usize,
}

impl ResponseMemory {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { pool: Pool::default(), bytes_max }
    }

    pub(super) fn usage(&self) -> PoolUsage {
        self.pool.usage(self.bytes_max)
    }

    /// Charges a response to the current client. Replaces the result of a read that exceeds the
    /// client's share by `OVERLOADED`.
    pub(super) fn charge(&self, method: &Method, uri: &Uri, response: &mut Response<Body>) -> ResponseCharge {
        let size = response.body().size_hint().exact().map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        if size.is_some_and(|bytes| bytes <= SMALL_BYTES) {
            return ResponseCharge::None;
        }
        let (owner, class) = current_client();
        let may_refuse = || {
            let cost = routes::find(method.as_str(), uri.path()).map(|route| route.cost);
            if size.is_some() {
                return method.is_safe() || cost.is_some_and(|it| it.work == Work::Repeatable);
            }
            // A streamed listing already holds its first page.
            cost.is_some_and(|it| it.is_listing())
        };
        // One response of any size gets through, so that no result is too large to be read.
        let held = self.pool.read(|shares| shares.held(&owner));
        if held == 0
            || owner == Owner::Cluster
            || !may_refuse()
            || self.pool.admits(&owner, class, size.unwrap_or(SMALL_BYTES), self.bytes_max)
        {
            if let Some(bytes) = size {
                return ResponseCharge::Whole(Arc::new(self.pool.charge(&owner, bytes)));
            }
            let frame_bytes = response.extensions().get::<FrameBytes>().map_or(0, |it| it.0);
            return ResponseCharge::Frames(Box::new(StreamMemory {
                memory: self.clone(),
                owner,
                class,
                frame_bytes,
                last_bytes: 0,
                next: None,
                pause: None,
            }));
        }
        let detail = format!(
            "{owner} has not read {held} bytes of earlier responses, which exhausts its share of {} bytes; \
             read them and retry",
            self.bytes_max
        );
        *response = ProblemResponse::because(ErrorCode::Overloaded, detail).into_response();
        ResponseCharge::None
    }
}

/// How a response is charged.
pub(super) enum ResponseCharge {
    /// The response is small.
    None,
    /// The response has a known size.
    Whole(Arc<Charge>),
    Frames(Box<StreamMemory>),
}

type PolledFrame = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

impl ResponseCharge {
    /// Polls the response's body. Its frames keep their charge until they are sent.
    pub(super) fn poll_frame(&mut self, body: &mut Body, cx: &mut Context<'_>) -> PolledFrame {
        if let Self::Frames(stream) = self {
            ready!(cpu::poll_turn(cx));
            ready!(stream.poll_room(cx));
        }
        Pin::new(body).poll_frame(cx).map_ok(|frame| {
            frame.map_data(|bytes| match self {
                Self::None => bytes,
                Self::Whole(charge) => with_charge(bytes, charge),
                Self::Frames(stream) => stream.charge(bytes),
            })
        })
    }
}

/// Charges the frames of a streamed response.
pub(super) struct StreamMemory {
    memory: ResponseMemory,
    owner: Owner,
    class: Class,
    /// See [`FrameBytes`].
    frame_bytes: usize,
    /// The size of the previous frame.
    last_bytes: usize,
    /// The charge for the frame that is being built.
    next: Option<Charge>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl StreamMemory {
    /// Waits until the next frame fits into the client's share. The client frees its earlier frames
    /// by reading them, which needs no memory.
    fn poll_room(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let bytes = self.frame_bytes.max(self.last_bytes);
        while self.next.is_none() && bytes > SMALL_BYTES {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
            }
            let ResponseMemory { pool, bytes_max } = &self.memory;
            let owner = &self.owner;
            let has_room = *owner == Owner::Cluster
                || pool.read(|it| it.held(owner) == 0 || bytes <= it.room(owner, self.class, *bytes_max));
            self.next = has_room.then(|| pool.charge(owner, self.frame_bytes));
            self.pause = (!has_room).then(|| Box::pin(sleep(ROOM_CHECK_INTERVAL)));
        }
        Poll::Ready(())
    }

    fn charge(&mut self, bytes: Bytes) -> Bytes {
        let _built = self.next.take();
        self.last_bytes = bytes.len();
        if bytes.len() <= SMALL_BYTES {
            return bytes;
        }
        let charge = Arc::new(self.memory.pool.charge(&self.owner, bytes.len()));
        with_charge(bytes, &charge)
    }
}

/// Keeps a charge until the bytes are freed. hyper drops a body before it has sent its last bytes.
fn with_charge(bytes: Bytes, charge: &Arc<Charge>) -> Bytes {
    Bytes::from_owner(ChargedBytes { bytes, _charge: Arc::clone(charge) })
}

struct ChargedBytes {
    bytes: Bytes,
    _charge: Arc<Charge>,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

//! Request bodies with a timeout, and response bodies that mark their request as active.

use std::{
    error::Error,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use runtime::cpu;
use tokio::time::Sleep;

use super::{connection::ActiveRequest, responses::ResponseCharge};

/// A request body that fails if no data arrives for `timeout`. The timer runs only while a reader
/// waits for data.
pub(super) struct StallTimeoutBody {
    inner: Incoming,
    timeout: Duration,
    timer: Option<Pin<Box<Sleep>>>,
}

impl StallTimeoutBody {
    pub(super) fn new(inner: Incoming, timeout: Duration) -> Self {
        Self { inner, timeout, timer: None }
    }
}

impl Body for StallTimeoutBody {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        ready!(cpu::poll_turn(cx));
        if let Poll::Ready(frame) = Pin::new(&mut this.inner).poll_frame(cx) {
            this.timer = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        let timeout = this.timeout;
        let timer = this.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        ready!(timer.as_mut().poll(cx));
        let message = format!("no request body data arrived for {} ms", timeout.as_millis());
        Poll::Ready(Some(Err(message.into())))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// A response body. Its request counts as active until the body has been sent or dropped.
pub(super) struct ActiveBody {
    inner: axum::body::Body,
    charge: ResponseCharge,
    _request: ActiveRequest,
}

impl ActiveBody {
    pub(super) fn new(inner: axum::body::Body, charge: ResponseCharge, request: ActiveRequest) -> Self {
        Self { inner, charge, _request: request }
    }
}

impl Body for ActiveBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        this.charge.poll_frame(&mut this.inner, cx)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

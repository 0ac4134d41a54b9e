//! `GET /api/v1/live`: sends each new overview as a server-sent event.

use std::{convert::Infallible, future::pending, sync::Arc};

use axum::{
    body::Body,
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse as _, Response},
};
use bytes::{Bytes, BytesMut};
use futures_util::stream;
use http_server::{NoQueryParams, ProblemResponse};
use runtime::Shutdown;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::{
    Console,
    login::Caller,
    observer::{Observed, Observer},
};

/// The event stream for one browser.
struct Events {
    latest: watch::Receiver<Option<Arc<Observed>>>,
    /// Keeps the sender of `latest` alive.
    _observer: Arc<Observer>,
    /// When the session expires. `None` if the browser has no session.
    ends_at: Option<Instant>,
    shutdown: Shutdown,
}

/// `GET /api/v1/live`
pub(crate) async fn stream(
    State(console): State<Arc<Console>>,
    _: NoQueryParams,
    Caller { login, .. }: Caller,
    headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let observer = console.observers.of(&login)?;
    observer.recent().await?;
    let mut latest = observer.subscribe();
    // Send the current state as the first event.
    latest.mark_changed();
    let ends_at = console.sessions.find(&headers).map(|session| session.ends_at);
    let events = Events { latest, _observer: observer, ends_at, shutdown: console.shutdown.clone() };
    let events = stream::unfold(events, async |mut events: Events| {
        let event = events.next().await?;
        Some((Ok::<_, Infallible>(event), events))
    });
    Ok(([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(events)).into_response())
}

impl Events {
    /// Waits for the next event. Returns `None` at the end of the stream, after which browsers
    /// reconnect.
    async fn next(&mut self) -> Option<Bytes> {
        tokio::select! {
            changed = self.latest.changed() => changed.ok()?,
            () = end(self.ends_at) => return None,
            _ = self.shutdown.requested() => return None,
        }
        // After a logout, the value is `None`.
        let observed =
            self.latest.borrow_and_update().clone().filter(|observed| !observed.is_login_required)?;
        let mut event = BytesMut::with_capacity(observed.json.len() + 32);
        event.extend_from_slice(b"event: overview\ndata: ");
        event.extend_from_slice(&observed.json);
        event.extend_from_slice(b"\n\n");
        Some(event.freeze())
    }
}

async fn end(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => pending().await,
    }
}

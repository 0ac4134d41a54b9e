//! `GET /api/v1/kv/stream`: changes of keys as server-sent events.
//!
//! A client can resume after any event, on any node. Therefore:
//!
//! - Only the last event of a revision has an id. A client that receives half of a batch gets the
//!   whole batch again.
//! - If changes are missing, the stream sends all keys again. These events have no id, so a client
//!   that disconnects in between starts again.
//! - An idle stream still sends ids, so that its client's position does not fall behind.
//!
//! A slow client must not keep an old state of the store in memory. Each page of keys therefore
//! comes from the current state, and follows the changes of the keys that were already sent.

use std::{convert::Infallible, fmt::Write as _, time::Duration};

use axum::{
    body::Body,
    http::{HeaderMap, HeaderValue, header},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use common::{Revision, pool::Charge};
use futures_util::stream;
use http_api::{
    ErrorCode, Problem, headers,
    kv::{KeyChangeInfo, KvStreamQuery, PAGE_MAX},
    query::Consistency,
};
use metadata_core::kv::KeyValueStore;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

use super::{
    changes::{QUIET_PAUSE, RECENT_STATE, next_page, visible_changes},
    client::KvClient,
    response_memory::ResponseMemory,
};
use crate::{
    http::{params::QueryParams, problem_response::ApiResult},
    kv::ReadRequirements,
};

/// The maximum time without an event.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Buffered events are sent once they reach this size, in bytes.
const EVENTS_BYTES: usize = 256 * 1024;

/// The last event of a stream if the node shuts down.
const LEAVING: &str = "event: leaving\ndata: {}\n\n";

/// Handles `STREAM_KEYS`.
pub(crate) async fn stream(
    client: KvClient,
    QueryParams(query): QueryParams<KvStreamQuery>,
    request_headers: HeaderMap,
) -> ApiResult<Response> {
    client.wait_for_state(RECENT_STATE).await?;
    let watch = client.reserve_watch()?;
    let last_event = match request_headers.get(headers::LAST_EVENT_ID) {
        Some(id) if !id.is_empty() => Some(parse_id(id)?),
        _ => None,
    };
    let events = KeyEvents::start(client, query, last_event, watch).await?;
    let events = stream::unfold(Some(events), async |events| {
        let (bytes, rest) = events?.next().await;
        Some((Ok::<_, Infallible>(bytes), rest))
    });
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((headers, Body::from_stream(events)).into_response())
}

fn parse_id(id: &HeaderValue) -> Result<Revision, Problem> {
    let text = String::from_utf8_lossy(id.as_bytes());
    text.parse().map_err(|_| {
        let value: String = text.chars().take(100).collect();
        let detail = format!("header Last-Event-ID is `{value}`; it must be a revision");
        Problem::new(ErrorCode::InvalidParameter, detail).with("header", "Last-Event-ID").with("value", value)
    })
}

/// A transfer of all keys that is in progress.
struct Reset {
    /// The client has the keys up to `after` as they were at this revision.
    revision: Revision,
    /// The last key that was sent.
    after: String,
}

/// A stream of events.
struct KeyEvents {
    client: KvClient,
    prefix: String,
    /// All changes up to this revision have been sent. `None`: all keys must be sent first.
    position: Option<Revision>,
    reset: Option<Reset>,
    revisions: watch::Receiver<Revision>,
    _watch: Charge,
}

impl KeyEvents {
    async fn start(
        client: KvClient,
        query: KvStreamQuery,
        last_event: Option<Revision>,
        watch: Charge,
    ) -> ApiResult<Self> {
        let mut position = last_event.or(query.since);
        if let Some(revision) = position {
            // The client may have received this revision from a node that is ahead. If this node
            // never reaches it, it comes from a different history.
            let deadline = Instant::now() + client.kv().consensus().wait_max();
            if client.kv().wait_for_revision(revision, deadline).await.is_err() {
                // A node that is cut off would replace the client's keys with older ones.
                client
                    .wait_for_state(ReadRequirements {
                        consistency: Consistency::Linearizable,
                        ..RECENT_STATE
                    })
                    .await?;
                position = None;
            }
        }
        let revisions = client.kv().watch_revision();
        Ok(Self { client, prefix: query.prefix, position, reset: None, revisions, _watch: watch })
    }

    /// Returns the next bytes to send, and the rest of the stream unless it ends.
    async fn next(mut self) -> (Bytes, Option<Self>) {
        // Changes to other keys must not postpone the keep-alive, because they make the client's
        // position stale.
        let keep_alive_at = Instant::now() + KEEP_ALIVE;
        loop {
            let memory = tokio::select! {
                biased;
                memory = ResponseMemory::for_page(self.client.responses()) => memory,
                () = self.client.kv().shutdown() => return (LEAVING.into(), None),
            };
            if !self.client.permissions().are_current() {
                let problem = Problem::new(ErrorCode::NotAuthenticated, "the password or token was deleted");
                return (problem_event(&problem), None);
            }
            let newest = *self.revisions.borrow_and_update();
            let events = match (self.reset.take(), self.position) {
                (Some(reset), _) => self.continue_reset(reset, memory.page_bytes),
                (None, Some(position)) => self.send_changes(position, memory.page_bytes),
                (None, None) => self.start_reset(),
            };
            if !events.is_empty() {
                return (memory.hold(events.into_bytes()), Some(self));
            }
            drop(memory);
            if self.position.is_none_or(|position| position < newest) {
                tokio::task::yield_now().await;
                continue;
            }
            let client = &self.client;
            let changed = async {
                sleep(QUIET_PAUSE).await;
                timeout_at(keep_alive_at, self.revisions.changed()).await
            };
            let is_quiet = tokio::select! {
                () = client.kv().shutdown() => return (LEAVING.into(), None),
                _ = changed => Instant::now() >= keep_alive_at,
                () = client.permissions().login_end() => continue,
            };
            if let Some(position) = self.position.filter(|_| is_quiet) {
                return self.keep_alive(position).await;
            }
        }
    }

    /// Returns the position of an idle stream. Ends the stream if this node may be out of date.
    async fn keep_alive(self, position: Revision) -> (Bytes, Option<Self>) {
        let state = tokio::select! {
            () = self.client.kv().shutdown() => return (LEAVING.into(), None),
            state = self.client.kv().wait_for_state(RECENT_STATE) => state,
        };
        if state.is_err() {
            let detail =
                "this node cannot reach the quorum and may have missed changes; reconnect to another node";
            return (problem_event(&Problem::new(ErrorCode::QuorumUnavailable, detail)), None);
        }
        // An event without data only sets the id.
        (format!("id: {position}\n\n").into(), Some(self))
    }

    /// Starts sending all keys. The empty event id makes the client start over if it disconnects.
    fn start_reset(&mut self) -> String {
        let revision = self.client.kv().read(|kv, _| kv.revision()).0;
        self.reset = Some(Reset { revision, after: String::new() });
        format!("id:\nevent: reset\ndata: {{\"revision\":{revision}}}\n\n")
    }

    /// Returns the changes of the keys that were already sent. Once those are current, the next
    /// keys follow. If changes are missing, the transfer starts again.
    fn continue_reset(&mut self, mut reset: Reset, page_bytes: usize) -> String {
        let mut events = String::new();
        let store = self.client.kv().read(|kv, _| kv.clone()).0;
        let Some(mut recent) = next_page(&self.client, reset.revision, &self.prefix, page_bytes) else {
            return events;
        };
        reset.revision = recent.revision.min(store.revision());
        recent.changes.retain(|change| {
            change.revision <= reset.revision && change.key.as_str() <= reset.after.as_str()
        });
        for change in &visible_changes(&self.client, &recent.changes) {
            push(&mut events, change);
        }
        if reset.revision == store.revision() {
            self.send_keys(&store, &reset.after, page_bytes, &mut events);
        } else {
            self.reset = Some(reset);
        }
        events
    }

    /// Appends the next keys, and the end of the transfer after the last one.
    fn send_keys(&mut self, store: &KeyValueStore, after: &str, page_bytes: usize, events: &mut String) {
        let revision = store.revision();
        for (count, (key, entry)) in (1_usize..).zip(store.after(after, &self.prefix)) {
            if self.client.permissions().sees_key(key.as_str()) {
                push(
                    events,
                    &KeyChangeInfo {
                        key: key.as_str().to_owned(),
                        value: Some(entry.value.clone()),
                        deleted: false,
                        revision: entry.revision,
                    },
                );
            }
            if count >= PAGE_MAX || events.len() >= EVENTS_BYTES.min(page_bytes) {
                self.reset = Some(Reset { revision, after: key.as_str().to_owned() });
                return;
            }
        }
        self.position = Some(revision);
        // Writing to a String cannot fail.
        let _ = write!(events, "id: {revision}\nevent: complete\ndata: {{\"revision\":{revision}}}\n\n");
    }

    /// Returns the changes after `position`. If some are missing, all keys must be sent again.
    fn send_changes(&mut self, position: Revision, page_bytes: usize) -> String {
        let Some(recent) = next_page(&self.client, position, &self.prefix, page_bytes) else {
            self.position = None;
            return String::new();
        };
        let changes = visible_changes(&self.client, &recent.changes);
        let mut events = String::new();
        for (index, change) in changes.iter().enumerate() {
            if changes.get(index + 1).is_none_or(|next| next.revision != change.revision) {
                // Writing to a String cannot fail.
                let _ = writeln!(events, "id: {}", change.revision);
            }
            push(&mut events, change);
        }
        self.position = Some(recent.revision);
        events
    }
}

fn problem_event(problem: &Problem) -> Bytes {
    let data = serde_json::to_string(problem).unwrap_or_default();
    format!("event: problem\ndata: {data}\n\n").into()
}

fn push(events: &mut String, change: &KeyChangeInfo) {
    let data = serde_json::to_string(change).unwrap_or_default();
    // Writing to a String cannot fail.
    let _ = write!(events, "data: {data}\n\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_an_event_is_a_revision() {
        assert_eq!(parse_id(&HeaderValue::from_static("812")).unwrap(), Revision(812));
        for id in ["x", "-1", "0:17"] {
            let problem = parse_id(&HeaderValue::from_static(id)).unwrap_err();
            assert_eq!(problem.code, ErrorCode::InvalidParameter, "{id}");
        }
    }
}

//! `GET /api/v1/kv/changes`: recent changes, for clients that poll.

use std::time::Duration;

use axum::{
    Json,
    response::{IntoResponse as _, Response},
};
use common::Revision;
use http_api::{
    kv::{ChangeList, ChangesQuery, KeyChangeInfo, PAGE_MAX, WAIT_MS_MAX},
    query::Consistency,
};
use metadata_core::kv::{KeyChange, RecentChanges};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    client::KvClient,
    response_memory::{ITEM_BYTES, ResponseMemory},
};
use crate::{
    http::{params::QueryParams, problem_response::ApiResult},
    kv::{ReadRequirements, StateError},
};

/// The pause after a change that is irrelevant to the client. It limits wake-ups when thousands of
/// clients wait on a store that changes thousands of times per second.
pub(super) const QUIET_PAUSE: Duration = Duration::from_millis(10);

/// The state that a client needs to follow changes. A node that is cut off from the quorum receives
/// none, and must not report that nothing has changed.
pub(super) const RECENT_STATE: ReadRequirements =
    ReadRequirements { consistency: Consistency::Local, max_staleness_ms: Some(5_000), min_revision: None };

/// Handles `LIST_KEY_CHANGES`.
pub(crate) async fn changes(
    client: KvClient,
    QueryParams(query): QueryParams<ChangesQuery>,
) -> ApiResult<Response> {
    let ChangesQuery { prefix, mut since, max_wait_ms } = query;
    client.wait_for_state(RECENT_STATE).await?;
    let wait = Duration::from_millis(max_wait_ms.min(WAIT_MS_MAX));
    let _watch = if wait.is_zero() { None } else { Some(client.reserve_watch()?) };
    let deadline = Instant::now() + wait;
    // The client may have received this revision from a node that is ahead.
    let catch_up = Instant::now() + client.kv().consensus().wait_max();
    match client.kv().wait_for_revision(since, catch_up).await {
        Err(StateError::UnknownRevision { newest, .. }) => {
            let revision = Revision(newest);
            return Ok(Json(ChangeList { reset: true, changes: Vec::new(), revision }).into_response());
        }
        result => result?,
    }
    let mut revisions = client.kv().watch_revision();
    loop {
        let memory = ResponseMemory::in_time(ResponseMemory::for_page(client.responses())).await?;
        let newest = *revisions.borrow_and_update();
        let Some(recent) = next_page(&client, since, &prefix, memory.page_bytes) else {
            return Ok(
                Json(ChangeList { reset: true, changes: Vec::new(), revision: newest }).into_response()
            );
        };
        let changes = visible_changes(&client, &recent.changes);
        if !changes.is_empty() || Instant::now() >= deadline {
            return Ok(memory.respond(&ChangeList { reset: false, changes, revision: recent.revision }));
        }
        since = recent.revision;
        drop((memory, recent));
        sleep(QUIET_PAUSE).await;
        if since >= newest {
            // If nothing changes before the deadline, the list is empty.
            let _ = timeout_at(deadline, revisions.changed()).await;
        }
    }
}

/// Returns the first changes after `since`, without splitting a revision. Returns `None` if some of
/// them have been evicted.
pub(super) fn next_page(
    client: &KvClient,
    since: Revision,
    prefix: &str,
    page_bytes: usize,
) -> Option<RecentChanges> {
    let mut page = client.kv().read(|kv, history| history.since(since, kv.revision(), prefix, PAGE_MAX)).0?;
    let mut bytes = 0;
    let last = page.changes.iter().find(|change| {
        bytes += ITEM_BYTES + change.key.as_str().len();
        bytes += change.entry.as_ref().map_or(0, |entry| entry.value.get().len());
        bytes >= page_bytes
    });
    if let Some(revision) = last.map(|change| change.revision) {
        page.changes.retain(|change| change.revision <= revision);
        page.revision = revision;
    }
    Some(page)
}

/// Describes the changes that the user may see.
pub(super) fn visible_changes(client: &KvClient, changes: &[KeyChange]) -> Vec<KeyChangeInfo> {
    let visible = changes.iter().filter(|change| client.permissions().sees_key(change.key.as_str()));
    visible.map(describe).collect()
}

fn describe(change: &KeyChange) -> KeyChangeInfo {
    KeyChangeInfo {
        key: change.key.as_str().to_owned(),
        value: change.entry.as_ref().map(|entry| entry.value.clone()),
        deleted: change.entry.is_none(),
        revision: change.revision,
    }
}

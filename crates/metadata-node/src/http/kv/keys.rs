//! Single keys, lists of keys, and the state of the store.

use std::{pin::pin, sync::Arc, time::Duration};

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use axum::{
    Json,
    http::{HeaderMap, header},
    response::Response,
};
use common::Revision;
use http_api::{
    ErrorCode, Problem,
    kv::{
        AddRequest, DeleteKeyQuery, DeleteResult, KeyInfo, KeyList, KeyQuery, KeysQuery, KvStatus, PAGE_MAX,
        PutKeyRequest, WAIT_MS_MAX, WriteResult, parse_key, parse_value, revision_mismatch,
    },
};
use http_server::JsonBody;
use metadata_core::kv::{
    JsonText, Key, KeyEntry, KeyHistory, KeyValueStore, KvOperation, OperationResult,
    limits::{KEYS_MAX, STORE_BYTES_MAX},
};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    changes::QUIET_PAUSE,
    client::{KvClient, unexpected_outcome},
    response_memory::{ITEM_BYTES, ResponseMemory},
};
use crate::{
    http::{
        params::{NoQueryParams, PathParams, QueryParams},
        problem_response::{ApiResult, ProblemResponse},
    },
    kv::{ReadRequirements, Turn},
};

/// How often a queued request checks whether an earlier attempt has already acquired the key. The
/// earlier attempt's write can reach this node later than the retry.
const REPETITION_INTERVAL: Duration = Duration::from_millis(500);

/// Handles `GET_KEY`.
pub(crate) async fn get(
    client: KvClient,
    PathParams(key): PathParams<String>,
    QueryParams(query): QueryParams<KeyQuery>,
) -> ApiResult<Json<KeyInfo>> {
    client.require(Operation::Read, &key)?;
    let key = parse_key(&key)?;
    let required = ReadRequirements {
        consistency: query.consistency,
        max_staleness_ms: query.max_staleness_ms,
        min_revision: query.min_revision,
    };
    client.wait_for_state(required).await?;
    let wait = Duration::from_millis(query.max_wait_ms.unwrap_or(0).min(WAIT_MS_MAX));
    let _watch = if wait.is_zero() { None } else { Some(client.reserve_watch()?) };
    let deadline = Instant::now() + wait;
    let mut revisions = client.kv().watch_revision();
    let mut after = query.after_revision;
    let mut pause = Duration::ZERO;
    while Instant::now() < deadline {
        revisions.borrow_and_update();
        let ((is_changed, revision), _) = client.kv().read(|kv, history| {
            (after.is_none_or(|after| has_changed(kv, history, &key, after)), kv.revision())
        });
        if is_changed {
            break;
        }
        // The next search skips the changes that were already examined.
        after = after.max(Some(revision));
        sleep(pause).await;
        pause = QUIET_PAUSE;
        // If nothing changes before the deadline, the response contains the current value.
        let _ = timeout_at(deadline, revisions.changed()).await;
    }
    if !wait.is_zero() {
        // During the wait, the node can lose its majority, and the client its permission.
        let max_staleness_ms = query.max_staleness_ms;
        client.wait_for_state(ReadRequirements { max_staleness_ms, ..ReadRequirements::default() }).await?;
        client.require(Operation::Read, key.as_str())?;
    }
    let ((entry, revision), stale_ms) =
        client.kv().read(|kv, _| (kv.get(key.as_str()).cloned(), kv.revision()));
    let entry = entry.ok_or_else(|| unknown_key(&key, revision, stale_ms))?;
    Ok(Json(KeyInfo { stale_ms, ..KeyInfo::new(&key, &entry) }))
}

/// Whether a key has changed after a revision. Returns true if this cannot be determined.
fn has_changed(kv: &KeyValueStore, history: &KeyHistory, key: &Key, after: Revision) -> bool {
    match kv.get(key.as_str()) {
        Some(entry) => entry.revision > after,
        None => history
            .since(after, kv.revision(), key.as_str(), usize::MAX)
            .is_none_or(|recent| recent.changes.iter().any(|change| change.key == *key)),
    }
}

fn unknown_key(key: &Key, revision: Revision, stale_ms: Option<u64>) -> ProblemResponse {
    Problem::new(ErrorCode::UnknownKey, format!("key `{key}` does not exist"))
        .with("key", key.as_str())
        .with("revision", revision.0)
        .with("staleMs", stale_ms)
        .into()
}

/// Handles `PUT_KEY`.
pub(crate) async fn put(
    mut client: KvClient,
    PathParams(key): PathParams<String>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<PutKeyRequest>,
) -> ApiResult<Json<WriteResult>> {
    client.require(Operation::Write, &key)?;
    let key = parse_key(&key)?;
    let value = parse_value(&request.value)?;
    let PutKeyRequest { if_revision, session, ttl_ms, max_wait_ms, .. } = request;
    let put = KvOperation::Put { key: key.clone(), value, session, ttl_ms };
    let Some(wait_ms) = max_wait_ms.filter(|wait_ms| *wait_ms > 0) else {
        let (_, revision) = client.change_key(put, if_revision).await?;
        return Ok(Json(WriteResult { value: None, revision }));
    };
    if if_revision != Some(Revision::default()) {
        let detail =
            "`maxWaitMs` requires `ifRevision: 0`, because a key never returns to an earlier revision";
        let problem = Problem::new(ErrorCode::InvalidRequest, detail).with("field", "maxWaitMs");
        return Err(problem.into());
    }
    client.is_final = false;
    let _watch = client.reserve_watch()?;
    let deadline = Instant::now() + Duration::from_millis(wait_ms.min(WAIT_MS_MAX));
    let _turn = wait_for_turn(&client, &key, deadline).await?;
    loop {
        wait_until_missing(&client, &key, deadline).await?;
        client.require(Operation::Write, key.as_str())?;
        match client.change_key(put.clone(), if_revision).await {
            Ok((_, revision)) => return Ok(Json(WriteResult { value: None, revision })),
            // A client on another node won the race. Wait until this node has applied its write.
            Err(error) => match error.revision_mismatch() {
                Some(revision) if Instant::now() < deadline => {
                    client.kv().wait_for_revision(revision, deadline).await?;
                }
                _ => return Err(error),
            },
        }
    }
}

/// Waits until all earlier requests for the key have ended. Returns `None` if an earlier attempt of
/// this request has created the key, but its response was lost.
async fn wait_for_turn(client: &KvClient, key: &Key, deadline: Instant) -> ApiResult<Option<Turn>> {
    let mut turn = pin!(client.kv().wait_for_turn(key));
    loop {
        if client.is_repetition() {
            return Ok(None);
        }
        let next_check = deadline.min(Instant::now() + REPETITION_INTERVAL);
        match timeout_at(next_check, &mut turn).await {
            Ok(turn) => return Ok(Some(turn)),
            Err(_) if Instant::now() >= deadline => return Err(mismatch(client, key)),
            Err(_) => {}
        }
    }
}

/// Waits until the key is absent from this node's state, or turns out to have been created by this
/// request.
async fn wait_until_missing(client: &KvClient, key: &Key, deadline: Instant) -> ApiResult<()> {
    let mut revisions = client.kv().watch_revision();
    let mut pause = Duration::ZERO;
    loop {
        revisions.borrow_and_update();
        if client.kv().read(|kv, _| kv.get(key.as_str()).is_none()).0 || client.is_repetition() {
            return Ok(());
        }
        sleep(pause).await;
        pause = QUIET_PAUSE;
        if timeout_at(deadline, revisions.changed()).await.is_err() {
            return Err(mismatch(client, key));
        }
    }
}

/// The response for a key that still exists when the wait ends.
fn mismatch(client: &KvClient, key: &Key) -> ProblemResponse {
    let entry: Option<Arc<KeyEntry>> = client.kv().read(|kv, _| kv.get(key.as_str()).cloned()).0;
    revision_mismatch(key, entry.map_or_else(Revision::default, |entry| entry.revision)).into()
}

/// Handles `ADD_TO_KEY`.
pub(crate) async fn add(
    client: KvClient,
    PathParams(key): PathParams<String>,
    _: NoQueryParams,
    JsonBody(request): JsonBody<AddRequest>,
) -> ApiResult<Json<WriteResult>> {
    client.require(Operation::Write, &key)?;
    let add = KvOperation::Add { key: parse_key(&key)?, by: request.add };
    match client.change_key(add, None).await? {
        (OperationResult::Number(number), revision) => {
            let value = client.permissions().sees_key(&key).then(|| JsonText::integer(number));
            Ok(Json(WriteResult { value, revision }))
        }
        _ => Err(unexpected_outcome()),
    }
}

/// Handles `DELETE_KEY`.
pub(crate) async fn delete(
    client: KvClient,
    PathParams(key): PathParams<String>,
    QueryParams(query): QueryParams<DeleteKeyQuery>,
    headers: HeaderMap,
) -> ApiResult<Json<DeleteResult>> {
    client.require(Operation::Write, &key)?;
    // A condition in the body would have no effect.
    let has_length = headers.get(header::CONTENT_LENGTH).is_some_and(|length| length != "0");
    if has_length || headers.contains_key(header::TRANSFER_ENCODING) {
        let detail = "DELETE takes no body; for a condition, add `?ifRevision=N` to the URL";
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).into());
    }
    let delete = KvOperation::Delete { key: parse_key(&key)? };
    match client.change_key(delete, query.if_revision).await? {
        (OperationResult::Deleted(deleted), revision) => Ok(Json(DeleteResult { deleted, revision })),
        _ => Err(unexpected_outcome()),
    }
}

/// Handles `LIST_KEYS`.
pub(crate) async fn list(
    client: KvClient,
    QueryParams(query): QueryParams<KeysQuery>,
) -> ApiResult<Response> {
    let limit = query.limit.unwrap_or(PAGE_MAX);
    if !(1..=PAGE_MAX).contains(&limit) {
        let detail = format!("query: limit is {limit}; it must be between 1 and {PAGE_MAX}");
        let problem = Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "limit");
        return Err(problem.with("value", limit).with("bound", PAGE_MAX).into());
    }
    let required = ReadRequirements {
        consistency: query.consistency,
        max_staleness_ms: query.max_staleness_ms,
        min_revision: query.min_revision,
    };
    client.wait_for_state(required).await?;
    let (store, stale_ms) = client.kv().read(|kv, _| kv.clone());
    let page = visible_keys(&client, &store, query, limit).await;
    let revision = store.revision();
    drop(store);
    let memory = ResponseMemory::in_time(ResponseMemory::for_page(client.responses())).await?;
    let mut keys = Vec::new();
    let mut bytes = 0;
    for (key, entry) in page.iter().take(limit) {
        keys.push(KeyInfo::new(key, entry));
        bytes += ITEM_BYTES + key.as_str().len() + entry.value.get().len();
        if bytes >= memory.page_bytes {
            break;
        }
    }
    let next = keys.last().filter(|_| page.len() > keys.len()).map(|last| last.key.clone());
    Ok(memory.respond(&KeyList { keys, next, revision, stale_ms }))
}

/// Returns the keys that the user may see: at least `limit` + 1 of them, if that many exist. The
/// start of the next page must not reveal the name of a hidden key.
async fn visible_keys(
    client: &KvClient,
    store: &KeyValueStore,
    KeysQuery { prefix, mut after, .. }: KeysQuery,
    limit: usize,
) -> Vec<(Key, Arc<KeyEntry>)> {
    let mut visible = Vec::new();
    loop {
        let entries = store.after(&after, &prefix).take(PAGE_MAX + 1);
        let mut page: Vec<_> = entries.map(|(key, entry)| (key.clone(), Arc::clone(entry))).collect();
        let Some((last, _)) = page.last() else { return visible };
        after = last.as_str().to_owned();
        client.permissions().retain_visible_keys(&mut page, |(key, _)| key.as_str());
        visible.append(&mut page);
        if visible.len() > limit {
            return visible;
        }
        // Yield, because the scan may cover a million keys of which the user can see only a few.
        tokio::task::yield_now().await;
    }
}

/// Handles `GET_KV_STATUS`.
pub(crate) async fn status(client: KvClient) -> ApiResult<Json<KvStatus>> {
    client.wait_for_state(ReadRequirements::default()).await?;
    // The sizes would reveal whether other users have keys.
    let sees_sizes = client.permissions().sees(ResourceType::Cluster, CLUSTER_NAME);
    let (status, stale_ms) = client.kv().read(|kv, _| KvStatus {
        revision: kv.revision(),
        keys: sees_sizes.then(|| kv.len()),
        keys_max: KEYS_MAX,
        bytes: sees_sizes.then(|| kv.bytes()),
        bytes_max: STORE_BYTES_MAX,
        sessions: sees_sizes.then(|| kv.session_count()),
        stale_ms: None,
    });
    Ok(Json(KvStatus { stale_ms, ..status }))
}

//! Key-value store calls. All metadata nodes and brokers handle them. Each write gets a new
//! idempotency key, so it can be retried on any node.

use std::time::Duration;

use common::{Revision, SessionId, pool::Owner};
use http_api::{
    backups::KeyRevision,
    kv::{
        AddRequest, BatchQuery, BatchRequest, BatchResult, ChangeList, ChangesQuery, DeleteKeyQuery,
        DeleteResult, KeyInfo, KeyList, KeyQuery, KeysQuery, KvStatus, PutKeyRequest, SessionInfo,
        StartSessionRequest, WriteResult,
    },
    routes,
};

use crate::call::Call;

/// The timeout for a snapshot, which can exceed 100 MB.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a key.
pub fn get(key: &str, query: &KeyQuery) -> Call<KeyInfo> {
    Call::to(&routes::GET_KEY, &[&key]).query(query)
}

/// Sets the value of a key.
pub fn put(key: &str, request: &PutKeyRequest) -> Call<WriteResult> {
    Call::to(&routes::PUT_KEY, &[&key]).json(request)
}

/// Adds to a number.
pub fn add(key: &str, number: i64) -> Call<WriteResult> {
    Call::to(&routes::ADD_TO_KEY, &[&key]).json(&AddRequest { add: number })
}

/// Deletes a key. If `if_revision` is set, the key must have that revision.
pub fn delete(key: &str, if_revision: Option<Revision>) -> Call<DeleteResult> {
    Call::to(&routes::DELETE_KEY, &[&key]).query(&DeleteKeyQuery { if_revision })
}

/// Returns the keys with a prefix.
pub fn list(query: &KeysQuery) -> Call<KeyList> {
    Call::to(&routes::LIST_KEYS, &[]).query(query)
}

/// Performs several operations atomically.
pub fn batch(request: &BatchRequest) -> Call<BatchResult> {
    Call::to(&routes::CHANGE_KEYS, &[]).json(request)
}

/// Like [`batch`], but charges the keys to `owner`, even beyond its share. Only administrators can
/// send it.
pub fn restore(owner: Owner, request: &BatchRequest) -> Call<BatchResult> {
    batch(request).query(&BatchQuery { owner: Some(owner) })
}

/// Returns recent changes.
pub fn changes(query: &ChangesQuery) -> Call<ChangeList> {
    Call::to(&routes::LIST_KEY_CHANGES, &[]).query(query)
}

/// Starts a session.
pub fn start_session(ttl_ms: u64) -> Call<SessionInfo> {
    Call::to(&routes::START_SESSION, &[]).json(&StartSessionRequest { ttl_ms })
}

/// Renews a session.
pub fn renew_session(session: SessionId) -> Call<SessionInfo> {
    Call::to(&routes::RENEW_SESSION, &[&session])
}

/// Ends a session and deletes its keys.
pub fn end_session(session: SessionId) -> Call<()> {
    Call::to(&routes::END_SESSION, &[&session])
}

/// Returns the size and the revision of the store.
pub fn status() -> Call<KvStatus> {
    Call::to(&routes::GET_KV_STATUS, &[])
}

/// Returns all keys at one revision. Only metadata nodes handle this call.
pub fn snapshot() -> Call<KeyList> {
    Call::to(&routes::GET_KEY_SNAPSHOT, &[]).timeout(SNAPSHOT_TIMEOUT)
}

/// Gives all later changes a higher revision than this one. Only metadata nodes handle this call.
pub fn raise_revision(revision: Revision) -> Call<KeyRevision> {
    Call::to(&routes::RAISE_KEY_REVISION, &[]).json(&KeyRevision { revision })
}

//! The key-value store. Brokers forward these requests to a metadata node.

use access::Operation::{Read, Write};
use common::SessionId;

use crate::{
    kv::{
        AddRequest, BatchQuery, BatchRequest, BatchResult, ChangeList, ChangesQuery, DeleteKeyQuery,
        DeleteResult, KeyChangeInfo, KeyInfo, KeyList, KeyQuery, KeysQuery, KvStatus, KvStreamQuery,
        PutKeyRequest, SessionInfo, StartSessionRequest, WriteResult,
    },
    rights::{Items, Right},
    route::{Audit, Cost, EVENTS, KV_WRITE_PROBLEMS, Param, READ_PROBLEMS, Response, Route, Server, Shape},
    route_table,
};

const KEY: Param = Param::Tail("key", "The key. It can contain slashes");

route_table! {
Server::Both;

/// Get a key
///
/// `staleMs` is an upper bound on the age of the response. With `afterRevision` and `maxWaitMs`,
/// the request waits for a change.
pub static GET_KEY: Route =
    Route::get("/api/v1/kv/keys/{key}", Right::Key(Read), Cost::BOUNDED.consumes(), Audit::Read)
        .operation("key-value store", "getKey")
        .params(&[Param::of::<KeyQuery>(), KEY])
        .responses(&[Response::json::<KeyInfo>(200), Response::problem(404, "The key does not exist")])
        .fails_with(&[READ_PROBLEMS]);

/// Set the value of a key
///
/// With `ifRevision`, the write is a compare-and-set. With `ifRevision: 0`, a `session` and
/// `maxWaitMs`, the key is a lock, and its revision is the fencing token.
pub static PUT_KEY: Route =
    Route::put("/api/v1/kv/keys/{key}", Right::Key(Write), Cost::COMMAND.produces(), Audit::Handler)
        .operation("key-value store", "putKey")
        .params(&[KEY])
        .json::<PutKeyRequest>()
        .responses(&[Response::json::<WriteResult>(200)])
        .fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Add to a number
///
/// The addition is atomic. With an `Idempotency-Key`, it takes effect once, even if the request is
/// retried on another node.
pub static ADD_TO_KEY: Route =
    Route::post("/api/v1/kv/keys/{key}", Right::Key(Write), Cost::COMMAND.produces(), Audit::Handler)
        .operation("key-value store", "addToKey")
        .params(&[KEY])
        .json::<AddRequest>()
        .responses(&[Response::json::<WriteResult>(200)])
        .fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Delete a key
pub static DELETE_KEY: Route =
    Route::delete("/api/v1/kv/keys/{key}", Right::Key(Write), Cost::BOUNDED.metered(), Audit::Handler)
        .operation("key-value store", "deleteKey")
        .params(&[Param::of::<DeleteKeyQuery>(), KEY])
        .responses(&[Response::json::<DeleteResult>(200)])
        .fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// List keys
///
/// Returns the keys with a prefix and their values at one revision, sorted by key. Keys that the
/// user may not read are omitted.
pub static LIST_KEYS: Route =
    Route::get("/api/v1/kv/keys", Right::AnyKey(Read), Cost::BOUNDED.consumes(), Audit::Read)
        .operation("key-value store", "listKeys")
        .params(&[Param::of::<KeysQuery>()])
        .responses(&[Response::json::<KeyList>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get recent changes
///
/// Returns the changes after `since`, waiting for one if there are none yet. If `reset` is true,
/// some changes have been discarded.
pub static LIST_KEY_CHANGES: Route =
    Route::get("/api/v1/kv/changes", Right::AnyKey(Read), Cost::BOUNDED.consumes(), Audit::Read)
        .operation("key-value store", "listKeyChanges")
        .params(&[Param::of::<ChangesQuery>()])
        .responses(&[Response::json::<ChangeList>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Follow changes
///
/// Streams server-sent events. Each event's data is a change, and its id is the revision. A `reset`
/// event means that changes were missed: it is followed by all current keys and then a `complete`
/// event. The client must then discard any keys that it did not receive.
pub static STREAM_KEYS: Route =
    Route::get("/api/v1/kv/stream", Right::AnyKey(Read), Cost::STREAM.consumes(), Audit::Read)
        .operation("key-value store", "streamKeys")
        .params(&[Param::of::<KvStreamQuery>(), Param::Header("Last-Event-ID", "Continue after this event")])
        .responses(&[Response::new(200, EVENTS, Shape::of::<KeyChangeInfo>()).about("Changes")])
        .fails_with(&[READ_PROBLEMS]);

/// Perform several operations
///
/// The operations take effect atomically, at a single revision. If a condition does not hold, the
/// `else` operations run instead; if there are none, the response is 409.
pub static CHANGE_KEYS: Route = Route::post(
    "/api/v1/kv/batch",
    Right::Contents(Items::Keys),
    Cost::COMMAND.produces_and_consumes(),
    Audit::Handler,
)
.operation("key-value store", "changeKeys")
.params(&[Param::of::<BatchQuery>()])
.json::<BatchRequest>()
.responses(&[Response::json::<BatchResult>(200)])
.fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Start a session
///
/// Keys can be attached to the session and are deleted when it ends. The session ends if it is not
/// renewed within `ttlMs`.
pub static START_SESSION: Route =
    Route::post("/api/v1/kv/sessions", Right::AnyKey(Write), Cost::COMMAND.metered(), Audit::Handler)
        .operation("key-value store", "startSession")
        .json::<StartSessionRequest>()
        .responses(&[Response::json::<SessionInfo>(201)])
        .fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Renew a session
///
/// Restarts the session's time to live. Renewals are not persisted, so they are cheap.
pub static RENEW_SESSION: Route = Route::post(
    "/api/v1/kv/sessions/{session}",
    Right::AnyKey(Write),
    Cost::KEEP_ALIVE.metered(),
    Audit::Handler,
)
.operation("key-value store", "renewSession")
.params(&[Param::Path("session", Shape::of::<SessionId>(), "")])
.responses(&[Response::json::<SessionInfo>(200)])
.fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// End a session
///
/// The session's keys are deleted atomically with it.
pub static END_SESSION: Route = Route::delete(
    "/api/v1/kv/sessions/{session}",
    Right::AnyKey(Write),
    Cost::KEEP_ALIVE.metered(),
    Audit::Handler,
)
.operation("key-value store", "endSession")
.params(&[Param::Path("session", Shape::of::<SessionId>(), "")])
.responses(&[Response::empty(204, "The session has ended")])
.fails_with(&[READ_PROBLEMS, KV_WRITE_PROBLEMS]);

/// Get the size and the revision of the store
pub static GET_KV_STATUS: Route =
    Route::get("/api/v1/kv/status", Right::User, Cost::BOUNDED.metered(), Audit::Read)
        .operation("key-value store", "getKvStatus")
        .responses(&[Response::json::<KvStatus>(200)])
        .fails_with(&[READ_PROBLEMS]);
}

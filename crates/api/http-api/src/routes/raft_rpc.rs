//! The RPCs between metadata nodes. They are not part of the public API, and their format can
//! change. Only requests of users get an audit entry, so those of nodes do not.

use crate::{
    rights::Right,
    route::{Audit, BYTES, Cost, JSON, Route, Server, Shape},
    route_table,
};

/// The body fits one full AppendEntries, including the overhead of JSON.
const COST: Cost = Cost::BOUNDED.body(6 << 20);

route_table! {
Server::Raft;

/// Replicate entries, or send a heartbeat
pub static APPEND_ENTRIES: Route =
    Route::post("/api/v1/raft/append-entries", Right::Node, COST, Audit::Request)
        .body(&[(JSON, Shape::Any)]);

/// Ask whether a node would vote for the sender
pub static PRE_VOTE: Route = Route::post("/api/v1/raft/pre-vote", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Request a vote
pub static REQUEST_VOTE: Route = Route::post("/api/v1/raft/request-vote", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Send a snapshot. The recipient verifies the sender before it reads the body
pub static INSTALL_SNAPSHOT: Route =
    Route::post("/api/v1/raft/install-snapshot", Right::Node, Cost::BOUNDED.body(usize::MAX), Audit::Request)
        .body(&[(BYTES, Shape::Bytes)]);

/// Make a node start an election
pub static TIMEOUT_NOW: Route = Route::post("/api/v1/raft/timeout-now", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Get the index that a linearizable read must wait for
pub static READ_INDEX: Route = Route::post("/api/v1/raft/read-index", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Ask a node about its state
pub static HELLO: Route = Route::post("/api/v1/raft/hello", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Ask a node about its identity
pub static CARD: Route = Route::post("/api/v1/raft/card", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);

/// Forward a key-value command to the leader
pub static KEY_VALUE: Route = Route::post("/api/v1/raft/key-value", Right::Node, COST, Audit::Request)
    .body(&[(JSON, Shape::Any)]);
}

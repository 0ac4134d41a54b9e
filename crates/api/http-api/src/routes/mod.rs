//! The table of REST routes: one row for each request to a metadata node or a broker.
//!
//! Routers, permissions, limits, the audit log, clients, the OpenAPI documents and the generated
//! tests all read these rows.

mod broker_status;
mod brokers;
mod cluster;
mod configs;
mod groups;
mod jobs;
mod kv;
mod node_status;
mod process;
mod quorum;
pub mod raft_rpc;
mod records;
pub mod registry;
mod storage;
mod topics;
mod users;

#[cfg(test)]
mod tests;

pub use broker_status::*;
pub use brokers::*;
pub use cluster::*;
pub use configs::*;
pub use groups::*;
pub use jobs::*;
pub use kv::*;
pub use node_status::*;
pub use process::*;
pub use quorum::*;
pub use records::*;
pub use storage::*;
pub use topics::*;
pub use users::*;

use crate::route::Route;

static TABLES: &[&[&Route]] = &[
    process::ROWS,
    node_status::ROWS,
    cluster::ROWS,
    topics::ROWS,
    brokers::ROWS,
    configs::ROWS,
    users::ROWS,
    quorum::ROWS,
    broker_status::ROWS,
    storage::ROWS,
    records::ROWS,
    groups::ROWS,
    jobs::ROWS,
    kv::ROWS,
    registry::ROWS,
    raft_rpc::ROWS,
];

/// Returns all rows. If metadata nodes and brokers describe a request differently, each has a row.
pub fn all() -> impl Iterator<Item = &'static Route> {
    TABLES.iter().flat_map(|rows| rows.iter().copied())
}

/// Returns the row of a request. The segments of `path` are percent-encoded.
pub fn find(method: &str, path: &str) -> Option<&'static Route> {
    all().find(|route| route.matches(method, path))
}

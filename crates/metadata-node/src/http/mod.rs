//! The REST API of a metadata node. Each resource has its own file. `docs/use/rest-api.md`
//! describes the API, and the crate `http-api` contains its types.
//!
//! - `router`: the handler of each route;
//! - `api`: the state that all handlers share;
//! - `proposer`: the requirements of all writes: this node leads, and a valid idempotency key;
//! - `author`: the user or broker that sent a write;
//! - `params`: path segments, query parameters and headers, with errors that name the invalid
//!   value;
//! - [`http_api::routes`]: the permission for each route, which `http_server::authorize` checks;
//! - `sender_proof`: checks that a request comes from the broker that it names;
//! - `problem_response`: converts the errors of other modules into problem responses;
//! - `large_bodies`: limits for the memory and the transfer time of large request bodies;
//! - `forwarding`: passes requests to a node that the client cannot reach;
//! - `pools`: the memory that clients share, and its metrics;
//! - `image`, `image_cache`: the full metadata image, serialized once per version;
//! - `kv`: the key-value store;
//! - `raft_rpc`: the RPCs between nodes, which are not part of the public API.
//!
//! Reads are served from the applied state of this node. Apart from the cached image, the handlers
//! have no state.

mod acls;
mod api;
mod author;
mod broker_configs;
mod broker_confirmation;
mod brokers;
mod cluster;
mod controller;
mod deleted_topics;
mod diff;
mod elections;
mod features;
mod forwarding;
mod group_configs;
mod health;
mod heartbeat;
mod history;
mod image;
mod image_cache;
mod internal_topics;
mod isr;
mod kv;
mod large_bodies;
mod leader_epochs;
mod lineage;
mod logs;
mod members;
mod params;
mod past;
mod pools;
mod problem_response;
mod problems;
mod producer_ids;
mod proposer;
mod quotas;
mod raft;
pub(crate) mod raft_rpc;
mod reassignments;
mod router;
mod sender_proof;
mod shown_settings;
mod snapshot;
mod suspicions;
mod tiers;
mod topics;
mod users;
mod would_refuse;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use api::{Api, authorizer};
pub(crate) use problem_response::ProblemResponse;
pub(crate) use router::{ColdRoutes, router};

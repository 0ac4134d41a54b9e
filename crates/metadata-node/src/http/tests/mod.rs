//! Tests of the REST API against a real node with Raft and SQLite in this process.

mod access;
mod bad_input;
mod contract;
mod followers;
mod forwarding;
mod fuzz;
pub(crate) mod harness;
mod kv;
mod openapi;
mod replicas;
mod rights;
mod senders;

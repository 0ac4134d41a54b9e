//! Helpers for tests: clusters of real processes, private Postgres and S3 servers, small file
//! systems, waits with a deadline, and a paused clock.
//!
//! A failed test keeps the directory of its cluster and prints the end of all logs. Helpers never
//! sleep for a fixed time and never retry a failed test.

mod binary;
pub mod cluster;
pub mod identity_provider;
pub mod kubernetes_api;
mod memory_limit;
mod paused_clock;
pub mod postgres;
pub mod s3_server;
mod simulated_storage;
pub mod span_collector;
pub mod sql;
pub mod volume;
pub mod web_server;

pub use binary::{dmq, dmq_lab};
pub use cluster::{Cluster, DEADLINE, Storage, eventually, wait_until, within_one_term};
pub use local_cluster::{
    BrokerTimings, ClusterSpec, Database, Fault, FaultProxy, Leadership, Observer, SkewedClock,
};
pub use memory_limit::MemoryLimit;
pub use paused_clock::{LinkFault, Network, with_network, with_paused_clock};
pub use s3_server::{S3Server, S3ServerError};
pub use simulated_storage::simulated_storage;
pub use span_collector::SpanCollector;

/// Whether `cargo xtask long hostile` runs the tests: with more rounds, more data and longer waits.
pub fn is_long_run() -> bool {
    std::env::var_os("DMQ_HOSTILE_LONG").is_some()
}

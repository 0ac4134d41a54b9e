//! Benchmarks. Each function measures a real cluster and returns a report.
//!
//! | module | contents |
//! |---|---|
//! | [`data`] | producers and consumers, in any Kafka-compatible cluster |
//! | [`groups`] | consumer groups, in any Kafka-compatible cluster |
//! | [`share_groups`] | share groups, in any Kafka-compatible cluster |
//! | [`transactions`] | transactional producers, in any Kafka-compatible cluster |
//! | [`metadata`] | the control plane over REST |
//! | [`kv`] | the key-value store |
//! | [`jobs`] | job queues over REST |
//! | [`idle`] | start time, memory and CPU time of an idle cluster |
//! | [`logins`] | new connections and logins, in any Kafka-compatible cluster |
//! | `cluster` | a temporary or existing cluster whose brokers can be killed |
//! | `failover` | outages, measured by drills |
//! | `http_load` | the load generator for REST requests |
//! | `measurement` | measured distributions |
//! | `picture` | measurements as SVG |
//! | `samples` | the number of samples and the time limit of a measurement |

mod cluster;
pub mod data;
mod failover;
pub mod groups;
mod http_load;
pub mod idle;
pub mod jobs;
pub mod kv;
pub mod logins;
mod measurement;
pub mod metadata;
mod picture;
mod samples;
pub mod share_groups;
pub mod transactions;

use futures_util::future::LocalBoxFuture;

pub use cluster::BenchCluster;
pub use measurement::{Measurement, Measurements};

use drill::DrillError;

/// The future of a benchmark. It is boxed, so that benchmarks are compiled in this crate rather
/// than in the binary crate.
pub type Measuring<'a, T = Measurements> = LocalBoxFuture<'a, Result<T, DrillError>>;

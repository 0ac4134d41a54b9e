//! Benchmarks. Each function measures a real cluster and returns a report.
//!
//! | module | contents |
//! |---|---|
//! | [`data`] | producers and consumers, in any Kafka-compatible cluster |
//! | [`kv`] | the key-value store |
//! | `failover` | outages, measured by drills |
//! | `http_load` | the load generator for REST requests |
//! | `measurement` | measured distributions |
//! | `picture` | measurements as SVG |

pub mod data;
pub mod failover;
pub mod http_load;
pub mod kv;
pub mod measurement;
mod picture;

use futures_util::future::LocalBoxFuture;

pub use measurement::{Measurement, Measurements};

use drill::DrillError;

/// The future of a benchmark. It is boxed, so that benchmarks are compiled in this crate rather
/// than in the binary crate.
pub type Measuring<'a, T = Measurements> = LocalBoxFuture<'a, Result<T, DrillError>>;

//! A drill injects faults into a real cluster under load and checks its guarantees.
//!
//! | module | contents |
//! |---|---|
//! | `catalogue` | the drills of `dmq drill` |
//! | `definition` | the name, the requirements and the steps of a drill |
//! | `cluster` | the cluster under test, temporary or run by `dmq up`, and the faults for it |
//! | `client` | the Kafka clients of the workloads |
//! | `drills` | the steps of each drill |
//! | `run` | one run: workloads, measurements, and the checks at its end |
//! | `metadata` | writers that change topics, and the checker of their history |
//! | `keys` | clients of the key-value store, and the checkers of their histories |
//! | `records` | producers and a consumer, and the checker of their history |
//! | `topics` | the ends of topics, and the deletion of those of drills and benchmarks |
//! | `timeouts` | how long clients wait for a metadata node |
//! | [`report`] | verdict, timings and violations |
//!
//! Other crates can define further drills with [`Drill::new`] and the functions of [`DrillRun`].
//!
//! This crate returns reports. The crate `cli-support` parses arguments and prints tables.

mod catalogue;
mod client;
mod cluster;
mod definition;
pub mod drills;
mod error;
pub mod keys;
pub mod metadata;
mod progress;
pub mod records;
pub mod report;
mod run;
mod timeouts;
pub mod topics;

pub use catalogue::{catalogue, with_fault_proxies};
pub use client::{DELIVERY_TIMEOUT, connect, patient_client};
pub use cluster::{BlockedTraffic, DrillCluster, broker_name, node_name, peak_memory_bytes};
pub use definition::{Drill, DrillOptions};
pub use error::DrillError;
pub use records::workload::{RecordLoad, RecordWorkload};
pub use run::{
    COUNTER_PAUSE, DEADLINE, DrillRun, Observations, create_topic, kafka_addresses, wait_for_store,
};

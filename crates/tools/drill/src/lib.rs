//! A drill injects faults into a real cluster under load and checks its guarantees.
//!
//! | module | contents |
//! |---|---|
//! | `catalogue` | all drills: name, description, requirements |
//! | `cluster` | the cluster under test, temporary or run by `dmq up`, and the faults for it |
//! | `client` | the Kafka clients of the workloads |
//! | `client_state` | phases, history and errors of `shares` and `jobs` |
//! | `drills` | the steps of each drill |
//! | `run` | one run: workloads, measurements, and the checks at its end |
//! | `metadata` | writers that change topics, and the checker of their history |
//! | `keys` | clients of the key-value store, and the checkers of their histories |
//! | `records` | producers and a consumer, and the checker of their history |
//! | `groups` | members of consumer groups, and the checker of their history |
//! | `copies` | groups that copy records in transactions, and the checker of the copies |
//! | `shares` | workers of a share group, and the checker of their history |
//! | `jobs` | producers and workers of a job queue, and the checker of their history |
//! | [`attack`] | the worst requests of each Kafka API and REST route |
//! | `bystander` | the honest user whose latency is measured during an attack |
//! | `object_store` | the object store of a temporary cluster, and its outage |
//! | `topic_content` | compares restored and mirrored topics with their originals |
//! | `rest_client` | requests to any broker, repeated until their result is known |
//! | `topics` | the ends of topics, and the deletion of those of drills and benchmarks |
//! | `retry` | repeats a check until a deadline |
//! | `timeouts` | how long clients wait for a metadata node |
//! | [`report`] | verdict, timings and violations |
//!
//! Simulations use the workloads of `records`, `groups`, `copies`, `keys` and `jobs`, too.
//!
//! This crate returns reports. The crate `cli` parses arguments and prints tables.

pub mod attack;
mod bystander;
mod catalogue;
mod client;
mod client_state;
mod cluster;
mod copies;
mod drills;
mod error;
mod groups;
mod jobs;
mod keys;
mod metadata;
mod object_store;
mod progress;
mod records;
pub mod report;
mod rest_client;
mod retry;
mod run;
mod shares;
mod timeouts;
mod topic_content;
pub mod topics;

pub use catalogue::{Drill, DrillOptions};
pub use client::patient_client;
pub use cluster::{DrillCluster, broker_name, node_name};
pub use copies::workload::CopyWorkload;
pub use drills::{
    noisy_neighbor::NeighborOptions, rebalance_storm::StormOptions, soak::SoakOptions,
    upgrade::UpgradeOptions,
};
pub use error::DrillError;
pub use groups::workload::{GroupWorkload, ShareGroupWorkload};
pub use jobs::simulation::JobQueueWorkload;
pub use keys::simulation::KeyStoreWorkload;
pub use records::workload::{RecordLoad, RecordWorkload};
pub use run::{COUNTER_PAUSE, DEADLINE, kafka_addresses, wait_for_store};

//! The drills, workloads and attacks that test DistributedMQ and are not part of `dmq`.
//!
//! | module | contents |
//! |---|---|
//! | [`commands`] | the command line of `dmq-lab` |
//! | `program` | finds the `dmq` program under test |
//! | `catalogue` | all drills: name, description, requirements |
//! | `drills` | the steps of each drill |
//! | `steps` | start, measure and check the workloads below |
//! | `age` | a year of churn and faults in two hours |
//! | `keys` | clients of the key-value store for simulations |
//! | `client_state` | phases, history and errors of `shares` and `jobs` |
//! | `groups` | members of consumer groups, and the checker of their history |
//! | `copies` | groups that copy records in transactions, and the checker of the copies |
//! | `shares` | workers of a share group, and the checker of their history |
//! | `jobs` | producers and workers of a job queue, and the checker of their history |
//! | [`attack`] | the worst requests of each Kafka API and REST route |
//! | `bystander` | the honest user whose latency is measured during an attack |
//! | `object_store` | the object store of a temporary cluster, and its outage |
//! | `topic_content` | compares restored and mirrored topics with their originals |
//! | `rest_client` | requests to any broker, repeated until their result is known |
//! | `retry` | repeats a check until a deadline |
//!
//! Simulations use the workloads of `groups`, `copies`, `keys` and `jobs`.

mod age;
pub mod attack;
mod bystander;
mod catalogue;
mod client_state;
pub mod commands;
mod copies;
mod drills;
mod groups;
mod jobs;
mod keys;
mod object_store;
mod program;
mod rest_client;
mod retry;
mod shares;
mod steps;
mod topic_content;

pub use catalogue::{LabOptions, catalogue};
pub use copies::workload::CopyWorkload;
pub use drills::rebalance_storm::broker_settings as short_group_sessions;
pub use groups::workload::{GroupWorkload, ShareGroupWorkload};
pub use jobs::simulation::JobQueueWorkload;
pub use keys::KeyStoreWorkload;

//! The benchmarks of `dmq-lab`. Each function measures a real cluster and returns a report.
//!
//! | module | contents |
//! |---|---|
//! | [`groups`] | consumer groups, in any Kafka-compatible cluster |
//! | [`share_groups`] | share groups, in any Kafka-compatible cluster |
//! | [`transactions`] | transactional producers, in any Kafka-compatible cluster |
//! | [`metadata`] | the control plane over REST |
//! | [`jobs`] | job queues over REST |
//! | [`idle`] | start time, memory and CPU time of an idle cluster |
//! | [`logins`] | new connections and logins, in any Kafka-compatible cluster |
//! | `cluster` | a temporary or existing cluster whose brokers can be killed |
//! | `samples` | the number of samples and the time limit of a measurement |
//! | `failover` | outages of the control plane |
//! | [`share_consumer`] | a Kafka client for share groups, which system tests also use |

mod cluster;
mod failover;
pub mod groups;
pub mod idle;
pub mod jobs;
pub mod logins;
pub mod metadata;
mod samples;
pub mod share_consumer;
pub mod share_groups;
pub mod transactions;

// The share consumer is tested with the client's mock broker, which imports `crate::Address`.
#[cfg(test)]
#[expect(dead_code, reason = "only the client's tests use all of it")]
#[path = "../../../clients/kafka-client/src/mock_broker.rs"]
mod mock_broker;
#[cfg(test)]
use kafka_client::Address;

pub use cluster::BenchCluster;

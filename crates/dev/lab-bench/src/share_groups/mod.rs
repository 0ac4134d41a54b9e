//! Benchmarks of share groups (KIP-932), in any cluster that speaks Kafka's protocol. The consumers
//! have the defaults of Kafka's consumer.
//!
//! Brokers do not check whether a consumer is a member of the group. One member therefore keeps the
//! group alive, and the benchmark distributes the partitions among the consumers itself.
//!
//! - `measure`: the options and the measurements.
//! - `group`: the settings of the group, and its member.

mod group;
mod measure;

pub use self::measure::{ShareGroupsOptions, measure};

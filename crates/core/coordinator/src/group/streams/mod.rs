//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
//!
//! The first member sends the `topology`. Together with the cluster's topics, it determines the
//! tasks and the internal topics (`layout`). The group is not ready while topics are missing or
//! have the wrong number of partitions.
//!
//! Epochs work as in a consumer group. The `assignor` computes a `target` assignment for the group
//! epoch, and each heartbeat moves a member towards it (`reconcile`). A member is one thread, and
//! the members of one process share a state directory. A task can be active or a standby.
//!
//! The group changes only through records, which `store` applies. Reported task offsets and the
//! attempts to create topics are not stored.

pub mod assignor;
mod check;
mod describe;
mod endpoint_information;
mod endpoints;
mod group;
mod heartbeat;
mod internal_topics;
mod layout;
mod leave;
mod member;
mod memory;
mod offsets;
mod reconcile;
mod reported_offsets;
mod store;
mod target;
mod tasks;
pub(crate) mod topology;

pub(crate) use check::check as check_streams_heartbeat;
pub use endpoint_information::{EndpointInformation, EndpointPartitions};
pub(crate) use group::StreamsGroup;
pub(crate) use memory::memory_of_streams_group;

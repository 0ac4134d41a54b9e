//! The client's view of a cluster: brokers, topics, partition leaders and connections.
//!
//! `metadata` merges responses without I/O; `handle` requests them when they are needed.

mod error;
mod handle;
mod metadata;
mod metadata_refresher;
mod options;

pub use error::ClusterError;
pub use handle::Cluster;
pub use metadata::{Leader, LeaderHint, Metadata, PartitionMetadata, TopicMetadata};
pub use metadata_refresher::{MetadataRefresher, RefreshResult};
pub use options::ClusterOptions;

#[cfg(test)]
mod tests;

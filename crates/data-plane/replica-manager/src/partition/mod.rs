//! One replica: its lock, its log, its role, and the clients that wait for acknowledgements.
//!
//! - `partition` is the replica, `state` is the data behind its lock, and `table` finds it by name
//!   or id.
//! - `services` holds what all replicas share, `options` derives log options from topic settings.
//!
//! The rules are in other crates: `replica` decides which records are committed and which replicas
//! are in sync, `commit-log` decides which records survive a crash. This module puts both behind
//! one lock. Everything that takes time runs outside of it.

pub(crate) mod acks;
pub(crate) mod activity;
mod checkout;
pub(crate) mod confirmations;
pub(crate) mod decompression;
mod deletion_facts;
pub(crate) mod disk_queues;
mod disk_requests;
pub(crate) mod error;
pub(crate) mod error_codes;
mod faults;
pub(crate) mod follower_session;
pub(crate) mod history;
pub(crate) mod idle_replicas;
pub(crate) mod integrity;
mod lifecycle;
pub(crate) mod links;
pub(crate) mod lookup;
pub(crate) mod name;
pub(crate) mod now;
pub(crate) mod options;
#[expect(clippy::module_inception, reason = "the file defines the type that the module is named after")]
pub(crate) mod partition;
pub(crate) mod partition_map;
pub(crate) mod pause_gate;
pub(crate) mod peers;
pub(crate) mod producer_memory;
pub(crate) mod required_work;
pub(crate) mod services;
pub(crate) mod session;
pub(crate) mod state;
pub(crate) mod sync_queues;
pub(crate) mod table;
pub(crate) mod throttle;
pub(crate) mod tier_access;
pub(crate) mod watchers;
mod write_times;

pub use acks::{AckResult, PendingAck};
pub use error::PartitionError;
pub use history::PartitionHistory;
pub use integrity::IntegrityMetrics;
pub use lookup::{LeaderHint, ROLE_WAIT, TopicRef};
pub use name::PartitionName;
pub use partition::{Partition, PartitionEvent};
pub(crate) use peers::Peers;
pub use peers::{COMPACTED_TIMESTAMP, HAS_SPACE_TIMESTAMP, THIS_REPLICA};
pub use producer_memory::{ProducerPools, RequestKind};
pub use services::{PartitionQueue, PartitionSettings, Services};
pub use table::PartitionTable;
pub use watchers::{ChangedPartitions, EventMark, Watch};

/// The minimum reservation for the first read from disk, which returns a batch of unknown size.
pub const FIRST_BATCH_BYTES: usize = 1 << 20;

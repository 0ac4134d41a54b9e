//! Operations that clients and other brokers perform on a replica.
//!
//! - [`produce`] appends batches. [`prepare`] and [`timestamps`] check and convert them first,
//!   without the partition's lock. [`acks`] holds the producers that wait for an acknowledgement.
//! - [`schemas`] validates batches against the schema registry.
//! - [`confirmations`] remembers when each replica confirmed the latest records.
//! - [`transactions`] appends transactional batches and markers.
//! - [`fetch`] reads batches, [`offsets`] finds and deletes them. [`watchers`] wakes long polls.
//! - [`follow`] appends the records that a fetcher received from the leader.
//! - [`lead`] accepts the positions of followers, and reads for them.
//! - [`coordinator_log`] gives coordinators access to the log that holds their state.
//! - [`leadership`] confirms that this leader has not been replaced.
//! - [`decompression`], [`producer_memory`] and [`throttle`] limit memory, threads and bandwidth.

mod coordinator_log;
mod copied;
pub(crate) mod fetch;
mod import;
pub(crate) mod leadership;
pub(crate) mod offsets;
pub(crate) mod prepare;
pub(crate) mod produce;
pub(crate) mod schemas;
mod timestamps;
mod transactions;

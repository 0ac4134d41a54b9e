//! Tests of the coordinator through its public interface, all in one binary.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod assignor_change;
mod eviction;
mod heartbeat_interval;
mod hidden_topics;
mod hostile;
mod member_owners;
mod memory;
mod random;
mod random_consumer;
mod rebalance_time;
mod rejoin;
mod repeated_commits;
mod streams;
mod support;
mod transcripts;

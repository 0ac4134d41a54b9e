//! Tests of the state machine through its public interface, all in one binary.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod fixtures;
mod limits;
mod logs;
mod properties;
mod samples;
mod stale_events;
mod support;
mod transcripts;

//! Tests of the replication rules without disks and network, all in one binary.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod completeness;
mod model;
mod rules;
mod support;
mod transcripts;

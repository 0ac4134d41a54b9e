//! Tests of the log through its public interface. `power_cut` has arguments of its own, so it is a
//! separate binary.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod data_files;
mod group_commit;
#[path = "../support/group_commit.rs"]
mod support;

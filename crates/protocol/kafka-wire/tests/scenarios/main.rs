//! Tests of valid and invalid messages. `hostile` measures memory, so it is a binary of its own.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod coordinator_records;
mod frames;
mod golden;
mod headers;

//! Tests of logins and permissions, all in one binary.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a panic here is a failed test"
)]

mod gate;
mod logins;
mod permissions;

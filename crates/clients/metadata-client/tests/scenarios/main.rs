//! Tests of the client with mock metadata nodes, all in one binary.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]

mod discovery;
mod metadata;
mod support;
mod watch;

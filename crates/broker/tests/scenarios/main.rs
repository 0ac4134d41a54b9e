//! Tests of a whole broker that need real disks, or metadata nodes whose responses the test
//! controls. They run in real time, so they only wait for conditions and assert no durations. All
//! other tests of a broker are in `crates/dev/sim/tests/scenarios`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "test helpers may panic")]

mod data_dirs;
mod following;
mod listeners;
mod replicas;
mod support;

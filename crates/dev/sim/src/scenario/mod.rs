//! Scenarios: tests in which a script, and not a seed, determines the clients and the faults.
//!
//! - `process`: [`scenario`] gives each test a process of its own.
//! - `driver`: advances the cluster until the script ends.
//! - `sim_cluster`: [`SimCluster`], with which the script starts servers and causes faults.
//! - `time`: waits and measurements in simulated time.

#![expect(clippy::panic, reason = "a scenario is a test, which fails with a panic")]

mod driver;
mod process;
mod sim_cluster;
mod time;

pub use process::{report, scenario, scenario_with_nodes};
pub use sim_cluster::SimCluster;
pub use time::{Stopwatch, eventually, sleep_ms};

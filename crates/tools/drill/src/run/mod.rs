//! One run of a drill: the cluster, the workloads, and everything that was observed.
//!
//! | module | contents |
//! |---|---|
//! | [`drill_run`] | start, measurements, waits, and the end of a run |
//! | [`records`] | the part that writes, reads and moves records |
//! | [`keys`] | the part that uses the key-value store |
//! | [`former_controller`] | checks that a deposed controller accepts nothing |
//! | [`final_checks`] | comparisons of all metadata nodes at the end |
//! | [`observations`] | timings, checks and verdicts of all runs |

mod drill_run;
mod final_checks;
mod former_controller;
mod keys;
mod observations;
mod records;

use std::time::Duration;

pub use self::{
    drill_run::DrillRun,
    keys::{COUNTER_PAUSE, wait_for_store},
    observations::Observations,
    records::{create_topic, kafka_addresses},
};

/// Deadline for everything that should take a second at most. A drill that reaches it has failed.
pub const DEADLINE: Duration = Duration::from_secs(30);

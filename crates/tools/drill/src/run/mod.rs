//! One run of a drill: the cluster, the workloads, and everything that was observed.
//!
//! | module | contents |
//! |---|---|
//! | [`drill_run`] | start, measurements, waits, and the end of a run |
//! | [`records`] | the part that writes, reads and moves records |
//! | [`tiers`] | the part that copies records to object storage |
//! | [`groups`] | the part with consumer groups |
//! | [`keys`] | the part that uses the key-value store |
//! | [`shares`] | the part with a share group |
//! | [`jobs`] | the part with a job queue |
//! | [`copies`] | the part with groups that copy records in transactions |
//! | [`former_controller`] | checks that a deposed controller accepts nothing |
//! | [`final_checks`] | comparisons of all metadata nodes at the end |
//! | [`observations`] | timings, checks and verdicts of all runs |

mod copies;
mod drill_run;
mod final_checks;
mod former_controller;
mod groups;
mod jobs;
mod keys;
mod observations;
mod records;
mod shares;
mod tiers;

use std::time::Duration;

pub(crate) use self::{drill_run::DrillRun, observations::Observations};
pub use self::{
    keys::{COUNTER_PAUSE, wait_for_store},
    records::kafka_addresses,
};

/// Deadline for everything that should take a second at most. A drill that reaches it has failed.
pub const DEADLINE: Duration = Duration::from_secs(30);

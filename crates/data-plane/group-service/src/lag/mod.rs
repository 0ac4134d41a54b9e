//! The lag of groups.
//!
//! [`progress`] collects their positions, and [`lag_table`] compares them with the logs.
//! [`total_lag`] summarizes the result for lists, and [`metrics`] for Prometheus.
//! [`trends`] and [`evidence`] find out why a group is behind, and [`report`] lists such groups.

pub(crate) mod evidence;
pub(crate) mod lag_table;
pub(crate) mod metrics;
pub(crate) mod progress;
pub(crate) mod record_age;
mod report;
pub(crate) mod total_lag;
pub(crate) mod trends;
pub(crate) mod workers;

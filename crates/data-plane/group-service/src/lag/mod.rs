//! The lag of groups.
//!
//! [`progress`] collects their positions, and [`lag_table`] compares them with the logs.
//! [`total_lag`] summarizes the result for lists, and [`metrics`] for Prometheus.

pub(crate) mod lag_table;
pub(crate) mod metrics;
pub(crate) mod progress;
pub(crate) mod record_age;
pub(crate) mod total_lag;
pub(crate) mod workers;

//! The operations of `dmq` that take more than one request. Start with `OVERVIEW.md` in this crate.

pub mod audit_timeline;
pub mod brokers;
pub mod bundle;
pub mod certificate_files;
pub mod cluster_file;
pub mod groups;
pub mod jobs;
pub mod kubernetes;
pub mod leases;
pub mod logs;
pub mod profiler;
pub mod recovery;
mod same_cluster;
pub mod schemas;
pub mod setting_names;
pub mod similar_names;
pub mod topics;

/// Receives a message for the user while an operation runs: its progress, or a warning.
pub type Notify = fn(&str);

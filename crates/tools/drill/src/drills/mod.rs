//! The steps of each drill, one function per drill. [`DrillRun`](crate::run::DrillRun) starts the
//! workloads before the steps and checks all guarantees afterwards.

pub(crate) mod brokers;
pub(crate) mod controller;
pub(crate) mod network;
pub mod partition_leaders;
pub(crate) mod quorum;
pub mod random_kills;
pub mod rolling_restart;
pub(crate) mod slow_disk;

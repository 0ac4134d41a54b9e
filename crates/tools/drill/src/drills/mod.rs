//! The steps of each drill, one function per drill. [`DrillRun`](crate::run::DrillRun) starts the
//! workloads before the steps and checks all guarantees afterwards.

pub(crate) mod backups;
pub(crate) mod brokers;
pub(crate) mod controller;
pub(crate) mod cut_over;
pub(crate) mod exactly_once;
pub(crate) mod jobs;
pub(crate) mod network;
pub(crate) mod noisy_neighbor;
pub(crate) mod partition_leaders;
pub(crate) mod quorum;
pub(crate) mod random_kills;
pub(crate) mod rebalance_storm;
pub(crate) mod rolling_restart;
pub(crate) mod share_group;
pub(crate) mod soak;
pub(crate) mod tiers;
pub(crate) mod upgrade;

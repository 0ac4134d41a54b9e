//! The steps of each drill. A drill starts and checks its additional workloads itself.

pub(crate) mod backups;
pub(crate) mod cut_over;
pub(crate) mod exactly_once;
pub(crate) mod jobs;
pub(crate) mod noisy_neighbor;
pub(crate) mod rebalance_storm;
pub(crate) mod share_group;
pub(crate) mod soak;
pub(crate) mod tiers;
pub(crate) mod upgrade;

//! Steps that start, measure and check additional workloads in a [`DrillRun`](drill::DrillRun).

pub(crate) mod copies;
pub(crate) mod groups;
pub(crate) mod jobs;
pub(crate) mod shares;
pub(crate) mod tiers;
pub(crate) mod topics;

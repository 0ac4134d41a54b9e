//! `dmq drill`: inject failures into a cluster and check its guarantees. The drills are implemented
//! in the `drill` crate.

mod cluster_args;
mod command;
mod report;

pub(crate) use cluster_args::TemporaryClusterArgs;
pub(crate) use command::DrillCommand;

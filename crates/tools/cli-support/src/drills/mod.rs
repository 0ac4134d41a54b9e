//! The arguments and the output of `drill list` and `drill run`, for any catalogue of drills.

mod cluster_args;
mod command;
mod report;

pub use cluster_args::TemporaryClusterArgs;
pub use command::{DrillList, RunArgs, name_parser};

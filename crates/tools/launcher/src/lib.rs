//! Runs the clusters of `dmq up`, `dmq standalone` and `dmq dev`. Start with `OVERVIEW.md` in this
//! crate.

pub mod dev;
pub mod node_process;
pub mod standalone;
pub mod up;

//! `dmq metadata recover`: creates a new quorum after most metadata nodes have lost their
//! databases.
//!
//! No copy can be proven current: even a running broker may have missed the last changes. Every
//! recovery therefore pauses the cleanup, and known gaps require `--allow-missing`.

pub mod plan;
mod survivors;

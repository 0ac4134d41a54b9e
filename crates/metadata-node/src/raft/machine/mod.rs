//! The state machine. Committed entries are applied to [`metadata_core::State`] in memory, and
//! snapshots of it are kept in the store. After a restart, the state is loaded from the snapshot,
//! and the later log entries are applied again.
//!
//! - `apply`: openraft's interface, which alone changes the state;
//! - `applied`: the interface for readers;
//! - `codec`: the snapshot format;
//! - `log_size`: snapshots triggered by log size;
//! - `snapshot`: building, sending and receiving snapshots.

mod applied;
mod apply;
mod codec;
mod log_size;
mod snapshot;
#[cfg(test)]
mod tests;

pub(crate) use applied::{AppliedState, ApplyProgress, StateHandle};
pub(crate) use apply::{StateMachine, replay};
pub(crate) use log_size::limit_log_size;
pub(crate) use snapshot::{SnapshotData, install_state, rewrite_terms};

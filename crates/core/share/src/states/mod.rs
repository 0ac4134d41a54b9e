//! The stored states of share partitions.
//!
//! - [`store`]: the states of one partition of `__share_group_state`, and the requests to them.
//! - [`merge`]: combines a stored state with an update.
//!
//! Two epochs reject outdated requests. The state epoch increases when an administrator resets the
//! offsets. The leader epoch increases with each new leader of the user's partition.

mod merge;
mod store;
#[cfg(test)]
mod tests;

pub use store::{
    InitializeState, ReadState, ShareState, ShareStates, StateError, StateKey, StateRecord, StateSummary,
    WriteState,
};

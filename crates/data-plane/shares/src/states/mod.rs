//! The states of share groups on the partitions of `__share_group_state`.
//!
//! - [`requests`]: [`ShareGroupStates`] sends requests to the owner of a state.
//! - [`client`]: [`ShareStateClient`] does the same for states on any broker.
//! - [`machine`]: the `share` crate's states as a replicated state machine. [`codec`] converts its
//!   records to Kafka's format.

mod client;
mod codec;
mod machine;
mod requests;

pub use self::{
    client::ShareStateClient,
    requests::{PendingStateWrite, ShareGroupStates},
};

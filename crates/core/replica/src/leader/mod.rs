//! The leader of a partition.
//!
//! - `state`: the state, and the events that change it.
//! - `fetch`: follower fetches.
//! - `stream`: followers between their fetches.
//! - `commit`: the high watermark.
//! - `isr`: ISR changes.
//! - `serve`: producer and consumer requests.

mod commit;
mod fetch;
mod isr;
mod serve;
mod state;
mod stream;

pub use fetch::{FetchDecision, FetchError, FollowerFetch, WrongEpoch};
pub use isr::{IsrMember, IsrProposal, IsrResult};
pub use serve::{AckStatus, Acks, NotEnoughReplicas, OffsetNotAvailable, ProduceError};
pub use state::{Effects, FollowerState, Leader};

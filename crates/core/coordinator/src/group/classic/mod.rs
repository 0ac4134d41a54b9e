//! The classic protocol: all members join, the leader computes the assignments, and each member
//! fetches its own.
//!
//! ```text
//!          first join          all joined, or timeout          the leader's SyncGroup
//!   Empty ------------> Preparing ------------> Completing ------------> Stable
//!     ^                   |   ^                     |                      |
//!     +- no member left --+   +- join, leave, timeout or new metadata -----+
//! ```
//!
//! There is one file per request. `rebalance` moves the group from one generation to the next.
//! Requests that have to wait are stored in [`ClassicGroup`].

mod describe;
mod group;
mod heartbeat;
mod join;
mod leave;
mod member;
mod offsets;
mod protocols;
mod rebalance;
mod static_member;
mod store;
mod sync;
mod timeouts;

pub(crate) use group::ClassicGroup;
pub(super) use group::Phase;
pub(super) use join::reject_join;
pub(super) use member::{Member, distinct};

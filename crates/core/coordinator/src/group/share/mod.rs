//! Share groups (KIP-932): several members can have the same partition, so a member moves to its
//! target assignment in a single step.
//!
//! The coordinator only assigns partitions. Their leaders decide which member holds which record.
//!
//! - [`group`]: the state, and the rules that all groups have.
//! - [`heartbeat`]: members join, receive their assignment and leave.
//! - [`assignor`]: the assignor `simple`.
//! - [`store`]: the records, through which the group changes.

mod assignor;
mod group;
mod heartbeat;
mod store;

pub(crate) use group::ShareGroup;
pub(crate) use heartbeat::{check as check_share_heartbeat, memory_of as memory_of_share_member};

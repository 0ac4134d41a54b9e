//! The memory that groups, offsets and transactional ids use, and its limit.
//!
//! The coordinators of one kind in a process share a [`MemoryBudget`]. Each part of their state
//! holds a [`MemoryShare`], which is released with it. The sizes are [estimates](estimates).
//!
//! Only requests that need more memory are refused: new groups first, then new members and offsets.
//! Requests that need no more memory always succeed, and so does loading. A broker can therefore
//! take over groups that exceed its own limit.

mod budget;
mod estimates;

pub use budget::{MemoryBudget, MemoryShare};
pub(crate) use estimates::{
    CONSUMER_GROUP_BYTES, GROUP_BYTES, OFFSET_TOPIC_BYTES, of_assignment, of_classic_member,
    of_consumer_metadata, of_names, of_offset, of_pending_member, of_share_member, of_shared_topic,
    of_transactional_id,
};

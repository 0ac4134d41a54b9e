//! The memory that groups, offsets and transactional ids use, and its limit.
//!
//! All coordinators of a process share one [`MemoryBudget`]. Each part of their state holds a
//! [`MemoryShare`], which is released with it. The sizes are [estimates](estimates).
//!
//! Only requests that need more memory are refused: new groups and transactional ids first, then
//! new members and offsets, and transactions with many partitions. Requests that need no more
//! memory always succeed, and so does loading. A broker can therefore take over groups that exceed
//! its own limit.

mod budget;
mod estimates;

pub use budget::MemoryBudget;
pub(crate) use budget::MemoryShare;
pub(crate) use estimates::{
    CONSUMER_GROUP_BYTES, GROUP_BYTES, OFFSET_TOPIC_BYTES, of_assignment, of_classic_member,
    of_consumer_metadata, of_names, of_offset, of_pending_member, of_share_member, of_shared_topic,
    of_transactional_id,
};

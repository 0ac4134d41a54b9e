//! The memory that groups, offsets and transactional ids use, and its limit.
//!
//! The group coordinators of a process share a [`Pool`](common::pool::Pool). The sizes are
//! [estimates](estimates).
//!
//! Each member and each offset has its own owner, which its record stores: the user who created it
//! or last made it larger. Users of the same group therefore cannot use up each other's shares.
//!
//! Only requests that need more memory are refused: new groups first, then new members and offsets.
//! Requests that need no more memory always succeed, and so does loading. A broker can therefore
//! take over groups that exceed its own limit.

mod estimates;
mod group_memory;

pub(crate) use estimates::{
    CONSUMER_GROUP_BYTES, GROUP_BYTES, MEMBER_MAPS_BYTES, OFFSET_TOPIC_BYTES, of_assignment,
    of_classic_member, of_consumer_metadata, of_member, of_member_id, of_names, of_offset, of_pending_member,
    of_share_member, of_shared_topic, of_transactional_id,
};
pub(crate) use group_memory::GroupMemory;
pub use group_memory::refuses_groups;

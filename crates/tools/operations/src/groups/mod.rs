//! Operations on the offsets of consumer groups.

pub mod copy;
pub mod delete_offsets;
pub mod wait;

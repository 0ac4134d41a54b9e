//! The parts of membership that consumer groups (KIP-848) and streams groups (KIP-1071) share.

mod delivery;
mod epochs;
mod identity;
mod interval;
mod static_members;

pub(super) use delivery::Delivery;
pub(super) use epochs::{LEAVE_EPOCH, MemberEpochs, MemberState, TEMPORARY_LEAVE_EPOCH, fetching_member};
pub(super) use interval::GroupActivity;
pub(super) use static_members::StaticMembers;

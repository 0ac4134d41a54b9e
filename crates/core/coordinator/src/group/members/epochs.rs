//! Member epochs, and the progress of a member towards its target assignment.

use crate::{GroupError, MemberId};

/// The member epoch that a member sends to leave the group.
pub(in crate::group) const LEAVE_EPOCH: i32 = -1;
/// The member epoch that a static member sends to leave temporarily. It keeps this epoch until it
/// returns.
pub(in crate::group) const TEMPORARY_LEAVE_EPOCH: i32 = -2;

/// The progress of a member towards its target assignment. In a streams group, it refers to tasks
/// instead of partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::group) enum MemberState {
    /// The member has the target assignment of its epoch.
    #[default]
    Stable,
    /// The member has to revoke partitions first.
    UnrevokedPartitions,
    /// The member waits for other members to revoke partitions.
    UnreleasedPartitions,
}

impl MemberState {
    /// The number in the records of consumer groups.
    pub(in crate::group) fn number(self) -> i8 {
        match self {
            Self::Stable => 0,
            Self::UnrevokedPartitions => 1,
            Self::UnreleasedPartitions => 2,
        }
    }

    /// Unknown states written by later versions are treated as `UnreleasedPartitions`, which is
    /// checked again with each heartbeat.
    pub(in crate::group) fn from_number(number: i8) -> Self {
        match number {
            0 => Self::Stable,
            1 => Self::UnrevokedPartitions,
            _ => Self::UnreleasedPartitions,
        }
    }
}

/// The epochs that a member can send.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::group) struct MemberEpochs {
    /// The epoch of the last response. 0: the member has just joined.
    pub(in crate::group) current: i32,
    pub(in crate::group) previous: i32,
}

impl MemberEpochs {
    /// Whether a heartbeat with this epoch is accepted. An old epoch fences the member, unless only
    /// the last response was lost and the member has nothing that is no longer assigned to it.
    pub(in crate::group) fn accepts(self, requested: i32, has_only_assigned: impl FnOnce() -> bool) -> bool {
        requested == self.current
            || requested < self.current && requested == self.previous && has_only_assigned()
    }

    /// Returns the epochs after a move to `epoch`.
    pub(in crate::group) fn moved_to(self, epoch: i32) -> Self {
        if epoch == self.current { self } else { Self { current: epoch, previous: self.current } }
    }
}

/// Returns the member whose epoch an offset fetch has to contain. `None`: the client is not a
/// member.
pub(in crate::group) fn fetching_member(
    member_id: Option<&MemberId>,
    epoch: i32,
) -> Result<Option<&MemberId>, GroupError> {
    match member_id {
        Some(member_id) if epoch >= 0 || !member_id.is_empty() => Ok(Some(member_id)),
        None if epoch >= 0 => Err(GroupError::UnknownMemberId),
        _ => Ok(None),
    }
}

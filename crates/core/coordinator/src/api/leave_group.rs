//! LeaveGroup (13): removes members, at their own request or an administrator's.

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// Removes members from a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaveGroup {
    pub group_id: GroupId,
    /// The members to remove. Versions below 3 name exactly one.
    pub members: Vec<LeavingMember>,
}

/// A member to remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeavingMember {
    /// The member id. If it is empty, the instance id identifies the member.
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
}

/// The reply to [`LeaveGroup`], or an error if the group does not exist.
pub type LeaveGroupReply = Result<Vec<LeaveResult>, GroupError>;

/// The result for one member, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaveResult {
    /// The member, as in the request.
    pub member: LeavingMember,
    /// Whether it was removed.
    pub result: Result<(), GroupError>,
}

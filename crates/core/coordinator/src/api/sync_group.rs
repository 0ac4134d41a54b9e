//! SyncGroup (14): the leader sends the assignments, and each member fetches its own.

use bytes::Bytes;

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// Fetches a member's assignment. The leader's request also carries the assignments of all members.
#[derive(Debug, Clone, PartialEq)]
pub struct SyncGroup {
    pub group_id: GroupId,
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    /// The generation that the member has joined.
    pub generation_id: i32,
    /// The protocol type. Checked if present (v5+).
    pub protocol_type: Option<String>,
    /// The protocol name. Checked if present (v5+).
    pub protocol_name: Option<String>,
    /// The assignments, as opaque data. Ignored unless the member is the leader.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// The reply to [`SyncGroup`].
pub type SyncGroupReply = Result<SyncedAssignment, GroupError>;

/// The assignment of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncedAssignment {
    pub protocol_type: String,
    pub protocol_name: String,
    /// The assignment that the leader sent. Empty if the leader sent none for this member.
    pub assignment: Bytes,
}

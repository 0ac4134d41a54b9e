//! Heartbeat (12): keeps a classic member in its group and reports rebalances to it.

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// A heartbeat of a classic member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    pub group_id: GroupId,
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    pub generation_id: i32,
}

/// The reply to [`Heartbeat`].
pub type HeartbeatReply = Result<(), GroupError>;

//! DescribeGroups (15): describes one group of any type.
//!
//! A Kafka request for several groups becomes several requests.

use bytes::Bytes;

use crate::{GroupError, GroupId, GroupState, GroupType, InstanceId, MemberId};

/// Describes a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribeGroup {
    pub group_id: GroupId,
}

/// The reply to [`DescribeGroup`].
///
/// Versions below 6 report GROUP_ID_NOT_FOUND as state `Dead` without an error. Kafka's
/// DescribeGroups does the same for consumer groups; check [`GroupDescription::group_type`].
pub type DescribeGroupReply = Result<GroupDescription, GroupError>;

/// The description of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// The protocol of the group.
    pub group_type: GroupType,
    pub state: GroupState,
    /// The time elapsed since the group entered this state, in ms.
    pub state_age_ms: i64,
    /// `consumer`, `connect`, ..., or empty if the group never had members.
    pub protocol_type: String,
    /// The protocol selected for the generation, or the assignor of a consumer group. Empty if
    /// there is none.
    pub protocol_name: String,
    /// The generation, or the group epoch of a consumer group.
    pub generation_id: i32,
    /// The member that computes the assignment of a classic group.
    pub leader: Option<MemberId>,
    /// The members, sorted by member id.
    pub members: Vec<MemberDescription>,
    /// The members that have to act next: join, send or fetch the assignment, or revoke partitions.
    pub waiting_for: Vec<MemberId>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    pub member_id: MemberId,
    /// The instance id, if the member is static.
    pub group_instance_id: Option<InstanceId>,
    pub client_id: String,
    pub client_host: String,
    /// The member's metadata for the protocol of the generation. Empty unless the group is stable.
    pub metadata: Bytes,
    /// The member's assignment, in the format of the classic protocol. Empty unless the group is
    /// stable.
    pub assignment: Bytes,
}
